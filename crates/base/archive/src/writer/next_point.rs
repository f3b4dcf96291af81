//! The parts of a point that follow from the last one and from a cut. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use flotilla_protocol::internal::v1::{Damage, PointReference};
use flotilla_protocol::v1;

use crate::limits::DELETED_TOPICS_MAX;
use crate::simulated::Defect;
use crate::{Point, SavedTopic};

/// Without partitions.
pub(super) fn topics(cut: &v1::Cut) -> BTreeMap<u64, SavedTopic> {
    let saved = |topic: &v1::TopicCut| SavedTopic {
        name: topic.name.clone(),
        is_internal: topic.is_internal,
        is_compacted: topic.is_compacted,
        partitions: Vec::new(),
    };
    cut.topics
        .iter()
        .map(|topic| (topic.id, saved(topic)))
        .collect()
}

/// An unavailable coordinator keeps its image.
pub(super) fn coordinators(last: &Point, cut: &v1::Cut) -> Vec<Bytes> {
    let mut images = cut.coordinators.clone();
    for (image, earlier) in images.iter_mut().zip(&last.coordinators) {
        if image.is_empty() {
            image.clone_from(earlier);
        }
    }
    images
}

/// `first` is the number of the first point that still exists.
pub(super) fn deleted_topics(
    last: &Point,
    cut: &v1::Cut,
    first: u64,
) -> BTreeMap<String, PointReference> {
    let mut deleted = last.deleted_topics.clone();
    deleted.retain(|_, point| point.number >= first);
    let present: BTreeSet<_> = cut.topics.iter().map(|topic| topic.id).collect();
    for (id, topic) in &last.topics {
        if let Some(mut point) = last.restorable
            && !topic.is_internal
            && !present.contains(id)
        {
            point.namesake_at_ms = deleted.get(&topic.name).map(|earlier| earlier.taken_at_ms);
            deleted.insert(topic.name.clone(), point);
        }
    }
    let mut all = Vec::from_iter(deleted);
    all.sort_by_key(|(_, point)| point.number);
    all.drain(..all.len().saturating_sub(DELETED_TOPICS_MAX));
    all.into_iter().collect()
}

/// What is left of the damage after a round has copied the records from `copied_from` on again.
pub(super) fn remaining_damage(
    mut damage: Damage,
    cut: &v1::PartitionCut,
    copied_from: u64,
) -> Option<Damage> {
    damage.start_offset = damage.start_offset.max(cut.log_start);
    damage.end_offset = damage.end_offset.min(copied_from);
    (damage.start_offset < damage.end_offset && !Defect::SilentDamage.is_planted())
        .then_some(damage)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_ends_where_records_are_copied_again_or_deleted() {
        let damage = Damage {
            start_offset: 10,
            end_offset: 30,
            ..Damage::default()
        };
        let left = |log_start, copied_from| {
            let cut = v1::PartitionCut {
                log_start,
                ..Default::default()
            };
            let left = remaining_damage(damage.clone(), &cut, copied_from)?;
            Some(left.start_offset..left.end_offset)
        };
        assert_eq!(left(0, 40), Some(10..30));
        assert_eq!(left(15, 20), Some(15..20));
        assert_eq!(left(0, 10), None);
        assert_eq!(left(30, 40), None);
    }

    #[test]
    fn second_deletion_of_a_name_refers_to_the_first() {
        let point = |number| PointReference {
            number,
            taken_at_ms: number as i64,
            namesake_at_ms: None,
        };
        let topic = SavedTopic {
            name: "orders".to_owned(),
            ..SavedTopic::default()
        };
        let last = Point {
            topics: [(2, topic)].into(),
            restorable: Some(point(9)),
            deleted_topics: [("orders".to_owned(), point(5))].into(),
            ..Point::default()
        };
        let namesake =
            |first| deleted_topics(&last, &v1::Cut::default(), first)["orders"].namesake_at_ms;
        assert_eq!(namesake(5), Some(5));
        assert_eq!(namesake(6), None);
    }
}
