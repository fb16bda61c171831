//! The rules of ACL SETUSER, the commands that are judged by them, and the values of CONFIG SET.

use crate::mutate::{Chance, damage};
use bytes::Bytes;
use eraft::kv::acl::User;
use eraft::kv::parse::{parse, resolve};
use eraft::kv::tuning::Tuning;

const RULES: &str = "on >p <p ~a* %RW~[b-d] &c? +@all -client|kill +select|0 (+get %R~e)";
const COMMANDS: [&str; 5] = [
    "SORT a BY b* GET # STORE c",
    "XREADGROUP GROUP g c STREAMS a b > >",
    "ZUNIONSTORE a 2 b c",
    "CLIENT TRACKING ON BCAST PREFIX a REDIRECT 1",
    "ACL GENPASS 12",
];

fn damaged(chance: &mut Chance, text: &str) -> Vec<Bytes> {
    let mut text = text.as_bytes().to_vec();
    damage(chance, &mut text);
    text.split(|byte| *byte == b' ').map(Bytes::copy_from_slice).collect()
}

pub(crate) fn users(chance: &mut Chance) {
    let user = User::new(b"u").and_then(|user| user.after(&damaged(chance, RULES)));
    let command = COMMANDS[chance.below(COMMANDS.len())];
    let words = damaged(chance, command);
    if let Ok(found) = resolve(&words) {
        assert_eq!(User::first().rights().check(found, &words), Ok(()));
        let _ = (parse(found, &words), user.map(|user| user.rights().check(found, &words)));
    }
    let mut tuning = Tuning::default();
    for (name, value) in tuning.shown() {
        let before = tuning.clone();
        assert!(tuning.set(name, &damaged(chance, &value).join(&b' ')).is_ok() || tuning == before);
    }
}
