//! The header `grpc-timeout`: at most 8 digits, and a unit.

use std::time::Duration;

use tonic::codegen::http::{HeaderMap, HeaderValue};

const HEADER: &str = "grpc-timeout";
const NUMBER_MAX: u128 = 99_999_999;

/// The timeout of a call.
pub fn read_timeout(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(HEADER)?.to_str().ok()?;
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let is_number = (1..=8).contains(&digits.len()) && digits.bytes().all(|d| d.is_ascii_digit());
    let count: u64 = is_number.then(|| digits.parse().ok())??;
    match unit {
        "H" => Some(Duration::from_secs(count * 3_600)),
        "M" => Some(Duration::from_secs(count * 60)),
        "S" => Some(Duration::from_secs(count)),
        "m" => Some(Duration::from_millis(count)),
        "u" => Some(Duration::from_micros(count)),
        "n" => Some(Duration::from_nanos(count)),
        _ => None,
    }
}

pub fn write_timeout(headers: &mut HeaderMap, timeout: Duration) {
    let text = match timeout.as_micros().div_ceil(1_000) {
        millis @ ..=NUMBER_MAX => format!("{millis}m"),
        _ => format!("{}S", u128::from(timeout.as_secs()).min(NUMBER_MAX)),
    };
    headers.insert(
        HEADER,
        HeaderValue::try_from(text).expect("invariant: digits and a letter are a header value"),
    );
}

#[cfg(test)]
mod tests {
    use tonic::codegen::http;

    use super::*;

    fn read(text: &'static str) -> Option<Duration> {
        let value = http::HeaderValue::from_static(text);
        let name = http::HeaderName::from_static(HEADER);
        read_timeout(&http::HeaderMap::from_iter([(name, value)]))
    }

    #[test]
    fn a_deadline_is_read_in_every_unit() {
        assert_eq!(read("2H"), Some(Duration::from_secs(7_200)));
        assert_eq!(read("3M"), Some(Duration::from_secs(180)));
        assert_eq!(read("99999999S"), Some(Duration::from_secs(99_999_999)));
        assert_eq!(read("300m"), Some(Duration::from_millis(300)));
        assert_eq!(read("5u"), Some(Duration::from_micros(5)));
        assert_eq!(read("7n"), Some(Duration::from_nanos(7)));
        for nonsense in ["", "S", "5", "-1S", "1.5S", "123456789S", "5 S", "5h"] {
            assert_eq!(read(nonsense), None, "{nonsense}");
        }
        assert_eq!(read_timeout(&http::HeaderMap::new()), None);
    }
}
