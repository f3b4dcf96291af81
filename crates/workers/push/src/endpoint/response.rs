//! The meaning of a response of the endpoint.

use std::time::Duration;

use chrono::{DateTime, NaiveDateTime, Utc};
use flotilla_net::OutboundResponse;

use super::outcome::{Ended, Health, Verdict};
use super::secret::{Secret, mask};
use crate::limits::RESPONSE_EXCERPT_BYTES_MAX;

/// The response header that says what happens to the message next.
const DISPOSITION: &str = "x-kb-disposition";
/// The longest delay that an endpoint can ask for.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// The obsolete forms of dates that recipients must accept (RFC 9110, section 5.6.7).
const OBSOLETE_DATES: [&str; 2] = ["%A, %d-%b-%y %H:%M:%S GMT", "%a %b %e %H:%M:%S %Y"];

/// `sent` has the credentials of the request. `now` is the time at which the response has arrived.
pub(super) fn outcome_of<'a>(
    response: &OutboundResponse,
    sent: impl IntoIterator<Item = &'a Secret>,
    now: DateTime<Utc>,
) -> Ended {
    let is_success = (200..300).contains(&response.status);
    let asked = response.header(DISPOSITION);
    let asked = asked.map(|text| text.trim().to_ascii_lowercase());
    let retry = || Verdict::Retry {
        after: (response.header("retry-after"))
            .and_then(|text| retry_after(text, response.header("date"), now)),
    };
    let verdict = match asked.as_deref() {
        Some("drop") => Verdict::Done,
        Some("dead-letter") => Verdict::DeadLetter,
        Some("retry") => retry(),
        _ if is_success => Verdict::Done,
        _ => retry(),
    };
    let health = match (response.status, verdict) {
        (429, _) => Health::Unavailable,
        (_, Verdict::Done) => Health::Accepts,
        // Receivers defer a single message in this way.
        (503, Verdict::Retry { after: Some(_) }) => Health::Refuses,
        (502..=504, Verdict::Retry { .. }) => Health::Unavailable,
        _ if is_success => Health::Accepts,
        _ => Health::Refuses,
    };
    Ended {
        verdict,
        health,
        status: Some(response.status),
        detail: if is_success {
            String::new()
        } else {
            excerpt(response, sent)
        },
    }
}

/// The beginning of the response, or the target of a redirect, without the credentials that were sent.
pub(super) fn excerpt<'a>(
    response: &OutboundResponse,
    sent: impl IntoIterator<Item = &'a Secret>,
) -> String {
    let text = match response.header("location") {
        Some(target) if (300..400).contains(&response.status) => {
            format!("redirects are not followed, and this one leads to {target}").into()
        }
        _ => String::from_utf8_lossy(&response.body),
    };
    // After the cut, the beginning of a secret would not be recognised.
    let text = mask(&text, sent);
    let end = text.floor_char_boundary(RESPONSE_EXCERPT_BYTES_MAX);
    text[..end].trim().to_owned()
}

/// Seconds or a date (RFC 9110, section 10.2.3). A date is compared with `sent`, the date of the response, because the clock
/// of the endpoint can differ.
fn retry_after(text: &str, sent: Option<&str>, now: DateTime<Utc>) -> Option<Duration> {
    let text = text.trim();
    let after = if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) {
        text.parse().map_or(RETRY_AFTER_MAX, Duration::from_secs)
    } else {
        let now = sent.and_then(http_date).unwrap_or(now);
        (http_date(text)? - now).to_std().unwrap_or_default()
    };
    Some(after.min(RETRY_AFTER_MAX))
}

fn http_date(text: &str) -> Option<DateTime<Utc>> {
    if let Ok(date) = DateTime::parse_from_rfc2822(text) {
        return Some(date.to_utc());
    }
    let mut forms = OBSOLETE_DATES.iter();
    let date = forms.find_map(|form| NaiveDateTime::parse_from_str(text, form).ok())?;
    Some(date.and_utc())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn now() -> DateTime<Utc> {
        http_date("Sun, 06 Nov 1994 08:49:30 GMT").unwrap()
    }

    #[test]
    fn retry_after_has_seconds_or_any_form_of_date() {
        let seconds = |text, sent| retry_after(text, sent, now()).map(|after| after.as_secs());
        for text in [
            " 7 ",
            "Sun, 06 Nov 1994 08:49:37 GMT",
            "Sunday, 06-Nov-94 08:49:37 GMT",
            "Sun Nov  6 08:49:37 1994",
        ] {
            assert_eq!(seconds(text, None), Some(7), "{text}");
        }
        let ahead = Some("Sun, 06 Nov 1994 09:00:00 GMT");
        assert_eq!(seconds("Sun, 06 Nov 1994 09:00:07 GMT", ahead), Some(7));
        assert_eq!(seconds("Sun, 06 Nov 1994 08:00:00 GMT", None), Some(0));
        assert_eq!(seconds("99999999999999999999999", None), Some(86_400));
        for text in ["", "-1", "1.5", "soon"] {
            assert_eq!(seconds(text, None), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn retry_after_is_limited_for_any_text(text in "[0-9]{1,30}|.{0,40}") {
            prop_assert!(retry_after(&text, None, now()) <= Some(RETRY_AFTER_MAX));
        }
    }
}
