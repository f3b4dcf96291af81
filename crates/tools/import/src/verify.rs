//! Compares a finished import with its source. Applications may already use the topics here.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_client::OffsetSpec;
use futures::future::try_join_all;
use serde::Serialize;

use crate::check::selected_topics;
use crate::comparison::{Comparison, Verdict};
use crate::error::ImportError;
use crate::finding::listed;
use crate::finish::{Bounds, storable_metadata};
use crate::groups::{Groups, by_group};
use crate::import::Import;
use crate::observer::{Observer, Progress};
use crate::partition::Partition;
use crate::plan::settings::{self, differing_keys};
use crate::records::{Original, Pairs, Stored};
use crate::source::{Metadata, retry};
use crate::state::{PartitionState, Phase, TopicState};
use crate::target::topic_name;

const CONCURRENT_PARTITIONS: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// Ends, settings and groups.
    WithoutRecords,
    Everything,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct VerifyReport {
    pub partitions: usize,
    pub equal_records: u64,
    pub offsets_of_groups: usize,
    pub differences: Vec<String>,
    /// What has happened since the finish, and is expected once applications run here.
    pub notes: Vec<String>,
}

/// The offsets of a partition here.
#[derive(Clone, Copy)]
struct Extent {
    start: u64,
    end: u64,
}

struct Verifier<'a> {
    import: &'a Import,
    report: VerifyReport,
}

pub async fn verify(
    import: &Import,
    depth: Depth,
    observer: &mut dyn Observer,
) -> Result<VerifyReport, ImportError> {
    if import.state.phase != Phase::Finished {
        return Err(ImportError::Unfinished);
    }
    let mut verifier = Verifier {
        import,
        report: VerifyReport::default(),
    };
    let topics = verifier.comparable_topics().await?;
    let names: Vec<_> = topics.iter().map(|topic| topic.name.clone()).collect();
    let configs = settings::plan(&retry(|| import.source.settings(&names)).await?).configs;
    for topic in &topics {
        let config = import.target.config(&topic.name).await?;
        verifier.compare_settings(&topic.name, &configs[&topic.name], &config);
        let is_compacted =
            topic.delete_retention_ms.is_some() || settings::delete_retention_ms(&config).is_some();
        Box::pin(verifier.compare_partitions(topic, is_compacted, depth, observer)).await?;
    }
    Box::pin(verifier.compare_groups(&topics, &names)).await?;
    Ok(verifier.report)
}

