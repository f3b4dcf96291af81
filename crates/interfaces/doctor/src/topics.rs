//! Problems of partitions and of the consumer groups that read them.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_client::PartitionDescription;
use flotilla_client::admin::{ClusterSurvey, GroupLag, ReplicaState};

use crate::command::about;
use crate::duration::roughly;
use crate::findings::{Findings, Severity};
use crate::{nodes, recoveries};

/// A group without members is reported after this time, and one with members after `LAG_MAX`.
const STOPPED_AFTER: Duration = Duration::from_secs(60);
pub(crate) const LAG_MAX: Duration = Duration::from_secs(300);
const NAMES_MAX: usize = 5;

pub(crate) fn examine(findings: &mut Findings, survey: &ClusterSurvey) {
    let cluster = &survey.cluster;
    if let Some(partitions) = described(cluster.leaderless()) {
        let finding = findings.add(
            Severity::Critical,
            "leaderless",
            format!("without a leader, and not writable: {partitions}"),
        );
        if cluster
            .leaderless()
            .any(|partition| lacks_replicas(survey, partition))
        {
            finding.remedy(
                "find the nodes that have their replicas, and start them",
                "flotilla cluster status",
            );
            finding.remedy(recoveries::ADVICE, recoveries::COMMAND);
        } else {
            finding.remedy(nodes::ELECTION_ADVICE, "flotilla cluster status");
        }
    }
    if let Some(partitions) = described(survey.replication.under_replicated(cluster)) {
        let finding = findings.add(
            Severity::Warning,
            "under-replicated",
            format!("a replica is down or lags behind in {partitions}"),
        );
        finding.remedy(
            "start the nodes that are down, and watch their replicas catch up",
            "flotilla cluster status",
        );
    }
    let lags = survey.lags.iter().flatten();
    let mut lags: Vec<_> = lags.filter(|lag| lag.service().is_none()).collect();
    // An abridged list must show a group that has just stopped, rather than abandoned ones.
    lags.sort_by_key(|lag| (lag.members == 0).then_some(Reverse(lag.committed_at)));
    for lag in lags {
        findings.about("group", &lag.group, |findings| examine_group(findings, lag));
    }
}

fn examine_group(findings: &mut Findings, lag: &GroupLag) {
    let GroupLag {
        group,
        topic,
        members,
        records: Some(records),
        time: Some(time),
        ..
    } = lag
    else {
        return;
    };
    let behind = format!(
        "{records} records behind in topic {topic}; the oldest has waited for {}",
        roughly(*time)
    );
    if *members == 0 && *time >= STOPPED_AFTER {
        findings
            .add(
                Severity::Warning,
                "group-stopped",
                format!("consumer group {group} has no members, and is {behind}"),
            )
            .remedy("start its consumers", "")
            .remedy(
                "or, if it is no longer used, delete it",
                about("group delete", group, ""),
            );
    } else if *time >= LAG_MAX {
        findings
            .add(
                Severity::Warning,
                "group-lagging",
                format!("consumer group {group} is {behind}"),
            )
            .remedy(
                "find the partitions that lag, and restart or add their consumers",
                about("group describe", group, ""),
            );
    }
}

/// The number of the partitions, and the first of their topics. `None` if there are none.
fn described<'a>(partitions: impl Iterator<Item = &'a PartitionDescription>) -> Option<String> {
    let names: Vec<_> = partitions
        .map(|partition| partition.topic.as_str())
        .collect();
    let mut topics: Vec<_> = names
        .iter()
        .copied()
        .collect::<BTreeSet<_>>()
        .into_iter()
        .collect();
    topics.sort_by_key(|topic| topic.starts_with("_flotilla."));
    let more = if topics.len() > NAMES_MAX {
        format!(" and {} more topics", topics.len() - NAMES_MAX)
    } else {
        String::new()
    };
    topics.truncate(NAMES_MAX);
    let noun = if names.len() == 1 {
        "partition"
    } else {
        "partitions"
    };
    (!names.is_empty()).then(|| format!("{} {noun} of {}{more}", names.len(), topics.join(", ")))
}

/// Whether half of the replicas are on nodes that do not answer, or are damaged.
fn lacks_replicas(survey: &ClusterSurvey, partition: &PartitionDescription) -> bool {
    let missing = partition.replicas.iter().filter(|replica| {
        let known = survey
            .replication
            .replica(partition.raft_group, replica.node);
        let is_damaged = known.is_some_and(|known| known.state == ReplicaState::NotServing);
        is_damaged || !survey.cluster.is_alive(replica.node)
    });
    2 * missing.count() >= partition.replicas.len()
}
