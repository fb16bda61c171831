//! Numbers as text, as Lua reads and shows them.

use super::meter::Meter;
use crate::effort::Cost;

/// The longest text that is read as a number, bytes.
const TEXT_BYTES_MAX: usize = 1024;
/// Up to so many digits fit 64 bits. For more, Rust's `dec2flt` may fall back on shifting all of them
/// in decimal, as far as the exponent says.
const QUICK_DIGITS: usize = 19;
/// Of a number that Lua shows.
const SHOWN_DIGITS: usize = 14;

/// [`parse`] for a script that runs.
pub(super) fn parse_for(meter: &Meter, text: &[u8]) -> Option<f64> {
    // `luaO_str2d` reads a string of C, such as one that SETRANGE has padded.
    let end = memchr::memchr(0, &text[..text.len().min(TEXT_BYTES_MAX)]);
    let text = end.filter(|_| meter.follows_lua()).map_or(text, |end| &text[..end]);
    let number = parse(text);
    if (QUICK_DIGITS + 1..=TEXT_BYTES_MAX).contains(&text.len()) {
        meter.toil(Cost::Scan(text.len()));
        if let Some(number) = number {
            let bits = if number.is_normal() { libm::frexp(number).1 } else { f64::MAX_EXP };
            meter.toil(Cost::Digits(QUICK_DIGITS + bits.unsigned_abs() as usize / 3));
        }
    }
    if number.is_some() || meter.has_quirks() || text.len() > TEXT_BYTES_MAX {
        return number;
    }
    match text.trim_ascii() {
        [b'+', b'-', ..] => None,
        [b'+', word @ ..] | word => named(word),
    }
}

/// The number that C reads in a word: `inf`, as Redis writes such a score, or `nan`.
pub(super) fn named(word: &[u8]) -> Option<f64> {
    let (sign, name) = word.strip_prefix(b"-").map_or((1.0, word), |name| (-1.0, name));
    let is = |known: &str| name.eq_ignore_ascii_case(known.as_bytes());
    if is("inf") || is("infinity") {
        Some(sign * f64::INFINITY)
    } else {
        is("nan").then_some(f64::NAN)
    }
}

/// [`show`] for a script that runs.
pub(super) fn show_for(meter: &Meter, number: f64) -> String {
    weigh(meter, number);
    show(number)
}

/// Counts that a number is shown. A fraction takes its time however few digits it has.
pub(super) fn weigh(meter: &Meter, number: f64) {
    if !is_short_and_whole(number) {
        meter.toil(Cost::Digits(SHOWN_DIGITS));
    }
}

/// The number that a text is, with blanks around it; decimal, or `0x` and hexadecimal digits.
pub(super) fn parse(text: &[u8]) -> Option<f64> {
    if text.len() > TEXT_BYTES_MAX {
        return None;
    }
    let text = std::str::from_utf8(text).ok()?;
    let text = text.trim_matches([' ', '\t', '\n', '\r', '\u{b}', '\u{c}']);
    let (sign, digits) = match text.strip_prefix('-') {
        Some(rest) => (-1.0, rest),
        None => (1.0, text.strip_prefix('+').unwrap_or(text)),
    };
    if let Some(digits) = digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")) {
        let is_whole = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
        let digit = |byte: u8| f64::from((byte as char).to_digit(16).unwrap_or(0));
        let whole = || digits.bytes().fold(0.0, |number, byte| number * 16.0 + digit(byte));
        return is_whole.then(|| sign * whole());
    }
    // Rust also reads words like "inf", which are none here.
    let first = digits.bytes().next()?;
    (first.is_ascii_digit() || first == b'.')
        .then(|| digits.parse().ok())?
        .map(|number: f64| sign * number)
}

/// Its bits as a whole number.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "as in C")]
pub(super) fn whole(number: f64) -> u64 {
    if number < 0.0 { (number as i64).cast_unsigned() } else { number as u64 }
}

/// `^`. Every C library has a `pow` of its own; the replicas need one.
pub(super) fn power(meter: &Meter, base: f64, exponent: f64) -> f64 {
    // That one misses some of these by a bit, so that `10^-5` is not `1e-5`. Up to 10^22 is exact.
    let is_decimal = base == 10.0 && exponent.fract() == 0.0 && (-22.0..0.0).contains(&exponent);
    if is_decimal && !meter.has_quirks() {
        return 1.0 / libm::pow(base, -exponent);
    }
    libm::pow(base, exponent)
}

