//! The `Warning` header, for records that are stored unchanged although they are probably a mistake.

use std::fmt::Display;
use std::ops::Range;

use axum::http::{HeaderMap, HeaderValue, header};
use flotilla_client::Timestamp;

/// The years 2001 to 2286 in seconds since 1970.
pub(super) const SECONDS: Range<i64> = 1_000_000_000..10_000_000_000;
/// Proxies refuse responses with large headers.
const HEADERS_MAX: usize = 4;
const WARNING: &str =
    "a timestamp looks like seconds, but is read as milliseconds, which is a time in 1970";

/// Whether any record of a request has a timestamp that looks like seconds.
#[derive(Debug, Default)]
pub(crate) struct SecondsWarning {
    is_due: bool,
}

impl SecondsWarning {
    pub(crate) fn note(&mut self, timestamp: Option<Timestamp>) {
        self.is_due |= timestamp.is_some_and(|time| SECONDS.contains(&time.as_millis()));
    }

    pub(crate) fn into_headers(self) -> HeaderMap {
        warning_headers(self.is_due.then_some(WARNING))
    }
}

/// The texts must have no quotation marks.
pub(crate) fn warning_headers(texts: impl IntoIterator<Item = impl Display>) -> HeaderMap {
    let headers = texts.into_iter().take(HEADERS_MAX).map(|text| {
        let value = HeaderValue::try_from(format!("299 - \"{text}\""));
        (
            header::WARNING,
            value.expect("invariant: a warning is printable"),
        )
    });
    headers.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_seconds_get_a_warning() {
        for (millis, expected) in [(1_700_000_000, 1), (1_700_000_000_000, 0), (0, 0)] {
            let mut warning = SecondsWarning::default();
            warning.note(Some(Timestamp::from_millis(millis)));
            warning.note(None);
            assert_eq!(warning.into_headers().len(), expected, "{millis}");
        }
    }
}
