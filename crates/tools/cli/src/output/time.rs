//! Times for people.

use chrono::{DateTime, SecondsFormat};
use flotilla_client::Timestamp;

/// RFC 3339 without milliseconds, for times that people have set or caused. `None` if the time is out of range.
pub(crate) fn time_text_in_seconds(at: Timestamp) -> Option<String> {
    let at = DateTime::from_timestamp_millis(at.as_millis())?;
    Some(at.to_rfc3339_opts(SecondsFormat::Secs, true))
}
