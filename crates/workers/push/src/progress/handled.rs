//! The rewinds and redrives that were handled, and their outcomes. The numbers of variants and fields are permanent.

use std::collections::BTreeMap;

use flotilla_client::admin::{RedriveOutcome, RequestOutcome, RewindOutcome};
use minicbor::{Decode, Encode};

use crate::limits::REQUEST_OUTCOMES_MAX;

/// Rewinds and redrives do not wait for each other, so each kind has its own number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Handled {
    /// The highest number of a rewind that was completed.
    #[n(0)]
    pub(crate) last_rewind: u64,
    /// The highest number of a redrive that was started, or of a cancellation.
    #[n(1)]
    pub(crate) last_redrive: u64,
    /// By the number of the request, the oldest first.
    #[n(2)]
    outcomes: Vec<(u64, Outcome)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) enum Outcome {
    #[n(0)]
    Rewind(#[n(0)] Rewound),
    #[n(1)]
    Redrive {
        #[n(0)]
        total: u64,
        #[n(1)]
        tally: Tally,
        #[n(2)]
        remaining: u64,
        #[n(3)]
        is_canceled: bool,
    },
}

/// Numbers of messages, see [`RewindOutcome`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Rewound {
    #[n(0)]
    pub(crate) repeated: u64,
    #[n(1)]
    pub(crate) skipped: u64,
    #[n(2)]
    pub(crate) waiting: u64,
}

/// Numbers of the finished messages of a redrive, see [`RedriveOutcome`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Tally {
    #[n(0)]
    pub(super) delivered: u64,
    #[n(1)]
    pub(super) failed: u64,
    #[n(2)]
    pub(super) held: u64,
}

/// How the attempts of a message have ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub(crate) enum Fate {
    #[n(0)]
    Delivered,
    #[n(1)]
    DeadLettered,
}

impl Handled {
    /// The first release handles all requests in their order, and stores one number.
    pub(super) fn up_to(number: u64) -> Self {
        Self {
            last_rewind: number,
            last_redrive: number,
            outcomes: Vec::new(),
        }
    }

    pub(super) fn last(&self) -> u64 {
        self.last_rewind.max(self.last_redrive)
    }

    pub(super) fn note(&mut self, number: u64, outcome: Outcome) {
        if self.outcomes.len() >= REQUEST_OUTCOMES_MAX {
            self.outcomes.remove(0);
        }
        self.outcomes.push((number, outcome));
    }

    pub(crate) fn outcomes(&self) -> BTreeMap<u64, RequestOutcome> {
        let outcomes = self.outcomes.iter();
        outcomes
            .map(|(number, outcome)| (*number, outcome.to_report()))
            .collect()
    }
}

impl Outcome {
    /// A redrive that was canceled before it started.
    pub(super) fn not_started() -> Self {
        Self::Redrive {
            total: 0,
            tally: Tally::default(),
            remaining: 0,
            is_canceled: true,
        }
    }

    fn to_report(self) -> RequestOutcome {
        match self {
            Self::Rewind(rewound) => {
                let mut outcome = RewindOutcome::default();
                outcome.repeated = rewound.repeated;
                outcome.skipped = rewound.skipped;
                outcome.waiting = rewound.waiting;
                RequestOutcome::Rewind(outcome)
            }
            Self::Redrive {
                total,
                tally,
                remaining,
                is_canceled,
            } => {
                let mut outcome = RedriveOutcome::default();
                outcome.total = total;
                outcome.delivered = tally.delivered;
                outcome.failed = tally.failed;
                outcome.held = tally.held;
                outcome.remaining = remaining;
                outcome.is_canceled = is_canceled;
                RequestOutcome::Redrive(outcome)
            }
        }
    }
}
