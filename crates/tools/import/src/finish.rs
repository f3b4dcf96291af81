//! Completes the copy when the source is quiet, and makes it visible.
//!
//! ```text
//!   check ─► sample ─► catch up ─► sample again ─► ends ─► rules, quotas ─► names ─► offsets of groups, settings
//! ```
//!
//! The rules precede the names, so no topic is ever visible without its denials. After an interruption before the names, the next
//! run begins again, because the source may have been used meanwhile. After them, it completes the rest from the state file.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_client::internal::backups::OffsetCommit;
use flotilla_client::internal::group_names::stored_id;
use flotilla_types::limits::OFFSET_METADATA_BYTES_MAX;
use futures::future::try_join_all;
use serde::Serialize;
use tokio::time::{Instant, sleep_until};

use crate::check::{Access, group_findings, selected_topics};
use crate::copy::{CopyOptions, catch_up};
use crate::error::ImportError;
use crate::finding::{Level, count, listed};
use crate::groups::{Groups, by_group};
use crate::import::{Import, is_visible};
use crate::observer::Observer;
use crate::partition::Partition;
use crate::plan::settings::differing_keys;
use crate::source::{Bound, Metadata, Source, SourceError, retry};
use crate::state::{GroupOffset, Phase, TopicState};
use crate::target::{Hidden, Target, topic_name};

/// The applications are stopped meanwhile, so the user should hear of a problem soon.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const CONCURRENT_CALLS: usize = 32;

