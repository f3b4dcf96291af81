//! The state of a message that is neither delivered nor dead-lettered.

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct OpenMessage {
    /// Number of failed attempts that count towards `max_attempts`.
    pub(crate) attempts: u32,
    /// Number of further requests, which have failed because of the endpoint.
    pub(crate) excused: u32,
    /// When the next attempt may start, in milliseconds since 1970.
    pub(crate) due_ms: i64,
    /// When the first attempt started, in milliseconds since 1970. 0 before the first attempt.
    pub(crate) first_attempt_ms: i64,
    /// Whether the latest attempt did not count.
    pub(crate) is_excused: bool,
    /// Whether the endpoint has chosen `due_ms`.
    pub(crate) is_deferred: bool,
    /// Only in a queue. Needs format level 4.
    pub(crate) failed_lease: Option<FailedLease>,
}

/// The latest lease that has used an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FailedLease {
    /// The number of messages in its response.
    pub(crate) batch_size: u16,
    /// Whether it has ended without a result from its worker.
    pub(crate) is_lost: bool,
}

/// A selection of the messages that wait for a retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Waiting {
    All,
    /// Those that only wait for the end of an outage.
    ForEndpoint,
}

impl OpenMessage {
    pub(crate) fn is_attempted(self) -> bool {
        self.first_attempt_ms > 0
    }

    /// How often the message was sent.
    pub(crate) fn sent_count(self) -> u32 {
        self.attempts.saturating_add(self.excused)
    }

    /// Whether the message is in the selection, and is not due at this time.
    pub(crate) fn waits(self, waiting: Waiting, at_ms: i64) -> bool {
        self.due_ms > at_ms && (waiting == Waiting::All || (self.is_excused && !self.is_deferred))
    }
}
