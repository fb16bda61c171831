//! Decimal numbers of any length, added without rounding: what INCRBYFLOAT counts with.
//!
//! Redis counts in the processor's `long double`, which has 64 binary digits on one kind of machine and 113 on
//! another, and shows them where they are not enough (1000000 and 0.1 make 1000000.10000000000002274 on x86). Replicas
//! must agree whatever they run on, so here the digits are added as one would on paper. What is taken for a number, how
//! large it may be and how many digits are written are as in Redis.

use super::number::{SumError, float, signed};
use crate::effort::Cost;

/// Digits behind the point that are written; what follows is rounded.
const PLACES: i32 = 17;
/// Redis takes no longer text for a number, bytes.
const TEXT_BYTES_MAX: usize = 5 * 1024 - 1;
/// Digits before the point of the largest numbers: a `long double` ends at 1.19e4932.
const WHOLE_DIGITS_MAX: i32 = 4932;
/// The first digit of the smallest numbers, as a power of ten; what is smaller counts as no number.
const SMALLEST: i32 = -4951;

/// A finite number: the sum of its digits, each times its power of ten.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Decimal {
    negative: bool,
    /// From 0 to 9, the lowest first; neither the first nor the last is a zero.
    digits: Vec<i8>,
    /// The power of ten of the lowest digit.
    lowest: i32,
}

impl Decimal {
    fn read(text: &[u8]) -> Result<Self, SumError> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(SumError::NotAFloat);
        }
        let (negative, number) = signed(text);
        let exponent = number.iter().position(|byte| byte.eq_ignore_ascii_case(&b'e'));
        let (mantissa, exponent) = match exponent {
            Some(at) => (&number[..at], power(&number[at + 1..])),
            None => (number, Some(0)),
        };
        let digits = digits(mantissa).zip(exponent);
        let Some(((mut digits, places), exponent)) = digits else {
            // Words are left: an infinity, or nothing that is a number.
            let infinite = !text.iter().any(u8::is_ascii_digit) && float(text).is_some();
            return Err(if infinite { SumError::NotFinite } else { SumError::NotAFloat });
        };
        while digits.last() == Some(&0) {
            digits.pop();
        }
        let zeros = digits.iter().take_while(|digit| **digit == 0).count();
        digits.drain(..zeros);
        let lowest = exponent.saturating_sub(places).saturating_add(length(zeros));
        let number = Self { negative, digits, lowest };
        let first = number.above() - 1;
        if number.digits.is_empty() {
            Ok(Self { lowest: 0, ..number })
        } else if (SMALLEST..WHOLE_DIGITS_MAX).contains(&first) {
            Ok(number)
        } else {
            Err(SumError::NotAFloat)
        }
    }

    /// The power of ten above its highest digit.
    fn above(&self) -> i32 {
        self.lowest.saturating_add(length(self.digits.len()))
    }

    /// Adds it to the digits of another number, the first of which has this power of ten, or takes it away.
    fn add_to(&self, sum: &mut [i8], lowest: i32, away: bool) {
        let start = usize::try_from(self.lowest - lowest).expect("the sum has room for all digits");
        for (place, digit) in sum[start..].iter_mut().zip(&self.digits) {
            *place += if away { -digit } else { *digit };
        }
    }
}

/// The sum of two numbers, written without an exponent.
///
/// # Errors
/// When one is no number, or the sum is too large.
pub fn sum(a: &[u8], b: &[u8]) -> Result<String, SumError> {
    let (a, b) = match (Decimal::read(a), Decimal::read(b)) {
        (Ok(a), Ok(b)) => (a, b),
        (Err(SumError::NotAFloat), _) | (_, Err(SumError::NotAFloat)) => {
            return Err(SumError::NotAFloat);
        }
        _ => return Err(SumError::NotFinite),
    };
    let lowest = a.lowest.min(b.lowest).min(-PLACES);
    // One place more for what is carried.
    let above = a.above().max(b.above()).max(1) + 1;
    let mut digits = vec![0; usize::try_from(above - lowest).expect("above is higher")];
    a.add_to(&mut digits, lowest, a.negative);
    b.add_to(&mut digits, lowest, b.negative);
    let negative = digits.iter().rev().find(|digit| **digit != 0).is_some_and(|digit| *digit < 0);
    if negative {
        digits.iter_mut().for_each(|digit| *digit = -*digit);
    }
    carry(&mut digits);
    round(&mut digits, -PLACES - lowest);
    write(negative, &digits)
}