impl<'a> Verifier<'a> {
    /// The topics that are still the same ones on both sides.
    async fn comparable_topics(&mut self) -> Result<Vec<&'a TopicState>, ImportError> {
        let import = self.import;
        let names = import.state.topic_names();
        let metadata = import.source.metadata(Some(&names)).await?;
        if metadata.cluster_id != import.state.cluster_id {
            return Err(ImportError::OtherCluster {
                expected: import.state.cluster_id.clone(),
                found: metadata.cluster_id,
            });
        }
        let ids = import.target.topic_ids().await?;
        let all = retry(|| import.source.metadata(None)).await?;
        let mut added = selected_topics(&all, &import.state.request.selection);
        added.retain(|name| !names.contains(name) && !ids.contains_key(name));
        if !added.is_empty() {
            let note = format!(
                "these topics were created after the copy began, and exist only in Kafka: {}",
                listed(&added)
            );
            self.report.notes.push(note);
        }
        let mut topics = Vec::new();
        for topic in &import.state.topics {
            let difference = match topic.check_identity(&metadata) {
                _ if ids.get(&topic.name) != Some(&topic.id) => "was deleted or created again here",
                Err(ImportError::Recreated { .. }) => "was deleted or created again in Kafka",
                Err(ImportError::PartitionCount { .. }) => "has got more partitions in Kafka",
                Err(error) => return Err(error),
                Ok(()) => {
                    topics.push(topic);
                    continue;
                }
            };
            self.report
                .differences
                .push(format!("topic {} {difference}", topic.name));
        }
        Ok(topics)
    }

    fn compare_settings(
        &mut self,
        topic: &str,
        wanted: &settings::Config,
        actual: &settings::Config,
    ) {
        for key in differing_keys(wanted, actual) {
            let [theirs, ours] = [wanted, actual]
                .map(|config| config.get(&key).map_or("the default", String::as_str));
            self.report.differences.push(format!(
                "topic {topic}: {key} is {theirs} in Kafka, and {ours} here"
            ));
        }
    }

    async fn compare_partitions(
        &mut self,
        topic: &TopicState,
        is_compacted: bool,
        depth: Depth,
        observer: &mut dyn Observer,
    ) -> Result<(), ImportError> {
        let import = self.import;
        let partitions = Vec::from_iter(topic.each_partition());
        let names: Vec<_> = partitions
            .iter()
            .map(|(partition, _)| partition.clone())
            .collect();
        let bounds = Bounds::read(&import.source, &names).await?;
        let starts = offsets_here(import, &topic.name, OffsetSpec::Earliest).await?;
        let ends = offsets_here(import, &topic.name, OffsetSpec::Latest).await?;
        if ends.len() != partitions.len() {
            let difference = format!(
                "topic {} has {} partitions in Kafka, and {} here",
                topic.name,
                partitions.len(),
                ends.len()
            );
            self.report.differences.push(difference);
        }
        for partitions in partitions.chunks(CONCURRENT_PARTITIONS) {
            let mut comparisons = Vec::new();
            for (partition, state) in partitions {
                let here = Extent {
                    start: starts.get(&partition.index).copied().unwrap_or(0),
                    end: ends.get(&partition.index).copied().unwrap_or(0),
                };
                self.compare_bounds(topic, partition, *state, &bounds, here);
                let start = here.start.max(bounds.starts[partition]);
                let end = state
                    .position
                    .min(here.end)
                    .min(bounds.stable_ends[partition]);
                if depth == Depth::Everything {
                    comparisons.push(compare_records(
                        import,
                        &bounds.metadata,
                        partition,
                        start..end,
                        is_compacted,
                    ));
                }
            }
            for ((partition, _), verdict) in partitions.iter().zip(try_join_all(comparisons).await?)
            {
                self.report.equal_records += verdict.equal;
                if let Some((offset, mismatch)) = verdict.first {
                    self.report.differences.push(format!(
                        "partition {partition}: the record at offset {offset} {} (records that differ: {})",
                        mismatch.as_str(),
                        verdict.different
                    ));
                }
            }
            self.report.partitions += partitions.len();
            observer.progress(Progress {
                records: self.report.equal_records,
                ..Progress::default()
            });
        }
        Ok(())
    }

    fn compare_bounds(
        &mut self,
        topic: &TopicState,
        partition: &Partition,
        finished: PartitionState,
        kafka: &Bounds,
        here: Extent,
    ) {
        let (start, end) = (kafka.starts[partition], kafka.ends[partition]);
        let final_end = finished.position;
        let differences = &mut self.report.differences;
        if end > final_end {
            differences.push(format!(
                "partition {partition}: the offsets {final_end} to {} were written in Kafka after the finish, and are not copied",
                end - 1
            ));
        }
        if end < final_end {
            differences.push(format!("partition {partition} has ended at offset {final_end} in Kafka, and now ends at {end}"));
        }
        if here.end < final_end {
            differences.push(format!("partition {partition} ends at offset {} here, and has ended at {final_end} in Kafka", here.end));
        }
        if here.start > start && start < final_end {
            let line = format!(
                "partition {partition} begins at offset {start} in Kafka, and at {} here",
                here.start
            );
            let is_displaced =
                here.end > final_end && settings::limit(&topic.config, "retention_bytes").is_some();
            if is_displaced || topic.is_repartition_topic() {
                self.report.notes.push(line);
            } else {
                differences.push(line);
            }
        }
        if here.start < start {
            let note = format!(
                "partition {partition}: Kafka has deleted the records below offset {start}, so they are not compared"
            );
            self.report.notes.push(note);
        }
        if here.end > final_end {
            self.report.notes.push(format!(
                "partition {partition} has new records here, from offset {final_end} on"
            ));
        }
    }

    async fn compare_groups(
        &mut self,
        topics: &[&TopicState],
        names: &[String],
    ) -> Result<(), ImportError> {
        let import = self.import;
        let mut ends = BTreeMap::new();
        for topic in topics {
            ends.extend(
                topic
                    .each_partition()
                    .map(|(partition, state)| (partition, state.position)),
            );
        }
        let mut copied = BTreeMap::new();
        for (group, offsets) in by_group(&import.state.offsets) {
            let present = import.target.offsets(group).await?;
            for offset in offsets {
                let partition = Partition::new(&offset.topic, offset.partition);
                let Some(end) = ends.get(&partition) else {
                    continue;
                };
                let wanted = offset.offset.min(*end);
                let subject = format!(
                    "group {group} had offset {wanted} of partition {partition} at the finish"
                );
                match present.get(&partition) {
                    None => self
                        .report
                        .differences
                        .push(format!("{subject}, and has none here")),
                    Some(own) if own.offset < wanted => self
                        .report
                        .differences
                        .push(format!("{subject}, and has {} here", own.offset)),
                    Some(own) if own.offset > wanted => self.report.notes.push(format!(
                        "{subject}, and has moved on to {} here",
                        own.offset
                    )),
                    Some(own) if own.metadata != storable_metadata(offset) => self
                        .report
                        .notes
                        .push(format!("{subject}, and has other metadata here")),
                    Some(_) => {}
                }
                self.report.offsets_of_groups += 1;
                copied.insert((group.to_owned(), partition), offset.offset);
            }
        }
        let groups = Groups::read(&import.source, names, &import.state.request.selection).await?;
        for offset in groups.offsets {
            let key = (
                offset.group,
                Partition::new(&offset.topic, offset.partition),
            );
            if copied.get(&key) != Some(&offset.offset) {
                let (group, partition) = key;
                let difference = format!(
                    "group {group} has committed offset {} of partition {partition} in Kafka after the finish",
                    offset.offset
                );
                self.report.differences.push(difference);
            }
        }
        for group in BTreeSet::from_iter(groups.with_pending_offsets) {
            let difference = format!("group {group} has offsets in an open transaction in Kafka");
            self.report.differences.push(difference);
        }
        for group in groups.with_members {
            self.report
                .differences
                .push(format!("group {group} has members in Kafka"));
        }
        Ok(())
    }
}

