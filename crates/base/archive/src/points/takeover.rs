//! The points with which a cluster stops another one.

use std::time::Duration;

use super::history::{self, Step};
use super::{DAMAGED_POINTS_MAX, Head, create};
use crate::simulated::Defect;
use crate::{ArchiveError, ArchiveStore, Point, SavedTopic};

/// The cluster that takes an archive over.
#[derive(Clone, Copy, Debug)]
pub struct Successor {
    pub origin: u64,
    pub now_ms: i64,
    pub retention: Duration,
}

/// Lets a cluster continue the archive from the recovery point `from`. The cluster of `head` retires when it sees that. Returns the
/// number of the new cluster's recovery.
pub async fn adopt(
    store: &ArchiveStore,
    head: Head,
    from: Point,
    successor: Successor,
) -> Result<u32, ArchiveError> {
    let last = head.point.unwrap_or_else(|| from.clone());
    let mut point = Point {
        number: head.number + 1,
        id: rand::random(),
        origin: successor.origin,
        recovery: next_recovery(&last, successor.origin),
        written_at_ms: successor.now_ms,
        interval_ms: last.interval_ms.max(1),
        forks: last.forks.clone(),
        writer: 0,
        is_final: last.is_final && from.written_at_ms == last.written_at_ms,
        ..from
    };
    let mut history = history::of(&last);
    history::succeed(&mut history, &last, successor.origin);
    if !Defect::TakeoverWithoutHold.is_planted() {
        history::hold(&mut history, successor.retention);
    }
    let step = Step {
        number: point.number,
        previous_ms: Some(last.written_at_ms),
        now_ms: successor.now_ms,
        // The time without a cluster does not count.
        interval: Some(Duration::ZERO),
        retention: Duration::ZERO,
    };
    history::advance(&mut history, step);
    point.history = Some(history);
    point.topics.values_mut().for_each(settle);
    // A point is never overwritten, so one that the store has damaged uses up its number.
    let last_number = last.number + DAMAGED_POINTS_MAX as u64;
    loop {
        let mut fork = point.clone();
        fork.forks.push(point.number);
        fork.restorable.get_or_insert_default().number = point.number;
        match create(store, fork).await {
            Err(ArchiveError::Damaged { .. }) if point.number < last_number => point.number += 1,
            created => return Ok(created?.recovery),
        }
    }
}

/// The number of the recovery with which the cluster `origin` would follow this last point.
pub fn next_recovery(last: &Point, origin: u64) -> u32 {
    last.recovery + u32::from(last.origin != origin)
}

/// Whether [`adopt`] has written this point. If it is the last one, its cluster has not finished the restore.
pub fn is_takeover(point: &Point) -> bool {
    point.writer == 0 && point.recovery > 0 && point.forks.last() == Some(&point.number)
}

/// Stops the twin that has written the last point: its next number is taken by a copy of that point, from an unknown writer.
pub async fn contest(store: &ArchiveStore, head: Head) -> Result<(), ArchiveError> {
    let Some(last) = head.point.filter(|last| !last.is_contested) else {
        return Ok(());
    };
    let copy = Point {
        number: head.number + 1,
        id: rand::random(),
        writer: rand::random::<u64>().max(1),
        is_contested: true,
        is_final: false,
        ..last
    };
    create(store, copy).await.map(drop)
}

/// Makes a saved topic what a restore makes of it: its open transactions are aborted, and it was never compacted.
pub(crate) fn settle(topic: &mut SavedTopic) {
    for partition in &mut topic.partitions {
        let cut = partition.cut.get_or_insert_default();
        cut.open_transactions.clear();
        cut.compaction = 0;
    }
}
