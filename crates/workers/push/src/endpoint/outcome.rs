//! The outcome of an attempt, for the message and for the health of the endpoint.

use std::time::Duration;

use flotilla_client::{MessageFormat, RetryPolicy, SubscriptionConfig};

/// Maximum length of the part of a response that the state of a subscription quotes, in bytes.
const QUOTE_BYTES_MAX: usize = 200;

/// How an attempt ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Ended {
    pub(crate) verdict: Verdict,
    pub(crate) health: Health,
    /// `None` if there was no response.
    pub(crate) status: Option<u16>,
    /// Why it failed, or the beginning of the response.
    pub(crate) detail: String,
}

/// What happens to the message next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Delivered, or not wanted.
    Done,
    /// After this delay at the earliest, if the endpoint has asked for one.
    Retry {
        after: Option<Duration>,
    },
    DeadLetter,
}

/// Health of the endpoint as shown by an attempt, regardless of the outcome for the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Health {
    /// The endpoint accepted the message.
    Accepts,
    /// The endpoint responded, but did not accept the message.
    Refuses,
    /// The endpoint asked for fewer requests or did not respond. The message can be the cause.
    Unavailable,
    /// The request was not sent, so the message cannot be the cause.
    Unreachable,
}

impl Ended {
    /// Why the attempt failed, in one sentence.
    pub(crate) fn reason(&self) -> String {
        match self.status {
            Some(status) => format!("the endpoint answered {status}"),
            None => self.detail.clone(),
        }
    }

    /// Like [`reason`](Self::reason), with the beginning of the response. Only the title of an HTML page is quoted.
    /// The broker finds the quote by the words before it, and hides it from callers that may not read the messages.
    pub(crate) fn cause(&self) -> String {
        let mut text = self.detail.as_str();
        if text.starts_with('<') {
            let title = text.split_once("<title>").map_or("", |(_, rest)| rest);
            text = title.split('<').next().unwrap_or_default();
        }
        let quote = text[..text.floor_char_boundary(QUOTE_BYTES_MAX)].trim();
        if self.status.is_none() || quote.is_empty() {
            return self.reason();
        }
        format!("{}: {quote}", self.reason())
    }

    pub(crate) fn is_rate_limit(&self) -> bool {
        self.status == Some(429)
    }

    /// The time for which the endpoint wants no requests at all.
    pub(crate) fn quiet_time(&self, config: &SubscriptionConfig) -> Option<Duration> {
        let Verdict::Retry { after } = self.verdict else {
            return None;
        };
        after.filter(|_| self.is_rate_limit() && follows_a_standard(config))
    }

    /// Whether the endpoint wants no further messages.
    pub(crate) fn is_gone(&self, config: &SubscriptionConfig) -> bool {
        let is_retry = matches!(self.verdict, Verdict::Retry { .. });
        self.status == Some(410) && is_retry && follows_a_standard(config)
    }
}

/// In Standard Webhooks and in the web hooks of CloudEvents, 410 and 429 are about the endpoint and not about one message.
fn follows_a_standard(config: &SubscriptionConfig) -> bool {
    config.format == MessageFormat::CloudEvents
        || config.retry_policy == RetryPolicy::StandardWebhooks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_has_the_status_and_no_markup() {
        let cause = |detail: &str| {
            let ended = Ended {
                verdict: Verdict::Retry { after: None },
                health: Health::Unavailable,
                status: Some(502),
                detail: detail.to_owned(),
            };
            ended.cause()
        };
        let page = "<html>\r\n<head><title>Bad Gateway</title></head>";
        assert_eq!(cause(page), "the endpoint answered 502: Bad Gateway");
        assert_eq!(cause("<h1>Sorry</h1>"), "the endpoint answered 502");
        assert_eq!(cause("no route"), "the endpoint answered 502: no route");
    }
}
