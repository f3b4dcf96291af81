//! Reads the groups of the source that have offsets in the topics of an import.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::try_join_all;

use crate::error::ImportError;
use crate::limits::KAFKA_IMPORT_OFFSETS_MAX;
use crate::selection::Selection;
use crate::source::{KafkaCode, Source, SourceError, retry};
use crate::state::GroupOffset;

const CONCURRENT_REQUESTS: usize = 8;

#[derive(Default)]
pub(crate) struct Groups {
    /// Sorted by group.
    pub(crate) offsets: Vec<GroupOffset>,
    pub(crate) with_members: Vec<String>,
    /// Those with an offset in an open transaction.
    pub(crate) with_pending_offsets: Vec<String>,
    /// All that are selected. Their topics are not known.
    pub(crate) share_groups: Vec<String>,
}

impl Groups {
    pub(crate) async fn read(
        source: &Source,
        topics: &[String],
        selection: &Selection,
    ) -> Result<Self, ImportError> {
        let topics = BTreeSet::from_iter(topics);
        let groups = retry(|| Self::read_once(source, &topics, selection)).await?;
        if groups.offsets.len() > KAFKA_IMPORT_OFFSETS_MAX {
            return Err(ImportError::TooManyOffsets);
        }
        Ok(groups)
    }

    /// Stops after the limit on offsets is exceeded.
    async fn read_once(
        source: &Source,
        topics: &BTreeSet<&String>,
        selection: &Selection,
    ) -> Result<Self, SourceError> {
        let mut groups = Self::default();
        let mut listed = source.groups().await?;
        listed.retain(|(group, _)| selection.has_group(&group.name));
        let share_groups = listed.extract_if(.., |(group, _)| group.is_share_group);
        groups.share_groups = share_groups.map(|(group, _)| group.name).collect();

        for listed in listed.chunks(CONCURRENT_REQUESTS) {
            let mut requests = Vec::new();
            for (group, coordinator) in listed {
                requests.push(source.committed_offsets(coordinator, &group.name));
            }
            let responses = try_join_all(requests).await?;
            for ((group, _), mut offsets) in listed.iter().zip(responses) {
                offsets.retain(|partition, _| topics.contains(&partition.topic));
                if group.has_members && !offsets.is_empty() {
                    groups.with_members.push(group.name.clone());
                }
                for (partition, committed) in offsets {
                    match committed {
                        Ok(committed) => groups.offsets.push(GroupOffset {
                            group: group.name.clone(),
                            topic: partition.topic,
                            partition: partition.index,
                            offset: committed.offset,
                            metadata: committed.metadata,
                        }),
                        Err(KafkaCode::UNSTABLE_OFFSET_COMMIT) => {
                            groups.with_pending_offsets.push(group.name.clone())
                        }
                        Err(code) => {
                            let subject = format!("group {} in partition {partition}", group.name);
                            return Err(SourceError::refused(subject, code));
                        }
                    }
                }
            }
            if groups.offsets.len() > KAFKA_IMPORT_OFFSETS_MAX {
                break;
            }
        }
        Ok(groups)
    }
}

pub(crate) fn by_group(offsets: &[GroupOffset]) -> BTreeMap<&str, Vec<&GroupOffset>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for offset in offsets {
        groups
            .entry(offset.group.as_str())
            .or_default()
            .push(offset);
    }
    groups
}
