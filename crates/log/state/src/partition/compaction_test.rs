use flotilla_config::{CleanupPolicy, TopicConfig};
use flotilla_types::{LogIndex, Offset};

use super::test_batches::{Replica, millis, small_batch};
use super::{Outcome, PartitionCommand, PartitionState, Rejection, Rewrite, RewrittenBatch};

const MINUTE_MS: i64 = 60_000;

fn append(replica: &mut Replica, record_count: u32) {
    let batch = small_batch(record_count, millis(0), None);
    let _ = replica.append(&batch, replica.state.now());
}

fn begin(replica: &mut Replica) -> Outcome {
    let clean_to = replica.state.next_offset();
    let command = PartitionCommand::BeginCompaction { clean_to };
    replica.apply(&command, replica.state.now()).outcome
}

/// Rewrites one batch that stands for all of these records, as every replica reads it.
fn rewrite(replica: &mut Replica, run: u64, from: u64, to: u64) -> Outcome {
    let command = PartitionCommand::Rewrite(Rewrite {
        run,
        from: Offset::new(from),
        to: Offset::new(to),
        tombstone_count: 1,
        batches: vec![RewrittenBatch {
            appended_at: millis(5),
            settled_at: None,
            batch: small_batch(1, millis(0), None),
        }],
    });
    let payload = command.encode(millis(0));
    let (_, command) = PartitionCommand::decode(&payload).unwrap();
    replica.apply(&command, replica.state.now()).outcome
}

fn compacting() -> TopicConfig {
    TopicConfig {
        cleanup_policy: CleanupPolicy::Compact,
        ..TopicConfig::default()
    }
}

fn assert_image_is_whole(replica: &Replica) {
    let image = replica.state.encode();
    assert_eq!(PartitionState::decode(&image).unwrap(), replica.state);
}

#[test]
fn old_log_is_purgeable_when_fully_rewritten() {
    let mut replica = Replica::new();
    append(&mut replica, 10);
    let begun_at = LogIndex::new(replica.next_index);
    assert_eq!(begin(&mut replica), Outcome::CompactionBegun { run: 1 });
    append(&mut replica, 5);
    assert_eq!(rewrite(&mut replica, 1, 0, 6), Outcome::Rewritten);
    assert_eq!(replica.state.purge_point(), None);
    assert_image_is_whole(&replica);

    assert_eq!(rewrite(&mut replica, 1, 6, 10), Outcome::Rewritten);
    assert_eq!(replica.state.purge_point(), Some(begun_at));
    let done = *replica.state.compacted().unwrap();
    assert_eq!(
        (done.run.end_offset, done.run.begun_at),
        (Offset::new(10), begun_at)
    );
    assert_image_is_whole(&replica);

    // The entries of the last run are needed until the next one has ended.
    assert_eq!(begin(&mut replica), Outcome::CompactionBegun { run: 2 });
    assert_eq!(begin(&mut replica), Outcome::CompactionBegun { run: 3 });
    assert_eq!(replica.state.purge_point(), Some(begun_at));
    assert_eq!(rewrite(&mut replica, 3, 0, 15), Outcome::Rewritten);
    assert!(replica.state.purge_point() > Some(begun_at));
    assert_image_is_whole(&replica);
}

#[test]
fn a_former_leader_cannot_disturb_a_run() {
    let mut replica = Replica::new();
    append(&mut replica, 10);
    let refused = Outcome::Rejected(Rejection::OtherCompaction);
    assert_eq!(rewrite(&mut replica, 1, 0, 5), refused);
    begin(&mut replica);
    for (run, from, to) in [(2, 0, 5), (1, 1, 5), (1, 0, 11)] {
        assert_eq!(rewrite(&mut replica, run, from, to), refused);
    }
    assert_eq!(rewrite(&mut replica, 1, 0, 5), Outcome::Rewritten);
    assert_eq!(rewrite(&mut replica, 1, 0, 5), refused);
}

#[test]
fn compaction_is_due_by_dirty_share_or_by_age() {
    let mut replica = Replica::new();
    let config = compacting();
    let at = |minutes: i64| millis(minutes * MINUTE_MS);
    assert!(!replica.state.needs_compaction(at(0), &config));
    append(&mut replica, 10);
    assert!(
        !replica
            .state
            .needs_compaction(at(0), &TopicConfig::default())
    );
    let later = TopicConfig {
        min_compaction_lag_ms: 2 * MINUTE_MS as u64,
        ..config
    };
    assert!(!replica.state.needs_compaction(at(1), &later));
    assert!(replica.state.needs_compaction(at(2), &later));
    assert!(replica.state.needs_compaction(at(0), &config));

    begin(&mut replica);
    assert!(replica.state.needs_compaction(at(0), &config));
    rewrite(&mut replica, 1, 0, 10);
    assert!(!replica.state.needs_compaction(at(0), &config));
    // Nothing new came, but there is a tombstone.
    assert!(replica.state.needs_compaction(at(24 * 60), &config));
    let keeps_tombstones = TopicConfig {
        delete_retention_ms: u64::MAX,
        ..config
    };
    assert!(
        !replica
            .state
            .needs_compaction(at(24 * 60), &keeps_tombstones)
    );
    append(&mut replica, 1);
    let long_lag = TopicConfig {
        min_cleanable_thousandths: 1_000,
        max_compaction_lag_ms: Some(24 * 60 * MINUTE_MS as u64),
        ..keeps_tombstones
    };
    assert!(!replica.state.needs_compaction(at(24 * 60 - 1), &long_lag));
    assert!(replica.state.needs_compaction(at(24 * 60), &long_lag));
}
