//! Divides the open messages of a subscription among its partitions, so that a snapshot of the ledger fits into a record.

use flotilla_client::DeliveryOrder;

use crate::limits::SUBSCRIPTION_OPEN_MAX;
use crate::progress::{Ledger, Origin, Source};

/// Every partition can have this many open messages.
const OPEN_MIN: usize = 256;
/// Maximum number of open messages of a partition that is delivered in order.
const ORDERED_OPEN_MAX: usize = 1_000;
/// Maximum number of open dead letters of a redrive that keeps an order.
const ORDERED_LETTERS_MAX: usize = 20_000;

/// Maximum number of open messages of a partition, if the topic has `partitions`.
pub(super) fn open_max(
    source: Source,
    ordering: DeliveryOrder,
    partitions: u32,
    ledger: &Ledger,
) -> usize {
    if let (Origin::DeadLetters, Some(redrive)) = (source.origin, &ledger.redrive) {
        if ordering != DeliveryOrder::None {
            return (ORDERED_LETTERS_MAX / redrive.selected.len().max(1)).max(OPEN_MIN);
        }
        // They would only wait for the rate.
        if redrive.rate.is_some() {
            return OPEN_MIN;
        }
    }
    let share = SUBSCRIPTION_OPEN_MAX / (partitions as usize).max(1);
    match ordering {
        DeliveryOrder::None => share,
        DeliveryOrder::Partition => share.min(ORDERED_OPEN_MAX),
        DeliveryOrder::Key => with_pool(source, share / 2, ledger),
    }
    .max(OPEN_MIN)
}

/// The messages of one key can fill a share. So only half of it is reserved, and the other halves form a pool with which a
/// partition reaches the keys behind them.
fn with_pool(source: Source, reserved: usize, ledger: &Ledger) -> usize {
    // This saves the sum while the limit is far away.
    if ledger.open_count_of(source) <= reserved / 2 {
        return reserved;
    }
    let sources = ledger.sources.iter();
    let others = sources.filter(|(other, _)| other.origin == Origin::Topic && **other != source);
    let taken: usize = others
        .map(|(_, progress)| progress.open.len().saturating_sub(reserved))
        .sum();
    reserved + (SUBSCRIPTION_OPEN_MAX / 2).saturating_sub(taken)
}

#[cfg(test)]
mod tests {
    use flotilla_protocol::limits::QUEUE_LEASES_MAX;
    use flotilla_types::limits::RECORD_BYTES_MAX;
    use flotilla_types::{Offset, PartitionIndex, Timestamp};
    use flotilla_worker::{Entry, Incarnation, Progress};

    use super::*;
    use crate::progress::{
        FailedLease, Grant, HandedLease, LeaseState, MessagePlace, OpenMessage, Redrive,
    };

    const NOW_MS: i64 = 1_800_000_000_000;

    /// Fills a partition with messages that have failed often, and leases as many as possible. Returns their number.
    fn fill(ledger: &mut Ledger, origin: Origin, partition: u32) -> usize {
        let partition = PartitionIndex::new(partition);
        let source = Source { origin, partition };
        let open = OpenMessage {
            attempts: 1_000,
            excused: 1_000,
            due_ms: NOW_MS,
            first_attempt_ms: NOW_MS,
            is_excused: true,
            is_deferred: true,
            failed_lease: Some(FailedLease {
                batch_size: 1_000,
                is_lost: true,
            }),
        };
        let grant = Grant {
            attempt: 1_000,
            call_id: Some(u64::MAX),
            batch_size: 1_000,
            ..Grant::default()
        };
        let lease = HandedLease {
            nonce: u64::MAX,
            worker: "w".repeat(64),
            leased_ms: NOW_MS,
            expires_ms: NOW_MS,
            details: Some((LeaseState::Held, grant)),
        };
        let mut offset = Offset::new(1 << 40);
        while ledger.open_count_of(source) < open_max(source, DeliveryOrder::Key, 12, ledger) {
            offset = offset.advance(1);
            ledger
                .sources
                .entry(source)
                .or_default()
                .open
                .insert(offset, open);
            if ledger.leases.len() < QUEUE_LEASES_MAX {
                ledger
                    .leases
                    .insert(MessagePlace { source, offset }, lease.clone());
            }
        }
        ledger.open_count_of(source)
    }

    #[test]
    fn partitions_share_a_pool_and_the_fullest_snapshot_fits_into_a_record() {
        let mut ledger = Ledger {
            redrive: Some(Redrive::default()),
            ..Ledger::default()
        };
        assert_eq!(fill(&mut ledger, Origin::Topic, 0), 54_166);
        for partition in 1..12 {
            assert_eq!(fill(&mut ledger, Origin::Topic, partition), 4_166);
        }
        assert!(ledger.open_count() <= SUBSCRIPTION_OPEN_MAX);
        assert_eq!(
            fill(&mut ledger, Origin::DeadLetters, 0),
            ORDERED_LETTERS_MAX
        );
        let snapshot = Entry::Snapshot(Incarnation(Timestamp::from_millis(NOW_MS)), ledger);
        let bytes = Ledger::encode(snapshot).len();
        assert!(bytes < RECORD_BYTES_MAX, "{bytes}");
    }
}