/// A result that is no number gets its sign from the processor: `0/0` is `-nan` on x86 and `nan` on Arm, and either
/// passes on one of its operands (Intel's manual, volume 1, 4.8.3.5; `FPDefaultNaN` in Arm's). This is that of x86.
#[inline]
pub(super) fn alike<const N: usize>(meter: &Meter, result: f64, operands: [f64; N]) -> f64 {
    const INDEFINITE: f64 = f64::from_bits(0xfff8 << 48);
    if !result.is_nan() || !meter.follows_lua() {
        return result;
    }
    operands.into_iter().find(|operand| operand.is_nan()).unwrap_or(INDEFINITE)
}

/// As Lua shows it: with 14 digits at most.
#[must_use]
pub fn show(number: f64) -> String {
    general(number, SHOWN_DIGITS, false)
}

/// As C's `%.<precision>g`; `alternate` keeps zeros at the end.
pub(super) fn general(number: f64, precision: usize, alternate: bool) -> String {
    if !number.is_finite() {
        return special(number).to_owned();
    }
    let precision = precision.max(1);
    #[expect(clippy::cast_possible_truncation, reason = "it is whole and small")]
    if !alternate && precision >= 14 && is_short_and_whole(number) {
        return (number as i64).to_string();
    }
    let text = format!("{number:.*e}", precision - 1);
    let (digits, power) = text.split_once('e').unwrap_or((&text, "0"));
    let power: i32 = power.parse().unwrap_or(0);
    let is_plain = power >= -4 && power < i32::try_from(precision).unwrap_or(i32::MAX);
    let mut shown = if is_plain {
        let behind = i32::try_from(precision).unwrap_or(i32::MAX) - 1 - power;
        format!("{number:.*}", usize::try_from(behind).unwrap_or(0))
    } else {
        digits.to_owned()
    };
    if !alternate && shown.contains('.') {
        shown.truncate(shown.trim_end_matches('0').trim_end_matches('.').len());
    }
    if is_plain { shown } else { shown + &exponent(power) }
}

/// Whether it has 14 digits at most, none behind the point, and is not -0.
fn is_short_and_whole(number: f64) -> bool {
    number.fract() == 0.0 && number.abs() < 1e14 && (number != 0.0 || number.is_sign_positive())
}

/// The exponent as C writes it: with a sign and two digits at least.
pub(super) fn exponent(power: i32) -> String {
    format!("e{}{:02}", if power < 0 { '-' } else { '+' }, power.abs())
}

/// What is no finite number, as C writes it on Linux.
pub(super) fn special(number: f64) -> &'static str {
    match (number.is_nan(), number.is_sign_negative()) {
        (true, true) => "-nan",
        (true, false) => "nan",
        (false, true) => "-inf",
        (false, false) => "inf",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_shown_as_in_c() {
        let shown = [
            (0.1, "0.1"),
            (-0.0, "-0"),
            (1e15, "1e+15"),
            (1e14, "1e+14"),
            (123_456_789_012_345.0, "1.2345678901234e+14"),
            (1.0 / 3.0, "0.33333333333333"),
            (1e-5, "1e-05"),
            (100.0, "100"),
            (2.5e-4, "0.00025"),
            (f64::INFINITY, "inf"),
            (1e100, "1e+100"),
            (99_999_999_999_999.9, "1e+14"),
        ];
        for (number, text) in shown {
            assert_eq!(show(number), text);
        }
    }

    #[test]
    fn texts_are_numbers_or_not() {
        let numbers = [
            ("10", 10.0),
            (" 0x10 ", 16.0),
            ("-0xff", -255.0),
            ("1e2", 100.0),
            (".5", 0.5),
            ("5.", 5.0),
            ("\t-1.5e-1\n", -0.15),
        ];
        for (text, number) in numbers {
            assert_eq!(parse(text.as_bytes()), Some(number), "{text}");
        }
        for text in ["", " ", "inf", "nan", "0x", "0xg", "1e", "1 2", "--1", "1_000", "e5", "."] {
            assert_eq!(parse(text.as_bytes()), None, "{text}");
        }
    }
}
