//! `struct`: values as the bytes of C's structures (Roberto Ierusalimschy's library, which Redis has).

use super::arguments::{Answer, text};
use crate::effort::Cost;
use crate::lua::number;
use crate::lua::number::whole;
use crate::lua::value::{Arguments, Machine, Native, Text, Trouble, Value};

/// The largest number, bytes.
const NUMBER_BYTES_MAX: usize = 32;

pub(super) static FUNCTIONS: &[Native] = &[
    Native { name: "pack", run: pack },
    Native { name: "size", run: size },
    Native { name: "unpack", run: unpack },
];

/// A format, read option by option.
struct Format<'a> {
    rest: &'a [u8],
    is_big: bool,
    align: usize,
}

impl<'a> Format<'a> {
    fn new(format: &'a [u8]) -> Self {
        // As the machine has it, which is little-endian.
        Self { rest: format, is_big: false, align: 1 }
    }

    fn number(&mut self, other: usize) -> Result<usize, Trouble> {
        let count = self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let (digits, behind) = self.rest.split_at(count);
        self.rest = behind;
        if digits.is_empty() {
            return Ok(other);
        }
        let number = std::str::from_utf8(digits).ok().and_then(|digits| digits.parse::<i32>().ok());
        let number = number.and_then(|number| usize::try_from(number).ok());
        number.ok_or_else(|| "integral size overflow".into())
    }

    /// The next option with its size, and how many bytes stand before it at this place.
    fn next(
        &mut self,
        arguments: &Arguments,
        at: usize,
    ) -> Result<Option<(u8, usize, usize)>, Trouble> {
        loop {
            let Some((option, behind)) = self.rest.split_first() else { return Ok(None) };
            self.rest = behind;
            let size = match option {
                b'b' | b'B' | b'x' => 1,
                b'h' | b'H' => 2,
                b'l' | b'L' | b'T' | b'd' => 8,
                b'f' => 4,
                b'c' => self.number(1)?,
                b's' => 0,
                b'i' | b'I' => {
                    let size = self.number(4)?;
                    if size > NUMBER_BYTES_MAX {
                        let text = format!(
                            "integral size {size} is larger than limit of {NUMBER_BYTES_MAX}"
                        );
                        return Err(text.into());
                    }
                    size
                }
                b' ' => continue,
                b'>' | b'<' => {
                    self.is_big = *option == b'>';
                    continue;
                }
                b'!' => {
                    self.align = self.number(8)?;
                    if !self.align.is_power_of_two() {
                        return Err(format!("alignment {} is not a power of 2", self.align).into());
                    }
                    continue;
                }
                other => {
                    let text = format!("invalid format option '{}'", char::from(*other));
                    return Err(arguments.bad(0, &text));
                }
            };
            let step = size.min(self.align);
            let is_aligned = size > 0 && *option != b'c' && step.is_power_of_two();
            let before = if is_aligned { (step - (at & (step - 1))) & (step - 1) } else { 0 };
            return Ok(Some((*option, size, before)));
        }
    }

    fn ordered(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        if self.is_big {
            bytes.reverse();
        }
        bytes
    }
}

fn pack(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let format = arguments.text(0)?;
    machine.meter().step(format.len() as u64)?;
    let (mut format, mut packed, mut at) = (Format::new(&format), Vec::new(), 1);
    while let Some((option, size, before)) = format.next(&arguments, packed.len())? {
        packed.resize(packed.len() + before, 0);
        match option {
            b'x' => packed.push(0),
            #[expect(clippy::cast_possible_truncation, reason = "a shorter number is asked for")]
            b'f' => {
                packed.extend(format.ordered((arguments.number(at)? as f32).to_le_bytes().to_vec()))
            }
            b'd' => packed.extend(format.ordered(arguments.number(at)?.to_le_bytes().to_vec())),
            b'c' | b's' => {
                let bytes = match arguments.get(at) {
                    Value::Number(number) => number::show_for(machine.meter(), number).into(),
                    _ => arguments.text(at)?,
                };
                let size = if size == 0 { bytes.len() } else { size };
                let bytes = bytes.get(..size);
                let bytes = bytes.ok_or_else(|| arguments.bad(at, "string too short"))?;
                machine.meter().has_room(packed.len() + size)?;
                machine.meter().walk(size)?;
                packed.extend_from_slice(bytes);
                if option == b's' {
                    packed.push(0);
                }
            }
            _ => {
                let mut bytes = whole(arguments.number(at)?).to_le_bytes().to_vec();
                bytes.resize(size, 0);
                packed.extend(format.ordered(bytes));
            }
        }
        at += usize::from(option != b'x');
    }
    Ok(vec![text(machine, packed)?])
}

fn unpack(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let (format, data) = (arguments.text(0)?, arguments.text(1)?);
    let from = arguments.integer_or(2, 1)?;
    machine.meter().step(format.len() as u64)?;
    let Some(mut at) = usize::try_from(from).ok().and_then(|from| from.checked_sub(1)) else {
        return Err(arguments.bad(2, "offset must be 1 or greater"));
    };
    let (mut format, mut values) = (Format::new(&format), Vec::new());
    let short = || arguments.bad(1, "data string too short");
    while let Some((option, mut size, before)) = format.next(&arguments, at)? {
        at += before;
        if option == b'c' && size == 0 {
            let Some(Value::Number(known)) = values.pop() else {
                return Err("format 'c0' needs a previous size".into());
            };
            size = usize::try_from(whole(known)).unwrap_or(usize::MAX);
        }
        let end = at.checked_add(size).ok_or_else(short)?;
        let bytes = data.get(at..end).ok_or_else(short)?;
        machine.meter().walk(bytes.len())?;
        machine.meter().may_return(values.len())?;
        match option {
            b'x' => {}
            b'c' => values.push(Value::Text(Text::new(machine.meter(), bytes.to_vec())?)),
            b's' => {
                let length = data[at..].iter().position(|byte| *byte == 0);
                machine.meter().walk(length.unwrap_or(data.len() - at))?;
                let Some(length) = length else {
                    return Err("unfinished string in data".into());
                };
                size = length + 1;
                let bytes = data[at..at + length].to_vec();
                values.push(Value::Text(Text::new(machine.meter(), bytes)?));
            }
            _ => {
                let bytes = format.ordered(bytes.to_vec());
                values.push(Value::Number(value_of(option, &bytes)));
            }
        }
        at += size;
    }
    values.push(Value::Number((at + 1) as f64));
    Ok(values)
}

fn value_of(option: u8, bytes: &[u8]) -> f64 {
    let bits = bytes.iter().take(8).rev().fold(0, |bits, byte| (bits << 8) | u64::from(*byte));
    match option {
        b'f' => f32::from_bits(u32::try_from(bits).unwrap_or(0)).into(),
        b'd' => f64::from_bits(bits),
        option if option.is_ascii_uppercase() || bytes.is_empty() => bits as f64,
        _ => {
            let unused = 64 - bytes.len().min(8) * 8;
            ((bits << unused).cast_signed() >> unused) as f64
        }
    }
}

fn size(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let format = arguments.text(0)?;
    machine.meter().spend(Cost::Units(format.len() as u64));
    let (mut format, mut total) = (Format::new(&format), 0_usize);
    while let Some((option, size, before)) = format.next(&arguments, total)? {
        if option == b's' || option == b'c' && size == 0 {
            let name = if option == b's' { "s" } else { "c0" };
            return Err(arguments.bad(0, &format!("option '{name}' has no fixed size")));
        }
        total = total.saturating_add(size + before);
    }
    Ok(vec![Value::Number(total as f64)])
}