/// What it may take to add this number to another.
#[must_use]
pub fn cost(text: &[u8]) -> Cost {
    let has_long_exponent = text.iter().rev().skip(3).any(|byte| byte.eq_ignore_ascii_case(&b'e'))
        && !matches!(text, [.., b'e' | b'E', b'+' | b'-', _, _]);
    Cost::Units(if has_long_exponent { TEXT_BYTES_MAX } else { text.len() } as u64)
}

/// The digits of a number without sign and exponent, the lowest first, and how many are behind the point.
fn digits(text: &[u8]) -> Option<(Vec<i8>, i32)> {
    let mut places = None;
    let mut digits = Vec::with_capacity(text.len());
    for byte in text.iter().rev() {
        match byte {
            b'0'..=b'9' => digits.push((byte - b'0').cast_signed()),
            b'.' if places.is_none() => places = Some(length(digits.len())),
            _ => return None,
        }
    }
    (!digits.is_empty()).then_some((digits, places.unwrap_or(0)))
}

/// An exponent; one that no number has room for stays beyond all others.
fn power(text: &[u8]) -> Option<i32> {
    let (negative, digits) = signed(text);
    let all_digits = !digits.is_empty() && digits.iter().all(u8::is_ascii_digit);
    let add = |power: i32, byte: &u8| power.saturating_mul(10).saturating_add((byte - b'0').into());
    // Half of what there is: room to count places with.
    let power = all_digits.then(|| digits.iter().fold(0, add).min(i32::MAX / 2))?;
    Some(if negative { -power } else { power })
}

/// Makes a digit of every place; the whole must not be negative.
fn carry(digits: &mut [i8]) {
    let mut carried = 0;
    for digit in digits {
        let place = *digit + carried;
        (*digit, carried) = (place.rem_euclid(10), place.div_euclid(10));
    }
}

/// Drops the lowest `count` digits.
fn round(digits: &mut Vec<i8>, count: i32) {
    let count = usize::try_from(count).expect("the lowest place is not above the last written");
    let up = count > 0 && digits[count - 1] >= 5;
    digits.drain(..count);
    digits[0] += i8::from(up);
    carry(digits);
}

fn write(negative: bool, digits: &[i8]) -> Result<String, SumError> {
    let (part, whole) = digits.split_at(usize::try_from(PLACES).expect("it is positive"));
    let text = |digits: &[i8]| -> String {
        digits.iter().rev().map(|digit| char::from(b'0' + digit.cast_unsigned())).collect()
    };
    let (whole, part) = (text(whole), text(part));
    let (whole, part) = (whole.trim_start_matches('0'), part.trim_end_matches('0'));
    if length(whole.len()) > WHOLE_DIGITS_MAX {
        return Err(SumError::NotFinite);
    }
    let is_zero = whole.is_empty() && part.is_empty();
    let sign = if negative && !is_zero { "-" } else { "" };
    let whole = if whole.is_empty() { "0" } else { whole };
    let point = if part.is_empty() { "" } else { "." };
    Ok(format!("{sign}{whole}{point}{part}"))
}

/// Numbers of digits: a text's, and a text is short.
fn length(count: usize) -> i32 {
    i32::try_from(count).expect("no number has so many digits")
}

