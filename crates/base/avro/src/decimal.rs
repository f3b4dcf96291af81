//! The logical type `decimal`: an integer in two's complement, and a scale in the schema.

use num_bigint::{BigInt, Sign};

use crate::limits::{AVRO_DECIMAL_BYTES_MAX, AVRO_DECIMAL_DIGITS_MAX};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Decimal {
    pub(crate) precision: u16,
    pub(crate) scale: u16,
}

impl Decimal {
    /// `size` is that of a fixed type. Avro ignores a logical type that is not valid, so `None` is no error.
    pub(crate) fn new(precision: u16, scale: u16, size: Option<usize>) -> Option<Self> {
        let has_room = size.is_none_or(|size| {
            let digits = (8.0 * size as f64 - 1.0) * std::f64::consts::LOG10_2;
            size <= AVRO_DECIMAL_BYTES_MAX && f64::from(precision) <= digits
        });
        let is_valid =
            (1..=AVRO_DECIMAL_DIGITS_MAX).contains(&precision.into()) && scale <= precision;
        (is_valid && has_room).then_some(Self { precision, scale })
    }

    /// Writes the number with all digits of its scale, and without an exponent.
    pub(crate) fn write_text(self, out: &mut String, bytes: &[u8]) {
        let unscaled = BigInt::from_signed_bytes_be(bytes);
        if unscaled.sign() == Sign::Minus {
            out.push('-');
        }
        let scale = usize::from(self.scale);
        let digits = unscaled.magnitude().to_string();
        let (whole, fraction) = digits.split_at(digits.len().saturating_sub(scale));
        out.push_str(if whole.is_empty() { "0" } else { whole });
        if scale > 0 {
            out.push('.');
            out.extend(std::iter::repeat_n('0', scale - fraction.len()));
            out.push_str(fraction);
        }
    }

    /// The shortest bytes of a number. `None` if it is no number, or if it does not fit without rounding.
    pub(crate) fn parse(self, text: &str) -> Option<Vec<u8>> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let exponent: i32 = exponent.parse().ok()?;
        let unsigned = mantissa.strip_prefix('-').unwrap_or(mantissa);
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let digits = [whole, fraction].concat();
        if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let significant = digits.trim_matches('0');
        if significant.is_empty() {
            return Some(vec![0]);
        }
        let trailing_zeros = digits.len() - digits.trim_end_matches('0').len();
        let shift = i64::from(exponent) + i64::from(self.scale) - fraction.len() as i64;
        let zeros = u16::try_from(shift + trailing_zeros as i64).ok()?;
        if significant.len() + usize::from(zeros) > usize::from(self.precision) {
            return None;
        }
        let magnitude = significant.parse::<BigInt>().ok()? * BigInt::from(10).pow(zeros.into());
        let unscaled = if mantissa.starts_with('-') {
            -magnitude
        } else {
            magnitude
        };
        Some(unscaled.to_signed_bytes_be())
    }
}
