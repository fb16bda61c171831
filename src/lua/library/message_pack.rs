//! `cmsgpack`, as lua-cmsgpack, which Redis has.

use super::arguments::{Answer, text};
use crate::lua::value::{Arguments, Machine, Native, Table, Text, Trouble, Value};

/// What lies deeper becomes nil, as there.
const DEPTH_MAX: usize = 16;
/// Deeper input is refused: nobody packs such.
const READ_DEPTH_MAX: usize = 200;

pub(super) static FUNCTIONS: &[Native] = &[
    Native { name: "pack", run: pack },
    Native { name: "unpack", run: |machine, arguments| unpack(machine, &arguments, None) },
    Native {
        name: "unpack_limit",
        run: |machine, arguments| {
            let (limit, offset) = (arguments.integer(1)?, arguments.integer_or(2, 0)?);
            unpack(machine, &arguments, Some((limit, offset)))
        },
    },
    Native {
        name: "unpack_one",
        run: |machine, arguments| {
            let offset = arguments.integer_or(1, 0)?;
            unpack(machine, &arguments, Some((1, offset)))
        },
    },
];

fn pack(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    if arguments.list.is_empty() {
        return Err(arguments.bad(0, "MessagePack pack needs input."));
    }
    let mut packed = Vec::new();
    for value in &arguments.list {
        write(machine, value, 0, &mut packed)?;
    }
    Ok(vec![text(machine, packed)?])
}

/// The mark and length of something: short ones in the mark itself.
fn head(packed: &mut Vec<u8>, length: usize, short: (u8, usize), marks: [u8; 3]) {
    match u32::try_from(length).unwrap_or(u32::MAX) {
        length if (length as usize) < short.1 => packed.push(short.0 | length as u8),
        length @ ..=0xff if marks[0] != 0 => packed.extend_from_slice(&[marks[0], length as u8]),
        length @ ..=0xffff => {
            packed.push(marks[1]);
            packed.extend_from_slice(&(length as u16).to_be_bytes());
        }
        length => {
            packed.push(marks[2]);
            packed.extend_from_slice(&length.to_be_bytes());
        }
    }
}

fn write(
    machine: &mut dyn Machine,
    value: &Value,
    depth: usize,
    packed: &mut Vec<u8>,
) -> Result<(), Trouble> {
    machine.meter().step(1)?;
    match value {
        Value::Text(text) => {
            machine.meter().walk(text.bytes().len())?;
            head(packed, text.bytes().len(), (0xa0, 32), [0xd9, 0xda, 0xdb]);
            packed.extend_from_slice(text.bytes());
        }
        Value::Bool(yes) => packed.push(if *yes { 0xc3 } else { 0xc2 }),
        Value::Number(number) => write_number(*number, packed),
        Value::Table(_) if depth >= DEPTH_MAX => packed.push(0xc0),
        Value::Table(table) => write_table(machine, table, depth + 1, packed)?,
        _ => packed.push(0xc0),
    }
    Ok(machine.meter().has_room(packed.len())?)
}

#[expect(clippy::cast_possible_truncation, reason = "what was checked to fit")]
fn write_number(number: f64, packed: &mut Vec<u8>) {
    let is_whole = number.fract() == 0.0 && number.abs() < 9.2e18;
    if !is_whole {
        let short = number as f32;
        if f64::from(short).to_bits() == number.to_bits() {
            packed.push(0xca);
            packed.extend_from_slice(&short.to_be_bytes());
        } else {
            packed.push(0xcb);
            packed.extend_from_slice(&number.to_be_bytes());
        }
        return;
    }
    let whole = number as i64;
    let (mark, bytes): (u8, &[u8]) = match whole {
        -32..=0x7f => return packed.push(whole as u8),
        0x80..=0xff => (0xcc, &(whole as u8).to_be_bytes()),
        0x100..=0xffff => (0xcd, &(whole as u16).to_be_bytes()),
        0x1_0000..=0xffff_ffff => (0xce, &(whole as u32).to_be_bytes()),
        0x1_0000_0000.. => (0xcf, &whole.to_be_bytes()),
        -0x80..-32 => (0xd0, &(whole as i8).to_be_bytes()),
        -0x8000..-0x80 => (0xd1, &(whole as i16).to_be_bytes()),
        -0x8000_0000..-0x8000 => (0xd2, &(whole as i32).to_be_bytes()),
        _ => (0xd3, &whole.to_be_bytes()),
    };
    packed.push(mark);
    packed.extend_from_slice(bytes);
}

fn write_table(
    machine: &mut dyn Machine,
    table: &Table,
    depth: usize,
    packed: &mut Vec<u8>,
) -> Result<(), Trouble> {
    let (mut fields, mut most, mut is_list, mut key) = (0_usize, 0.0_f64, true, Value::Nil);
    while let Some((next, _)) = table.next(&key)? {
        machine.meter().step(1)?;
        fields += 1;
        match next {
            Value::Number(number) if number >= 1.0 && number.fract() == 0.0 => {
                most = most.max(number)
            }
            _ => is_list = false,
        }
        key = next;
    }
    #[expect(clippy::float_cmp, reason = "both are whole")]
    let is_list = is_list && most == fields as f64 && (fields > 0 || !machine.meter().has_quirks());
    if is_list {
        head(packed, fields, (0x90, 16), [0, 0xdc, 0xdd]);
        return (1..=fields).try_for_each(|at| {
            write(machine, &table.get(&Value::Number(at as f64)), depth, packed)
        });
    }
    head(packed, fields, (0x80, 16), [0, 0xde, 0xdf]);
    key = Value::Nil;
    while let Some((next, value)) = table.next(&key)? {
        write(machine, &next, depth, packed)?;
        write(machine, &value, depth, packed)?;
        key = next;
    }
    Ok(())
}