/// By the index of the partition.
async fn offsets_here(
    import: &Import,
    topic: &str,
    spec: OffsetSpec,
) -> Result<BTreeMap<u32, u64>, ImportError> {
    let failure = || ImportError::cluster(format!("list the offsets of topic {topic}"));
    let listed = import
        .target
        .admin
        .list_offsets(&topic_name(topic)?, &[], spec)
        .await;
    let mut offsets = BTreeMap::new();
    for listed in listed.map_err(failure())? {
        offsets.insert(
            listed.partition.get(),
            listed.offset.map_err(failure())?.get(),
        );
    }
    Ok(offsets)
}

async fn compare_records(
    import: &Import,
    metadata: &Metadata,
    partition: &Partition,
    offsets: std::ops::Range<u64>,
    is_compacted: bool,
) -> Result<Verdict, ImportError> {
    let client = &import.target.client;
    let topic = topic_name(&partition.topic)?;
    let mut comparison = Comparison::new(is_compacted);
    let read_both = || {
        Pairs::new(
            Original::new(&import.source, metadata, partition, offsets.clone()),
            Stored::new(client, topic.clone(), partition, offsets.clone()),
        )
    };
    let mut pairs = read_both();
    while let Some(pair) = pairs.next().await? {
        comparison.add(&pair);
    }
    pairs = read_both();
    while comparison.needs_second_pass()
        && let Some(pair) = pairs.next().await?
    {
        comparison.add_again(&pair);
    }
    if comparison.has_unexplained() {
        // Records that were written during the comparison count too.
        let ends = offsets_here(import, &partition.topic, OffsetSpec::Latest).await?;
        let end = ends.get(&partition.index).copied().unwrap_or(offsets.end);
        let mut later = Stored::new(client, topic, partition, offsets.end..end);
        while comparison.has_unexplained()
            && let Some(record) = later.next().await?
        {
            comparison.add_later(&record);
        }
    }
    Ok(comparison.verdict())
}