#[cfg(test)]
mod tests {
    use super::super::number;
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn exponents_cost_no_digits() {
        #[rustfmt::skip]
        let cases = [
            ("9007199254740993", "1e0", "9007199254740994"), ("0.1e0", "0.2", "0.3"),
            ("1e-05", "1.0E-5", "0.00002"), ("3.0e3", "+1E+1", "3010"), (".5", "5.", "5.5"),
            ("1e18", "1", "1000000000000000001"), ("1000000", "0.1", "1000000.1"),
            ("99999999999999999999", "1", "100000000000000000000"), ("007", "-0010e-1", "6"),
            ("10", "-3e0", "7"), ("-10", "3", "-7"), ("1e2", "-99.99", "0.01"), ("-1", "1", "0"),
            ("-0.0", "-0e9999999999", "0"), ("0.000000000000000004", "4e-18", "0.00000000000000001"),
            ("-0.000000000000000001", "0", "0"), ("0.99999999999999999999", "0", "1"),
            ("1", "1e-4950", "1"), ("0", "0", "0"),
        ];
        for (a, b, expected) in cases {
            for (a, b) in [(a, b), (b, a)] {
                assert_eq!(sum(a.as_bytes(), b.as_bytes()).as_deref(), Ok(expected), "{a} + {b}");
            }
        }
        let large = sum(b"1e4931", b"1").unwrap();
        assert!(large.len() == 4932 && large.ends_with("0001"), "{large}");
        let nines = "9".repeat(4932);
        assert_eq!(sum(nines.as_bytes(), b"1"), Err(SumError::NotFinite));
    }

    #[test]
    fn what_is_no_number_says_why() {
        #[rustfmt::skip]
        let none = [
            "", " 1", "1 ", "abc", "nan", "-nan", "1.2.3", ".", "-", "--1", "1e", "e1", "1e+", "1e1.5", "1_0", "1,5",
            "0x10", "1\0", "1e5000", "1e-5000", "1e99999999999999999999", "1e-99999999999999999999", "infx", ".e1",
        ];
        for text in none {
            for (a, b) in [(text, "1"), ("1", text), (text, "inf")] {
                let sum = sum(a.as_bytes(), b.as_bytes());
                assert_eq!(sum, Err(SumError::NotAFloat), "{a:?} + {b:?}");
            }
        }
        for text in ["inf", "-INF", "+infinity"] {
            assert_eq!(sum(text.as_bytes(), b"1"), Err(SumError::NotFinite));
        }
        assert!(sum(&vec![b'1'; TEXT_BYTES_MAX + 1], b"1").is_err());
    }

    proptest! {
        #[test]
        fn short_numbers_have_the_sums_that_they_always_had(
            a in -1_000_000_000_000_i64..1_000_000_000_000,
            b in -1_000_000_000_000_i64..1_000_000_000_000,
            places in (0_usize..17, 0_usize..17),
        ) {
            let text = |number: i64, places: usize| {
                let sign = if number < 0 { "-" } else { "" };
                let digits = format!("{:0>1$}", number.unsigned_abs(), places + 1);
                let (whole, part) = digits.split_at(digits.len() - places);
                (format!("{sign}{whole}.{part}"), format!("{number}e-{places}"))
            };
            let ((a, a_power), (b, b_power)) = (text(a, places.0), text(b, places.1));
            let expected = number::sum(a.as_bytes(), b.as_bytes());
            prop_assert_eq!(&sum(a.as_bytes(), b.as_bytes()), &expected);
            prop_assert_eq!(&sum(a_power.as_bytes(), b_power.as_bytes()), &expected);
        }

        #[test]
        fn any_bytes_are_a_number_or_not(
            a in "[-+]?[0-9]{0,30}[.]?[0-9]{0,30}([eE][-+]?[0-9]{0,5})?",
            b in prop::collection::vec(any::<u8>(), 0..20),
        ) {
            let _ = sum(&b, a.as_bytes());
            if let Ok(text) = sum(a.as_bytes(), b"0") {
                prop_assert_eq!(sum(text.as_bytes(), b"0"), Ok(text.clone()));
                prop_assert!(number::float(text.as_bytes()).is_some() || text.len() > 1024);
            }
        }
    }
}
