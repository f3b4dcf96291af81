//! What an archive really has: listings, reads of single extents, and comparisons with the disks.

mod comparison;
mod references;
mod scrub;
mod sweep;
mod verification;

use std::collections::BTreeMap;

use flotilla_protocol::internal::v1::Damage;
use flotilla_types::{PartitionId, PartitionIndex, TopicId};

pub use self::comparison::compare;
pub use self::scrub::{Scrubbed, confirm, find_lost_base, is_mended, scrub_next};
pub use self::sweep::{find_absent, sweep};
pub use self::verification::{verify_additions, verify_all, verify_local};
use crate::{ArchiveError, Extent, Point};

/// A partition has at most this many entries in the damage of a point. A later check finds the others again.
const DAMAGE_PER_PARTITION_MAX: usize = 4;

/// `None` for an object without records.
pub fn partition_of(damage: &Damage) -> Option<PartitionId> {
    (damage.topic_id != 0).then(|| PartitionId {
        topic: TopicId::new(damage.topic_id),
        index: PartitionIndex::new(damage.partition),
    })
}

/// Whether `known` has the object and all offsets of `found`.
pub fn includes(known: &Damage, found: &Damage) -> bool {
    known.key == found.key
        && partition_of(known) == partition_of(found)
        && known.start_offset <= found.start_offset
        && found.end_offset <= known.end_offset
}

/// Keeps a few entries for each partition, among them the first and the last one.
pub fn add_damage(known: &mut Vec<Damage>, found: Damage) {
    let partition = (found.topic_id, found.partition);
    let is_neighbour = |other: &Damage| (other.topic_id, other.partition) == partition;
    if known.iter().any(|other| includes(other, &found)) {
        return;
    }
    if known.iter().filter(|other| is_neighbour(other)).count() == DAMAGE_PER_PARTITION_MAX {
        // The first and the last entry stay, because a repair copies everything between them.
        let mut own: Vec<_> = known
            .extract_if(.., |other| is_neighbour(other))
            .chain([found])
            .collect();
        own.sort_by_key(|damage| (damage.start_offset, damage.end_offset));
        own.remove(own.len() - 2);
        known.extend(own);
        return;
    }
    known.push(found);
}

/// Names the damaged records of each partition of the point. Not all records between the first and the last one need be damaged.
pub fn describe_damage(point: &Point, damage: &[Damage]) -> BTreeMap<PartitionId, String> {
    let mut spans = BTreeMap::new();
    for found in damage {
        if let Some(id) = partition_of(found) {
            let span = spans.entry(id).or_insert_with(|| found.clone());
            span.start_offset = span.start_offset.min(found.start_offset);
            span.end_offset = span.end_offset.max(found.end_offset);
        }
    }
    let described = spans.into_iter().filter_map(|(id, span)| {
        let text = format!(
            "records of partition {}/{} within offsets {} to {}: object {} is missing or damaged",
            point.topics.get(&span.topic_id)?.name,
            span.partition,
            span.start_offset,
            span.end_offset.saturating_sub(1),
            span.key
        );
        Some((id, text))
    });
    described.collect()
}

/// The damage that a read of this extent or page has met. Other errors are returned.
pub(crate) fn damage_of(
    place: Option<(PartitionId, &Extent)>,
    error: ArchiveError,
) -> Result<Damage, ArchiveError> {
    let Some(key) = error.lost_key() else {
        return Err(error);
    };
    let mut damage = Damage {
        key: key.to_owned(),
        problem: error.to_string(),
        ..Damage::default()
    };
    if let Some((id, extent)) = place {
        damage.topic_id = id.topic.get();
        damage.partition = id.index.get();
        damage.start_offset = extent.start_offset;
        damage.end_offset = extent.end_offset;
    }
    Ok(damage)
}
