//! Decides which shared segments are worth writing again.
//!
//! The runs of a file usually expire at about the same time, so a file that has begun to die is left alone while the node has little
//! dead space.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::catalog::{Catalog, SharedSegment};
use crate::tables::keys::SegmentId;

/// A file that has lost entries within this time is probably about to lose more.
const SETTLING_TIME: Duration = Duration::from_secs(30);
/// The same after a removal, because the partitions of a topic are removed one after the other.
const REMOVAL_TIME: Duration = Duration::from_secs(10);
/// Small files are merged when there are this many of a similar size, so a byte is rewritten once for each such factor.
const MERGE_WIDTH: usize = 8;
/// Bounds the time of one step.
const SOURCES_MAX: usize = 64;

#[derive(Clone, Copy, Debug)]
pub(super) struct Situation {
    pub(super) now: Duration,
    /// Producers are refused until there is more space.
    pub(super) lacks_space: bool,
    /// The space that a new file may take.
    pub(super) room_bytes: u64,
    pub(super) target_bytes: u64,
}

type Source<'a> = (SegmentId, &'a SharedSegment);

/// Segments of one class, whose live runs go into one new file. Empty if there is nothing to do.
pub(super) fn plan(catalog: &Catalog, situation: Situation) -> Vec<SegmentId> {
    // Merging is little work, and must not wait for hours behind an erasure.
    let sources = fitting(small(catalog, situation), situation);
    if sources.len() > 1 && !situation.lacks_space {
        return sources;
    }
    fitting(wasteful(catalog, situation), situation)
}

/// The files whose dead space should be freed, the emptiest first.
fn wasteful(catalog: &Catalog, situation: Situation) -> Vec<Source<'_>> {
    let is_settled = |segment: &SharedSegment| situation.now >= segment.changed_at + SETTLING_TIME;
    let mut live_bytes = 0;
    let mut settled_dead_bytes = 0;
    for (_, segment) in catalog.segments() {
        live_bytes += segment.live_file_bytes();
        if is_settled(segment) {
            settled_dead_bytes += segment.dead_file_bytes();
        }
    }
    let is_wasteful = |segment: &SharedSegment| {
        if situation.lacks_space {
            return segment.dead_file_bytes() > segment.file_bytes / 32;
        }
        let is_sparse = settled_dead_bytes > live_bytes / 8
            && segment.dead_file_bytes() > segment.file_bytes / 4;
        let is_abandoned = segment.abandoned_bytes > segment.entry_bytes / 8;
        (is_sparse && is_settled(segment))
            || (is_abandoned && situation.now >= segment.changed_at + REMOVAL_TIME)
    };
    let mut sources: Vec<_> = available(catalog, situation)
        .filter(|(_, segment)| segment.awaits_erasure || is_wasteful(segment))
        .collect();
    sources.sort_by_key(|(_, segment)| segment.live_bytes * 100 / segment.entry_bytes);
    sources
}

/// The oldest small files of one class and a similar size, if there are enough.
fn small(catalog: &Catalog, situation: Situation) -> Vec<Source<'_>> {
    let mut tiers = BTreeMap::<_, Vec<_>>::new();
    for (id, segment) in available(catalog, situation) {
        if segment.entry_bytes < situation.target_bytes / 16 {
            let tier = segment.entry_bytes.ilog(MERGE_WIDTH as u64);
            tiers
                .entry((tier, segment.class))
                .or_default()
                .push((id, segment));
        }
    }
    let full_tier = tiers
        .into_values()
        .find(|sources| sources.len() >= MERGE_WIDTH);
    full_tier.unwrap_or_default()
}

fn available(catalog: &Catalog, situation: Situation) -> impl Iterator<Item = Source<'_>> {
    catalog.segments().filter(move |(_, segment)| {
        segment.live_bytes > 0
            && segment.retry_at <= situation.now
            && segment.live_file_bytes() <= situation.room_bytes
    })
}

/// The first source, and the next ones of its class as far as they fit into the same file.
fn fitting(sources: Vec<Source<'_>>, situation: Situation) -> Vec<SegmentId> {
    let class = sources.first().map(|(_, segment)| segment.class);
    let alike = sources
        .into_iter()
        .filter(|(_, segment)| Some(segment.class) == class);
    let mut chosen = Vec::new();
    let mut bytes = 0;
    for (id, segment) in alike.take(SOURCES_MAX) {
        bytes += segment.live_file_bytes();
        if !chosen.is_empty() && bytes > situation.target_bytes.min(situation.room_bytes) {
            break;
        }
        chosen.push(id);
    }
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::retention::RunClass;

    const CALM: Situation = Situation {
        now: SETTLING_TIME,
        lacks_space: false,
        room_bytes: 1_000_000,
        target_bytes: 1_000,
    };
    const NOTHING: [u64; 0] = [];

    fn file(bytes: u64, live_bytes: u64) -> SharedSegment {
        SharedSegment {
            file_bytes: bytes,
            entry_bytes: bytes,
            live_bytes,
            ..SharedSegment::default()
        }
    }

    fn planned(files: &[SharedSegment], situation: Situation) -> Vec<u64> {
        let mut catalog = Catalog::default();
        for file in files {
            let id = catalog.allocate();
            catalog.insert(id, *file);
        }
        plan(&catalog, situation)
            .into_iter()
            .map(SegmentId::number)
            .collect()
    }

    #[test]
    fn expiring_file_waits_while_the_node_has_little_dead_space() {
        let expiring = file(1_000, 300);
        let rest = file(10_000, 10_000);
        assert_eq!(planned(&[expiring, rest], CALM), NOTHING);
        assert_eq!(planned(&[expiring, expiring, rest], CALM), [0, 1]);
        let abandoned = SharedSegment {
            abandoned_bytes: 700,
            ..expiring
        };
        assert_eq!(planned(&[abandoned, rest], CALM), [0]);
    }

    #[test]
    fn emptiest_files_go_first_after_they_have_settled() {
        let files = [700, 100, 400, 900].map(|live| file(1_000, live));
        assert_eq!(planned(&files, CALM), [1, 2]);
        assert_eq!(
            planned(
                &files,
                Situation {
                    now: Duration::ZERO,
                    ..CALM
                }
            ),
            NOTHING
        );
    }

    #[test]
    fn full_disk_takes_small_gains_that_fit() {
        let full = Situation {
            now: Duration::ZERO,
            lacks_space: true,
            room_bytes: 200,
            ..CALM
        };
        assert_eq!(planned(&[file(1_000, 300), file(200, 180)], full), [1]);
    }

    #[test]
    fn erasure_takes_any_file_unless_it_has_just_failed() {
        let marked = SharedSegment {
            awaits_erasure: true,
            ..file(2_000, 1_999)
        };
        let failed = SharedSegment {
            retry_at: Duration::MAX,
            ..marked
        };
        assert_eq!(planned(&[failed, marked], CALM), [1]);
    }

    #[test]
    fn small_files_are_merged_only_with_their_like() {
        let mut files = vec![file(20, 20); 7];
        files.push(file(2, 2));
        files.push(SharedSegment {
            class: RunClass::default().for_tiny_runs(),
            ..files[0]
        });
        assert_eq!(planned(&files, CALM), NOTHING);
        files.push(file(30, 30));
        assert_eq!(planned(&files, CALM), [0, 1, 2, 3, 4, 5, 6, 9]);
    }
}
