//! The `traceparent` header of W3C Trace Context.

use std::fmt;
use std::num::{NonZeroU64, NonZeroU128};

/// A position in a distributed trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceParent {
    pub trace_id: NonZeroU128,
    /// The span in which the message or call was sent.
    pub span_id: NonZeroU64,
    /// Whether the sender records its spans.
    pub is_sampled: bool,
}

impl TraceParent {
    /// The name of the header in records, HTTP and gRPC.
    pub const HEADER: &str = "traceparent";

    /// `None` if the value is invalid. The standard says to ignore it then.
    pub fn parse(text: &str) -> Option<Self> {
        let mut fields = text.split('-');
        let mut number = |digits: usize| {
            let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
            let field = fields
                .next()
                .filter(|field| field.len() == digits && field.bytes().all(is_digit))?;
            u128::from_str_radix(field, 16).ok()
        };
        let (version, trace_id, span_id, flags) =
            (number(2)?, number(32)?, number(16)?, number(2)?);
        // Later versions may have more fields.
        if version == 0xff || version == 0 && fields.next().is_some() {
            return None;
        }
        Some(Self {
            trace_id: NonZeroU128::new(trace_id)?,
            span_id: NonZeroU64::new(span_id as u64)?,
            is_sampled: flags & 1 == 1,
        })
    }
}

impl fmt::Display for TraceParent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "00-{:032x}-{:016x}-{:02x}",
            self.trace_id,
            self.span_id,
            u8::from(self.is_sampled)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALID: &str = "00-0af7651916cd43dd8448eb211c80319c-00ad6b7169203331-01";

    #[test]
    fn valid_value_round_trips() {
        assert_eq!(TraceParent::parse(VALID).unwrap().to_string(), VALID);
        let later = format!("01{}-more", &VALID[2..]);
        assert_eq!(TraceParent::parse(&later).unwrap().to_string(), VALID);
    }

    #[test]
    fn invalid_values_are_ignored() {
        let zero = format!("00-{:032}-00ad6b7169203331-01", 0);
        let (longer, unknown) = (format!("{VALID}-00"), format!("ff{}", &VALID[2..]));
        for text in [
            "",
            &VALID[1..],
            &VALID.to_uppercase(),
            &VALID.replace("-0a", "-+a"),
            &zero,
            &longer,
            &unknown,
        ] {
            assert_eq!(TraceParent::parse(text), None, "{text}");
        }
    }
}
