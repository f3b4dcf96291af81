//! Kafka Connect's decimals: an integer of any size, and the place of the point.

use std::fmt;

use num_bigint::{BigInt, Sign};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Decimal {
    /// Two's complement, with the highest byte first. Most decimals are only passed on, so they stay in this form.
    pub(crate) unscaled: Vec<u8>,
    pub(crate) scale: u32,
}

impl Decimal {
    /// Reads a number as in `-12.50`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
        let is_plain = !whole.contains('_') && fraction.bytes().all(|byte| byte.is_ascii_digit());
        let digits = is_plain.then(|| format!("{whole}{fraction}"))?;
        Some(Self {
            unscaled: digits.parse::<BigInt>().ok()?.to_signed_bytes_be(),
            scale: fraction.len().try_into().ok()?,
        })
    }

    /// The lowest 64 bits of the whole part.
    pub(crate) fn to_integer(&self) -> i64 {
        let whole = self.digits() / BigInt::from(10).pow(self.scale);
        let lowest = whole.iter_u64_digits().next().unwrap_or(0).cast_signed();
        match whole.sign() {
            Sign::Minus => lowest.wrapping_neg(),
            Sign::NoSign | Sign::Plus => lowest,
        }
    }

    fn digits(&self) -> BigInt {
        BigInt::from_signed_bytes_be(&self.unscaled)
    }
}

/// As in Java, which writes very small numbers with an exponent.
impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let number = self.digits();
        let sign = if number.sign() == Sign::Minus {
            "-"
        } else {
            ""
        };
        let (digits, scale) = (number.magnitude().to_string(), self.scale as usize);
        let exponent = digits.len() as i64 - 1 - i64::from(self.scale);
        if exponent < -6 {
            let (first, rest) = digits.split_at(1);
            let point = if rest.is_empty() { "" } else { "." };
            return write!(f, "{sign}{first}{point}{rest}E{exponent}");
        }
        let digits = "0".repeat((scale + 1).saturating_sub(digits.len())) + &digits;
        let (whole, fraction) = digits.split_at(digits.len() - scale);
        let point = if fraction.is_empty() { "" } else { "." };
        write!(f, "{sign}{whole}{point}{fraction}")
    }
}
