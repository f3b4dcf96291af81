//! Confluent's decimal as text.

use num_bigint::{BigInt, Sign};

use crate::limits::PROTOBUF_DECIMAL_DIGITS_MAX;

pub(super) struct Decimal {
    /// The unscaled value, in big-endian two's complement.
    pub(super) value: Vec<u8>,
    /// The number of digits of the unscaled value.
    pub(super) precision: usize,
    pub(super) scale: i32,
}

impl Decimal {
    /// Reads a number as JSON writes it. The digits after the point give the scale.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (number, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let unsigned = number.strip_prefix('-').unwrap_or(number);
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let digits = format!("{whole}{fraction}");
        if whole.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let significant = digits.trim_start_matches('0');
        let significant = if significant.is_empty() {
            "0"
        } else {
            significant
        };
        let scale = i32::try_from(fraction.len())
            .ok()?
            .checked_sub(exponent.parse().ok()?)?;
        if significant.len().max(scale.unsigned_abs() as usize) > PROTOBUF_DECIMAL_DIGITS_MAX {
            return None;
        }
        let magnitude: BigInt = significant.parse().ok()?;
        let value = if number.starts_with('-') {
            -magnitude
        } else {
            magnitude
        };
        Some(Self {
            value: value.to_signed_bytes_be(),
            precision: significant.len(),
            scale,
        })
    }

    /// `None` if the number is too large.
    pub(super) fn text(value: &[u8], scale: i32) -> Option<String> {
        let places = scale.unsigned_abs() as usize;
        // A byte has more than two digits. The conversion takes quadratic time.
        if (2 * value.len()).max(places) > PROTOBUF_DECIMAL_DIGITS_MAX {
            return None;
        }
        let value = BigInt::from_signed_bytes_be(value);
        let sign = if value.sign() == Sign::Minus { "-" } else { "" };
        let digits = value.magnitude().to_string();
        if digits.len() > PROTOBUF_DECIMAL_DIGITS_MAX {
            return None;
        }
        Some(match scale {
            0 => format!("{sign}{digits}"),
            ..0 => format!("{sign}{digits}E+{places}"),
            1.. => {
                let padded = format!("{digits:0>width$}", width = places + 1);
                let (whole, fraction) = padded.split_at(padded.len() - places);
                format!("{sign}{whole}.{fraction}")
            }
        })
    }
}