#[derive(Clone, Debug)]
pub struct FinishOptions {
    /// For so long, no end and no offset of a group may move.
    pub quiet_period: Duration,
    pub skips_unsupported: bool,
    pub skips_deleted: bool,
    pub imports_acls: bool,
    pub imports_quotas: bool,
    /// In addition to those that `copy` has excluded.
    pub excluded_groups: Vec<String>,
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct FinishReport {
    pub topics: usize,
    pub groups: usize,
    /// What this run has added or found present.
    pub access_rules: usize,
    pub quotas: usize,
    pub skipped: usize,
}

/// The offsets of all partitions of an import in Kafka.
pub(crate) struct Bounds {
    pub(crate) metadata: Metadata,
    pub(crate) starts: BTreeMap<Partition, u64>,
    pub(crate) stable_ends: BTreeMap<Partition, u64>,
    pub(crate) ends: BTreeMap<Partition, u64>,
}

pub async fn finish(
    import: &mut Import,
    options: &FinishOptions,
    observer: &mut dyn Observer,
) -> Result<FinishReport, ImportError> {
    let mut report = FinishReport::default();
    if !is_visible(&import.state, &import.target).await? {
        import.require_hidden().await?;
        // Only a finish that succeeds stores them.
        let mut selection = import.state.request.selection.clone();
        selection
            .excluded_groups
            .extend_from_slice(&options.excluded_groups);
        let groups = Groups::read(&import.source, &import.state.topic_names(), &selection).await?;
        let access = Box::pin(check_again(import, options, &groups, observer)).await?;
        report.access_rules = access.rules.len();
        report.quotas = access.quotas.len();
        report.skipped = count(&access.findings, Level::Unsupported);

        refuse_active(import, &groups).await?;
        let bounds = Box::pin(copy_rest(import, options, observer)).await?;
        let last = Groups::read(&import.source, &import.state.topic_names(), &selection).await?;
        refuse_active(import, &last).await?;
        refuse_commits(&groups.offsets, &last.offsets)?;

        for topic in &mut import.state.topics {
            for (state, index) in topic.partitions.iter_mut().zip(0..) {
                state.start = bounds.starts[&Partition::new(&topic.name, index)];
            }
        }
        import.state.request.selection = selection;
        import.state.offsets = last.offsets;
        import.state.phase = Phase::Finishing;
        import.save()?;
        seal(import).await?;
        import.target.grant(&access.rules).await?;
        import.target.set_quotas(&access.quotas).await?;
        // The steps since the last sample can take long, and the next one cannot be undone.
        refuse_uncopied(import).await?;
        let topic = import.state.topics.first().ok_or(ImportError::Canceled)?;
        import.target.finish(import.state.restore_id, topic).await?;
    } else {
        observer.note("the topics are already visible, so ACLs and quotas are not copied again");
    }
    if import.state.phase != Phase::Finished {
        if let Err(error) = Box::pin(complete(import, observer)).await {
            observer.note("the topics are visible, but offsets of groups and settings may be missing: run `finish` again before you start consumers");
            return Err(error);
        }
        import.state.phase = Phase::Finished;
        import.save()?;
    }
    report.topics = import.state.topics.len();
    report.groups = by_group(&import.state.offsets).len();
    Ok(report)
}

/// Settings, ACLs and quotas may have changed since the copy began.
async fn check_again(
    import: &mut Import,
    options: &FinishOptions,
    groups: &Groups,
    observer: &mut dyn Observer,
) -> Result<Access, ImportError> {
    let mut access = Access {
        findings: import.update_settings().await?,
        ..Access::default()
    };
    let import = &*import;
    let names = import.state.topic_names();
    let metadata = retry(|| import.source.metadata(None)).await?;
    let mut added = selected_topics(&metadata, &import.state.request.selection);
    added.retain(|name| !names.contains(name));
    if !added.is_empty() {
        let message = format!(
            "these topics were created after the copy began, and need another import: {}",
            listed(&added)
        );
        access.findings.push(Level::Unsupported.finding(message));
    }
    access.findings.extend(group_findings(groups));
    if options.imports_acls {
        access
            .add_acls(&import.source, &import.target, &metadata, &names)
            .await?;
    }
    if options.imports_quotas {
        access.add_quotas(&import.source, &import.target).await?;
    }
    access.findings.sort();
    observer.findings(&access.findings);
    if count(&access.findings, Level::Error) > 0 {
        return Err(ImportError::Blocked);
    }
    match count(&access.findings, Level::Unsupported) {
        count @ 1.. if !options.skips_unsupported => Err(ImportError::Unsupported { count }),
        _ => Ok(access),
    }
}

async fn refuse_active(import: &Import, groups: &Groups) -> Result<(), ImportError> {
    if !groups.with_members.is_empty() {
        return Err(ImportError::GroupsActive {
            cluster: "Kafka",
            groups: listed(&groups.with_members),
        });
    }
    if let Some(group) = groups.with_pending_offsets.first() {
        return Err(ImportError::GroupCommits {
            group: group.clone(),
        });
    }
    let here = import
        .target
        .admin
        .list_groups()
        .await
        .map_err(ImportError::cluster("list the groups"))?;
    let active: BTreeSet<_> = here
        .iter()
        .filter(|group| group.members > 0)
        .map(|group| group.group.as_str())
        .collect();
    let mut imported: Vec<_> = by_group(&groups.offsets).into_keys().collect();
    imported.retain(|group| active.contains(stored_id(group).as_str()));
    if !imported.is_empty() {
        return Err(ImportError::GroupsActive {
            cluster: "this cluster",
            groups: listed(&imported),
        });
    }
    Ok(())
}

/// Consumers that choose their own partitions commit without being members. A group that only one list has may have been
/// missed while its coordinator moved. Both lists are sorted.
fn refuse_commits(before: &[GroupOffset], after: &[GroupOffset]) -> Result<(), ImportError> {
    let before = by_group(before);
    let after = by_group(after);
    for &group in before.keys().chain(after.keys()) {
        if before.get(group) != after.get(group) {
            return Err(ImportError::GroupCommits {
                group: group.to_owned(),
            });
        }
    }
    Ok(())
}

/// Copies up to the ends, and fails unless they stay where they are.
async fn copy_rest(
    import: &mut Import,
    options: &FinishOptions,
    observer: &mut dyn Observer,
) -> Result<Bounds, ImportError> {
    let before = quiet_bounds(import).await?;
    let quiet_until = Instant::now() + options.quiet_period;
    let copying = CopyOptions {
        follows: false,
        bytes_per_second: None,
        skips_deleted: options.skips_deleted,
        retry_timeout: RETRY_TIMEOUT,
    };
    catch_up(import, copying, observer).await?;
    sleep_until(quiet_until).await;
    let after = quiet_bounds(import).await?;
    for topic in &import.state.topics {
        for (partition, state) in topic.each_partition() {
            let end = after.ends[&partition];
            if let Some(before) = [before.ends[&partition], state.position]
                .into_iter()
                .find(|before| *before != end)
            {
                return Err(ImportError::StillWritten {
                    partition,
                    before,
                    after: end,
                });
            }
        }
    }
    Ok(after)
}

/// With `acks=1`, Kafka acknowledges records above its high watermark, which stands still while a replica is missing.
async fn refuse_uncopied(import: &Import) -> Result<(), ImportError> {
    let names = import.state.topic_names();
    let partitions = import.state.partitions();
    let source = &import.source;
    let (written, ends) = retry(|| async {
        let metadata = source.newest_metadata(&names).await?;
        let written = source
            .offsets(&metadata, &partitions, Bound::Written)
            .await?;
        let ends = source.offsets(&metadata, &partitions, Bound::End).await?;
        Ok((written, ends))
    })
    .await?;
    for (partition, state) in import
        .state
        .topics
        .iter()
        .flat_map(TopicState::each_partition)
    {
        let end = ends[&partition];
        if end != state.position {
            return Err(ImportError::StillWritten {
                partition,
                before: state.position,
                after: end,
            });
        }
        if written[&partition] > end {
            return Err(ImportError::Unreplicated {
                partition,
                offset: end,
            });
        }
    }
    Ok(())
}

async fn quiet_bounds(import: &Import) -> Result<Bounds, ImportError> {
    let bounds = Bounds::read(&import.source, &import.state.partitions()).await?;
    import.state.check_identity(&bounds.metadata)?;
    for (partition, offset) in &bounds.stable_ends {
        if *offset < bounds.ends[partition] {
            return Err(ImportError::OpenTransaction {
                partition: partition.clone(),
                offset: *offset,
            });
        }
    }
    Ok(bounds)
}

async fn seal(import: &Import) -> Result<(), ImportError> {
    let mut partitions = Vec::new();
    for topic in &import.state.topics {
        for (partition, state) in topic.each_partition() {
            partitions.push((&topic.hidden_name, partition, state));
        }
    }
    for partitions in partitions.chunks(CONCURRENT_CALLS) {
        let mut calls = Vec::new();
        for (name, partition, state) in partitions {
            calls.push(import.target.seal(Hidden { name, partition }, *state));
        }
        try_join_all(calls).await?;
    }
    Ok(())
}

/// The steps that need the names of the topics.
async fn complete(import: &Import, observer: &mut dyn Observer) -> Result<(), ImportError> {
    let mut ends = BTreeMap::new();
    for topic in &import.state.topics {
        for (partition, state) in topic.each_partition() {
            ends.insert(partition, (topic.id, state.position));
        }
    }
    let groups = Vec::from_iter(by_group(&import.state.offsets));
    for groups in groups.chunks(CONCURRENT_CALLS) {
        let mut calls = Vec::new();
        for (group, offsets) in groups {
            calls.push(commit_group(import, group, offsets, &ends));
        }
        for warning in try_join_all(calls).await?.into_iter().flatten() {
            observer.note(&warning);
        }
    }
    for topics in import.state.topics.chunks(CONCURRENT_CALLS) {
        let mut calls = Vec::new();
        for topic in topics {
            calls.push(apply_settings(&import.target, topic));
        }
        try_join_all(calls).await?;
    }
    Ok(())
}

async fn apply_settings(target: &Target, topic: &TopicState) -> Result<(), ImportError> {
    let mut keys = differing_keys(&topic.config, &target.config(&topic.name).await?);
    if keys.is_empty() {
        return Ok(());
    }
    keys.retain(|key| !topic.config.contains_key(key));
    let name = topic_name(&topic.name)?;
    let altered = target
        .admin
        .alter_topic(&name, topic.config.clone(), keys)
        .await;
    altered.map(drop).map_err(ImportError::cluster(format!(
        "update the settings of topic {name}"
    )))
}

/// `ends` has the id of the topic and the end of each partition. Returns warnings.
async fn commit_group(
    import: &Import,
    group: &str,
    offsets: &[&GroupOffset],
    ends: &BTreeMap<Partition, (u64, u64)>,
) -> Result<Vec<String>, ImportError> {
    let present = import.target.offsets(group).await?;
    let mut warnings = Vec::new();
    let mut commits = Vec::new();
    for committed in offsets {
        let partition = Partition::new(&committed.topic, committed.partition);
        let Some(&(topic_id, end)) = ends.get(&partition) else {
            continue;
        };
        let offset = committed.offset.min(end);
        let subject = format!(
            "warning: group {group} has offset {} of partition {partition} in Kafka",
            committed.offset
        );
        match present.get(&partition) {
            Some(own) if own.offset == offset => continue,
            Some(own) => {
                warnings.push(format!(
                    "{subject}, but has already committed {} here, which stays",
                    own.offset
                ));
                continue;
            }
            None if offset < committed.offset => warnings.push(format!(
                "{subject}, which is beyond the end, so it gets {end}"
            )),
            None => {}
        }
        commits.push(OffsetCommit {
            topic: partition.topic,
            topic_id,
            partition: partition.index,
            offset,
            metadata: storable_metadata(committed).to_owned(),
            ..OffsetCommit::default()
        });
    }
    import.target.commit(group, &commits).await?;
    Ok(warnings)
}

pub(crate) fn storable_metadata(offset: &GroupOffset) -> &str {
    if offset.metadata.len() > OFFSET_METADATA_BYTES_MAX {
        ""
    } else {
        &offset.metadata
    }
}

impl Bounds {
    pub(crate) async fn read(
        source: &Source,
        partitions: &[Partition],
    ) -> Result<Self, SourceError> {
        retry(|| Self::read_once(source, partitions)).await
    }

    async fn read_once(source: &Source, partitions: &[Partition]) -> Result<Self, SourceError> {
        let topics: BTreeSet<_> = partitions
            .iter()
            .map(|partition| partition.topic.clone())
            .collect();
        let metadata = source.newest_metadata(&Vec::from_iter(topics)).await?;
        // In this order, a write in between does not look like an open transaction.
        Ok(Self {
            starts: source.offsets(&metadata, partitions, Bound::Start).await?,
            ends: source.offsets(&metadata, partitions, Bound::End).await?,
            stable_ends: source.offsets(&metadata, partitions, Bound::Stable).await?,
            metadata,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_must_be_in_both_samples() {
        let offsets = [GroupOffset {
            group: "billing".to_owned(),
            topic: "orders".to_owned(),
            partition: 0,
            offset: 7,
            metadata: String::new(),
        }];
        assert!(refuse_commits(&offsets, &offsets).is_ok());
        assert!(refuse_commits(&offsets, &[]).is_err());
        assert!(refuse_commits(&[], &offsets).is_err());
    }
}
