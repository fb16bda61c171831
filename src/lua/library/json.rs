//! `cjson`, as lua-cjson 2.1, which Redis has.

mod decoding;
mod encoding;
mod settings;

use super::arguments::text;
use crate::lua::value::Native;
use decoding::decode;
use encoding::encode;
use settings::{setting, sparse, switch};

pub(super) static FUNCTIONS: &[Native] = &[
    Native { name: "decode", run: decode },
    Native { name: "decode_invalid_numbers", run: switch },
    Native { name: "decode_max_depth", run: setting },
    Native { name: "encode", run: encode },
    Native { name: "encode_invalid_numbers", run: switch },
    Native { name: "encode_keep_buffer", run: switch },
    Native { name: "encode_max_depth", run: setting },
    Native { name: "encode_number_precision", run: setting },
    Native { name: "encode_sparse_array", run: sparse },
    Native {
        name: "new",
        run: |machine, _| {
            let name = text(machine, "cjson")?;
            Ok(vec![machine.ask_global(&name)?])
        },
    },
];
