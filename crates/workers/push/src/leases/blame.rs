//! Separates a failing message from the others, so that only its own failure makes it a dead letter.

use crate::limits::QUEUE_EXTRA_ATTEMPTS_MAX;
use crate::progress::{Grant, OpenMessage};

/// Each failure divides the size of the next response by this.
const SHRINK_FACTOR: usize = 4;

/// The size of the largest response that may contain the message, for a worker that wants `wanted` messages.
///
/// A first attempt is never limited, even if it is the only one: it gets an extra attempt instead.
pub(super) fn batch_max(open: OpenMessage, attempts_max: u32, wanted: usize) -> usize {
    if open.attempts == 0 {
        return wanted;
    }
    if is_last(open, attempts_max) {
        return 1;
    }
    let shrunk = match open.failed_lease {
        Some(failed) => usize::from(failed.batch_size).div_ceil(SHRINK_FACTOR),
        None => wanted / SHRINK_FACTOR.saturating_pow(open.attempts),
    };
    shrunk.min(wanted).max(1)
}

/// Whether the worker should run nothing else. That lowers its throughput, so a message that was only released does not ask for it.
pub(super) fn runs_alone(open: OpenMessage, attempts_max: u32) -> bool {
    let was_lost = open.failed_lease.is_none_or(|failed| failed.is_lost);
    open.attempts > 0 && was_lost && is_last(open, attempts_max)
}

pub(super) fn is_last(open: OpenMessage, attempts_max: u32) -> bool {
    open.attempts.saturating_add(1) >= attempts_max
}

/// Whether a last attempt without a result is repeated. `has_others` says whether workers of this name had other messages.
pub(super) fn gets_extra_attempt(
    open: OpenMessage,
    attempts_max: u32,
    grant: Grant,
    has_others: bool,
) -> bool {
    // Under a shared name there are always others, so such a worker is trusted to have run the message alone.
    let is_trusted = grant.is_alone && !grant.is_named;
    let is_shared = grant.batch_size > 1 || (has_others && !is_trusted);
    let extended_max = attempts_max.saturating_add(QUEUE_EXTRA_ATTEMPTS_MAX);
    is_shared && is_last(open, attempts_max) && !is_last(open, extended_max)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::progress::FailedLease;

    /// The leases of a message that always crashes its worker.
    fn grants(attempts_max: u32, wanted: usize, is_named: bool, has_others: bool) -> Vec<Grant> {
        let mut open = OpenMessage::default();
        let mut grants = Vec::new();
        loop {
            let batch_size = batch_max(open, attempts_max, wanted).try_into().unwrap();
            let is_alone = runs_alone(open, attempts_max);
            let grant = Grant {
                batch_size,
                is_named,
                is_alone,
                ..Grant::default()
            };
            grants.push(grant);
            if is_last(open, attempts_max)
                && !gets_extra_attempt(open, attempts_max, grant, has_others)
            {
                return grants;
            }
            open.attempts += 1;
            open.failed_lease = Some(FailedLease {
                batch_size,
                is_lost: true,
            });
        }
    }

    #[test]
    fn repeated_batches_shrink() {
        let sizes = |attempts_max, wanted| {
            Vec::from_iter(
                grants(attempts_max, wanted, true, false)
                    .iter()
                    .map(|grant| grant.batch_size),
            )
        };
        assert_eq!(sizes(5, 500), [500, 125, 32, 8, 1]);
        assert_eq!(sizes(2, 500), [500, 1]);
        assert_eq!(sizes(1, 500), [500, 1]);
        assert_eq!(sizes(1, 1), [1]);
    }

    #[test]
    fn shared_name_adds_no_attempts() {
        assert_eq!(grants(3, 10, false, true).len(), 3);
    }

    proptest! {
        #[test]
        fn poison_message_ends_alone(attempts_max in 1..12_u32, wanted in 1..1_000_usize, is_named: bool, has_others: bool) {
            let grants = grants(attempts_max, wanted, is_named, has_others);
            let last = grants.last().unwrap();
            prop_assert!(last.batch_size == 1 && (last.is_alone || !has_others));
            prop_assert!((attempts_max..=attempts_max + QUEUE_EXTRA_ATTEMPTS_MAX).contains(&u32::try_from(grants.len()).unwrap()));
        }
    }
}
