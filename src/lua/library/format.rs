//! `string.format`, as C's `printf`.

use super::arguments::{Answer, text};
use super::base::shown;
use crate::effort::Cost;
use crate::lua::number;
use crate::lua::value::{Arguments, Machine, Trouble, Value};

/// Between `%` and the letter.
#[derive(Default)]
struct Spec {
    left: bool,
    plus: bool,
    blank: bool,
    alternate: bool,
    zeros: bool,
    width: usize,
    precision: Option<usize>,
}

pub(super) fn format(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let pattern = arguments.text(0)?;
    machine.meter().walk(pattern.len())?;
    let (mut rest, mut result, mut at) = (pattern.as_ref(), Vec::new(), 0);
    while let Some(found) = rest.iter().position(|byte| *byte == b'%') {
        result.extend_from_slice(&rest[..found]);
        rest = &rest[found + 1..];
        if let [b'%', behind @ ..] = rest {
            result.push(b'%');
            rest = behind;
            continue;
        }
        let spec = Spec::parse(&mut rest)?;
        let letter = rest.first().copied().unwrap_or(0);
        rest = rest.get(1..).unwrap_or_default();
        at += 1;
        let before = result.len();
        spec.write(machine, &arguments, (letter, at), &mut result)?;
        if letter != b's' {
            machine.meter().toil(Cost::Scan(result.len() - before));
        }
        machine.meter().has_room(result.len())?;
    }
    result.extend_from_slice(rest);
    Ok(vec![text(machine, result)?])
}

impl Spec {
    fn parse(rest: &mut &[u8]) -> Result<Self, Trouble> {
        let mut spec = Self::default();
        while let [flag @ (b'-' | b'+' | b' ' | b'#' | b'0'), behind @ ..] = rest {
            match flag {
                b'-' => spec.left = true,
                b'+' => spec.plus = true,
                b' ' => spec.blank = true,
                b'#' => spec.alternate = true,
                _ => spec.zeros = true,
            }
            *rest = behind;
        }
        spec.width = digits(rest)?;
        if let [b'.', behind @ ..] = rest {
            *rest = behind;
            spec.precision = Some(digits(rest)?);
        }
        Ok(spec)
    }

    fn write(
        &self,
        machine: &mut dyn Machine,
        arguments: &Arguments,
        (letter, at): (u8, usize),
        result: &mut Vec<u8>,
    ) -> Result<(), Trouble> {
        let has_quirks = machine.meter().has_quirks();
        let unsigned = || match has_quirks {
            true => arguments.integer(at).map(i64::cast_unsigned),
            false => arguments.number(at).map(number::whole),
        };
        match letter {
            b'c' => {
                #[expect(
                    clippy::cast_possible_truncation,
                    clippy::cast_sign_loss,
                    reason = "as in C"
                )]
                let byte = arguments.integer(at)? as u8;
                self.pad(&[byte], "", false, result);
            }
            b'd' | b'i' => {
                let value = arguments.integer(at)?;
                self.digits(self.sign(value < 0), &value.unsigned_abs().to_string(), result);
            }
            b'u' => self.digits("", &unsigned()?.to_string(), result),
            b'o' => self.digits("", &format!("{:o}", unsigned()?), result),
            b'x' => self.digits(self.mark("0x"), &format!("{:x}", unsigned()?), result),
            b'X' => self.digits(self.mark("0X"), &format!("{:X}", unsigned()?), result),
            b'e' | b'E' | b'f' | b'g' | b'G' => {
                let value = arguments.number(at)?;
                number::weigh(machine.meter(), value);
                let shown = self.float(letter, value.abs());
                machine.meter().spend(Cost::Digits(shown.len() + self.precision.unwrap_or(0)));
                let is_negative = value.is_sign_negative() && !value.is_nan();
                self.pad(shown.as_bytes(), self.sign(is_negative), value.is_finite(), result);
            }
            b'q' => {
                let text = arguments.text(at)?;
                machine.meter().walk(text.len())?;
                machine.meter().has_room(result.len() + text.len() * 4)?;
                quote(&text, result);
            }
            b's' => {
                let value = arguments.any(at)?;
                let _kept = machine.meter().keep(result.len())?;
                // Lua 5.1 takes texts and numbers alone; what has a text of its own is welcome, too.
                let Value::Text(value) = shown(machine, &value)? else {
                    return Err("'tostring' must return a string to 'format'".into());
                };
                let bytes = value.bytes();
                let end = self.precision.map_or(bytes.len(), |most| most.min(bytes.len()));
                machine.meter().walk(end)?;
                self.pad(&bytes[..end], "", false, result);
            }
            letter => {
                let letter = char::from(letter);
                return Err(format!("invalid option '%{letter}' to 'format'").into());
            }
        }
        Ok(())
    }

    fn sign(&self, is_negative: bool) -> &'static str {
        match (is_negative, self.plus, self.blank) {
            (true, ..) => "-",
            (_, true, _) => "+",
            (_, _, true) => " ",
            _ => "",
        }
    }

    fn mark(&self, mark: &'static str) -> &'static str {
        if self.alternate { mark } else { "" }
    }

    /// A whole number: a precision says how many digits there are at least.
    fn digits(&self, sign: &str, digits: &str, result: &mut Vec<u8>) {
        let digits = format!("{digits:0>width$}", width = self.precision.unwrap_or(1));
        self.pad(digits.as_bytes(), sign, self.precision.is_none(), result);
    }

    fn float(&self, letter: u8, value: f64) -> String {
        let precision = self.precision.unwrap_or(6);
        let shown = match letter.to_ascii_lowercase() {
            _ if !value.is_finite() => number::special(value).trim_start_matches('-').to_owned(),
            b'f' => format!("{value:.precision$}"),
            b'e' => {
                let text = format!("{value:.precision$e}");
                let (digits, power) = text.split_once('e').unwrap_or((&text, "0"));
                digits.to_owned() + &number::exponent(power.parse().unwrap_or(0))
            }
            _ => number::general(value, precision, self.alternate),
        };
        if letter.is_ascii_uppercase() { shown.to_uppercase() } else { shown }
    }

    fn pad(&self, text: &[u8], sign: &str, may_zeros: bool, result: &mut Vec<u8>) {
        let missing = self.width.saturating_sub(text.len() + sign.len());
        let with_zeros = self.zeros && may_zeros && !self.left;
        if !self.left && !with_zeros {
            result.resize(result.len() + missing, b' ');
        }
        result.extend_from_slice(sign.as_bytes());
        if with_zeros {
            result.resize(result.len() + missing, b'0');
        }
        result.extend_from_slice(text);
        if self.left {
            result.resize(result.len() + missing, b' ');
        }
    }
}

/// Up to two digits, as Lua allows.
fn digits(rest: &mut &[u8]) -> Result<usize, Trouble> {
    let (mut number, mut count) = (0, 0);
    while let [digit @ b'0'..=b'9', behind @ ..] = rest {
        (number, count) = (number * 10 + usize::from(digit - b'0'), count + 1);
        *rest = behind;
        if count > 2 {
            return Err("invalid format (width or precision too long)".into());
        }
    }
    Ok(number)
}

fn quote(text: &[u8], result: &mut Vec<u8>) {
    result.push(b'"');
    for byte in text {
        match byte {
            b'"' | b'\\' | b'\n' => result.extend_from_slice(&[b'\\', *byte]),
            b'\r' => result.extend_from_slice(b"\\r"),
            0 => result.extend_from_slice(b"\\000"),
            byte => result.push(*byte),
        }
    }
    result.push(b'"');
}
