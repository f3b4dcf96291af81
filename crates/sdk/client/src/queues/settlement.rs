//! What a worker does with a leased message, and the outcome.

use std::time::Duration;

use flotilla_protocol::v1;
use flotilla_protocol::v1::settlement::Action;

/// Ends or renews one lease.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "it takes effect when it is passed to the queue"]
pub struct Settlement {
    receipt: String,
    action: Action,
    delay: Option<Duration>,
    reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SettlementOutcome {
    Settled,
    /// For an acceptance or a rejection: the message was finished before, by an earlier call or after this lease had ended.
    AlreadyFinished,
    /// The lease has ended, and nothing has changed. An expired lease can still be accepted or renewed, until the message is
    /// leased again or becomes a dead letter.
    Stale,
    /// This queue has not issued the receipt.
    Invalid,
    /// For a renewal: the lease has lasted 12 hours. It is valid until it expires.
    NotRenewed,
}

impl Settlement {
    /// The message is done.
    pub fn accept(receipt: &str) -> Self {
        Self::new(receipt, Action::Accept)
    }

    /// The attempt has failed. The message comes again after the backoff, or becomes a dead letter after its last attempt.
    pub fn release(receipt: &str) -> Self {
        Self::new(receipt, Action::Release)
    }

    /// The lease ends without using an attempt. The message comes again at once, or [`after`](Self::after) a delay.
    pub fn defer(receipt: &str) -> Self {
        Self::new(receipt, Action::Defer)
    }

    /// The message becomes a dead letter at once.
    pub fn reject(receipt: &str) -> Self {
        Self::new(receipt, Action::Reject)
    }

    /// The lease starts again.
    pub fn renew(receipt: &str) -> Self {
        Self::new(receipt, Action::Renew)
    }

    /// The delay of a deferral, or of a release in place of the backoff. Up to 7 days.
    pub fn after(mut self, delay: Duration) -> Self {
        self.delay = Some(delay);
        self
    }

    /// Explains a release or a rejection, for traces and the dead letter.
    pub fn because(mut self, reason: impl Into<String>) -> Self {
        self.reason = reason.into();
        self
    }

    pub fn receipt(&self) -> &str {
        &self.receipt
    }

    pub(super) fn to_message(&self) -> v1::Settlement {
        v1::Settlement {
            receipt: self.receipt.clone(),
            action: self.action.into(),
            delay_ms: self
                .delay
                .map(|delay| delay.as_millis().try_into().unwrap_or(u32::MAX)),
            reason: self.reason.clone(),
            ..v1::Settlement::default()
        }
    }

    pub(super) fn action(&self) -> Action {
        self.action
    }

    /// The nearest substitute for a deferral. It uses an attempt.
    pub(super) fn into_release(self) -> Self {
        Self::release(&self.receipt)
            .after(self.delay.unwrap_or_default())
            .because("deferred")
    }

    fn new(receipt: &str, action: Action) -> Self {
        Self {
            receipt: receipt.to_owned(),
            action,
            delay: None,
            reason: String::new(),
        }
    }
}

impl SettlementOutcome {
    /// Whether the settlement has taken effect, or was not needed any more.
    pub const fn is_success(self) -> bool {
        matches!(self, Self::Settled | Self::AlreadyFinished)
    }

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Settled => "settled",
            Self::AlreadyFinished => "already-finished",
            Self::Stale => "stale",
            Self::Invalid => "invalid",
            Self::NotRenewed => "not-renewed",
        }
    }

    /// What a refusal means. `None` for a success.
    pub const fn explanation(self) -> Option<&'static str> {
        match self {
            Self::Settled | Self::AlreadyFinished => None,
            Self::Stale => Some(
                "the lease has ended: it has expired, was settled before, or was ended by a rewind. For long \
                 work, renew the lease or raise attempt_timeout_ms",
            ),
            Self::Invalid => Some(
                "this queue has not issued the receipt: use the receipt of a received message, unchanged",
            ),
            Self::NotRenewed => {
                Some("the lease has lasted 12 hours: settle the message before the lease expires")
            }
        }
    }

    pub(super) fn read(outcome: v1::SettlementOutcome) -> Self {
        match outcome {
            v1::SettlementOutcome::Settled => Self::Settled,
            v1::SettlementOutcome::AlreadyFinished => Self::AlreadyFinished,
            v1::SettlementOutcome::Stale | v1::SettlementOutcome::Unspecified => Self::Stale,
            v1::SettlementOutcome::Invalid => Self::Invalid,
            v1::SettlementOutcome::NotRenewed => Self::NotRenewed,
        }
    }
}
