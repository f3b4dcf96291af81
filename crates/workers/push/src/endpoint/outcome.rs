//! The outcome of an attempt, for the message and for the health of the endpoint.

use std::time::Duration;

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
    /// No connection was opened, so the message cannot be the cause.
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
}