/// All values, or so many from an offset on, behind which the next offset comes first.
fn unpack(machine: &mut dyn Machine, arguments: &Arguments, part: Option<(i64, i64)>) -> Answer {
    let input = arguments.text(0)?;
    let (limit, offset) = part.unwrap_or((i64::MAX, 0));
    let length = input.len();
    if limit < 0 || offset < 0 {
        let text =
            format!("Invalid request to unpack with offset of {offset} and limit of {length}.");
        return Err(text.into());
    }
    let from = usize::try_from(offset).unwrap_or(usize::MAX);
    let Some(mut rest) = input.get(from..) else {
        return Err(format!("Start offset {offset} greater than input length {length}.").into());
    };
    // Nothing asked for and nothing passed over means all of it, as there.
    let part = part.filter(|part| *part != (0, 0));
    let limit = if part.is_some() { limit } else { i64::MAX };
    machine.meter().pass_by(rest.len() * 4)?;
    let mut values = Vec::new();
    while !rest.is_empty() && (values.len() as u64) < limit.unsigned_abs() {
        machine.meter().may_return(values.len())?;
        values.push(read(machine, &mut rest, 0)?);
    }
    if part.is_some() {
        let next = if rest.is_empty() { -1.0 } else { (length - rest.len()) as f64 };
        values.insert(0, Value::Number(next));
    }
    Ok(values)
}

fn take<'a>(rest: &mut &'a [u8], count: usize) -> Result<&'a [u8], Trouble> {
    let (taken, behind) =
        rest.split_at_checked(count).ok_or_else(|| Trouble::from("Missing bytes in input."))?;
    *rest = behind;
    Ok(taken)
}

/// A number of so many bytes.
fn number(rest: &mut &[u8], bytes: usize) -> Result<u64, Trouble> {
    Ok(take(rest, bytes)?.iter().fold(0, |number, byte| (number << 8) | u64::from(*byte)))
}

fn read(machine: &mut dyn Machine, rest: &mut &[u8], depth: usize) -> Result<Value, Trouble> {
    machine.meter().step(1)?;
    if depth > READ_DEPTH_MAX {
        return Err("Bad data format in input.".into());
    }
    let mark = take(rest, 1)?[0];
    let signed = |bits: u64, bytes: u32| {
        let unused = 64 - bytes * 8;
        Value::Number(((bits << unused).cast_signed() >> unused) as f64)
    };
    let mut length =
        |bytes| Ok::<_, Trouble>(usize::try_from(number(rest, bytes)?).unwrap_or(usize::MAX));
    let (length, kind) = match mark {
        0..=0x7f => return Ok(Value::Number(mark.into())),
        0xe0..=0xff => return Ok(signed(mark.into(), 1)),
        0xc0 => return Ok(Value::Nil),
        0xc2 | 0xc3 => return Ok(Value::Bool(mark == 0xc3)),
        0xca => {
            let bits = u32::try_from(number(rest, 4)?).unwrap_or(0);
            return Ok(Value::Number(f32::from_bits(bits).into()));
        }
        0xcb => return Ok(Value::Number(f64::from_bits(number(rest, 8)?))),
        0xcc..=0xcf => return Ok(Value::Number(number(rest, 1 << (mark - 0xcc))? as f64)),
        0xd0..=0xd3 => {
            let bytes = 1 << (mark - 0xd0);
            return Ok(signed(number(rest, bytes)?, u32::try_from(bytes).unwrap_or(8)));
        }
        0xa0..=0xbf => (usize::from(mark & 0x1f), 's'),
        0xd9 => (length(1)?, 's'),
        0xda => (length(2)?, 's'),
        0xdb => (length(4)?, 's'),
        0x90..=0x9f => (usize::from(mark & 0xf), 'l'),
        0xdc => (length(2)?, 'l'),
        0xdd => (length(4)?, 'l'),
        0x80..=0x8f => (usize::from(mark & 0xf), 'm'),
        0xde => (length(2)?, 'm'),
        0xdf => (length(4)?, 'm'),
        _ => return Err("Bad data format in input.".into()),
    };
    if kind == 's' {
        let bytes = take(rest, length)?.to_vec();
        if !machine.meter().counts_whole_texts() {
            machine.meter().walk(length)?;
        }
        return Ok(Value::Text(Text::new(machine.meter(), bytes)?));
    }
    let table = Table::new(machine.meter())?;
    for at in 1..=length {
        let key =
            if kind == 'l' { Value::Number(at as f64) } else { read(machine, rest, depth + 1)? };
        let value = read(machine, rest, depth + 1)?;
        table.set(key, value)?;
    }
    Ok(Value::Table(table))
}
