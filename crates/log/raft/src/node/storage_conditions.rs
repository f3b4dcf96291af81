//! Raises and clears the conditions that follow from the measurements of storage.

use std::time::Duration;

use flotilla_net::Conditions;
use flotilla_storage::{DeadSpace, Storage};
use flotilla_types::RaftGroupId;

pub(super) fn update(storage: &Storage, conditions: &Conditions) {
    for (kind, problem) in [
        ("dead-space", dead_space(storage.dead_space())),
        ("erasure-overdue", erasure(storage.erasure_delay())),
        ("data-unreadable", unreadable(&storage.unreadable_groups())),
    ] {
        match problem {
            Some(message) => conditions.raise(kind, "", message),
            None => conditions.clear(kind, ""),
        }
    }
}

fn dead_space(space: DeadSpace) -> Option<String> {
    space.is_excessive().then(|| {
        format!(
            "deleted, expired or moved records still occupy {} MiB in files that partitions share; live records outside the \
             journal have {} MiB",
            space.dead_bytes >> 20,
            space.live_bytes >> 20
        )
    })
}

fn erasure(delay: Duration) -> Option<String> {
    (!delay.is_zero()).then(|| "deleted records may have been in the files of this node for longer than storage.erase_within_ms".to_owned())
}

fn unreadable(groups: &[RaftGroupId]) -> Option<String> {
    let first = groups.first()?;
    Some(format!(
        "the scrub cannot read {} of the replicas on this node, beginning with that of raft group {first}",
        groups.len()
    ))
}
