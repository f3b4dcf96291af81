//! Problems of the placement: too few replicas, and zones whose loss stops writes.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_client::admin::{ClusterSurvey, GroupRisk, PlacementRisks};
use flotilla_client::{MoveSubject, NodeDuty, NodeId};

use crate::command::about;
use crate::findings::{Finding, Findings, Severity};

const NAMES_MAX: usize = 5;
/// With fewer zones, one of them holds at least half of the replicas of each group.
const ZONES_MIN: usize = 3;
const REBALANCE: &str = "flotilla cluster rebalance --wait";

pub(crate) fn examine(findings: &mut Findings, survey: &ClusterSurvey) {
    let risks = match &survey.placement {
        Ok(Some(risks)) => risks,
        Ok(None) => {
            let problem =
                "the placement of replicas was not examined: a node runs an earlier release";
            findings
                .add(Severity::Note, "not-examined", problem.to_owned())
                .remedy("upgrade all nodes, then look again", "flotilla doctor");
            return;
        }
        // The examination reports it.
        Err(_) => return,
    };
    let nodes = survey.cluster.nodes.iter();
    let active = nodes.filter(|node| node.duty == NodeDuty::Active);
    let active: Vec<_> = active.map(|node| node.id).collect();
    examine_single(findings, risks);
    examine_missing(findings, risks, active.len());
    examine_zones_of_nodes(findings, risks, &active);
    examine_critical_zones(findings, risks);
}

fn examine_single(findings: &mut Findings, risks: &PlacementRisks) {
    let single: Vec<_> = risks
        .groups
        .iter()
        .filter(|group| group.is_single)
        .collect();
    if single.is_empty() {
        return;
    }
    let problem = format!(
        "with one replica, and lost with its disk: {}",
        described(&single)
    );
    let finding = findings.add(Severity::Critical, "single-replica", problem);
    let waiting = single.iter().filter(|group| !group.is_moving);
    let (by_choice, short): (Vec<&GroupRisk>, Vec<&GroupRisk>) = waiting
        .copied()
        .partition(|group| group.replication_factor == 1);
    let topics: BTreeSet<_> = by_choice
        .iter()
        .filter_map(|group| topic_of(group))
        .collect();
    if !topics.is_empty() {
        let topics = topics.into_iter().collect::<Vec<_>>().join(" ");
        let command = about("cluster set-replication-factor 3", topics, "--wait");
        finding.remedy("give these topics three replicas", command);
    }
    if !short.is_empty() {
        finding.remedy(
            "add the missing replicas, while all nodes are up",
            REBALANCE,
        );
    }
    advise_to_wait(finding, &single);
}

fn examine_missing(findings: &mut Findings, risks: &PlacementRisks, active: usize) {
    let is_short = |group: &&GroupRisk| {
        !group.is_single && group.replicas.len() < group.replication_factor as usize
    };
    let short: Vec<_> = risks.groups.iter().filter(is_short).collect();
    let Some(needed) = short.iter().map(|group| group.replication_factor).max() else {
        return;
    };
    let problem = format!(
        "with fewer replicas than their replication factor: {}",
        described(&short)
    );
    let finding = findings.add(Severity::Warning, "missing-replicas", problem);
    if needed as usize > active {
        let advice = format!("start nodes with --join and add them, until {needed} are active");
        finding.remedy(advice, "flotilla cluster add-node NEW_ID --wait");
    } else if short.iter().any(|group| !group.is_moving) {
        finding.remedy(
            "add the missing replicas, while all nodes are up",
            REBALANCE,
        );
    }
    advise_to_wait(finding, &short);
}

fn examine_zones_of_nodes(findings: &mut Findings, risks: &PlacementRisks, active: &[NodeId]) {
    let zones: BTreeSet<_> = active
        .iter()
        .filter_map(|node| risks.zones.get(node))
        .collect();
    let without: Vec<_> = active
        .iter()
        .filter(|node| !risks.zones.contains_key(node))
        .collect();
    if zones.is_empty() {
        return;
    }
    for node in &without {
        findings.about("node", node, |findings| {
            let problem = format!(
                "node {node} has no zone, but other nodes have: if it is in one of their zones, the loss of that \
                 zone can stop writes"
            );
            findings
                .add(Severity::Warning, "node-without-zone", problem)
                .remedy("set node.zone and restart the node, then spread the replicas", REBALANCE);
        });
    }
    if zones.len() < ZONES_MIN && without.is_empty() && active.len() > 1 {
        let names: Vec<_> = zones.iter().map(|zone| zone.as_str()).collect();
        let (severity, problem) = match names.as_slice() {
            [zone] => (
                Severity::Note,
                format!("all active nodes are in zone {zone}: its loss stops all writes"),
            ),
            _ => (
                Severity::Warning,
                format!(
                    "the active nodes are only in zones {}: each partition needs at least one of them for its majority",
                    names.join(" and ")
                ),
            ),
        };
        findings.add(severity, "too-few-zones", problem).remedy(
            "add nodes until there are three zones",
            "flotilla cluster add-node NEW_ID --wait",
        );
    }
}

fn examine_critical_zones(findings: &mut Findings, risks: &PlacementRisks) {
    let mut by_zone: BTreeMap<&str, Vec<&GroupRisk>> = BTreeMap::new();
    for group in &risks.groups {
        for zone in &group.critical_zones {
            by_zone.entry(zone).or_default().push(group);
        }
    }
    for (zone, groups) in by_zone {
        let problem = format!(
            "the loss of zone {zone} stops writes to {}",
            described(&groups)
        );
        let finding = findings.add(Severity::Warning, "zone-majority", problem);
        let waiting = || groups.iter().filter(|group| !group.is_moving);
        if waiting().any(|group| group.can_spread) {
            finding.remedy(
                "spread the replicas over the zones, while all nodes are up",
                REBALANCE,
            );
        }
        if waiting().any(|group| !group.can_spread) {
            finding.remedy(
                "use an odd replication factor, and have enough nodes in three or more zones",
                "flotilla cluster add-node NEW_ID --wait",
            );
        }
        advise_to_wait(finding, &groups);
    }
}

fn advise_to_wait(finding: &mut Finding, groups: &[&GroupRisk]) {
    if groups.iter().any(|group| group.is_moving) {
        finding.remedy(
            "wait for the replicas that are being copied",
            "flotilla cluster moves",
        );
    }
}

fn topic_of(group: &GroupRisk) -> Option<&str> {
    match &group.subject {
        Some(MoveSubject::Partition(topic, _)) => Some(topic.as_str()),
        Some(MoveSubject::Coordinator(_)) | None => None,
    }
}

/// As in "the metadata, 16 coordinators, 3 partitions of orders". The topics of users are named first.
fn described(groups: &[&GroupRisk]) -> String {
    let counted =
        |count: usize, noun: &str| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
    let partitions = groups
        .iter()
        .filter_map(|group| Some((group.is_internal, topic_of(group)?)));
    let topics: BTreeSet<_> = partitions.clone().collect();
    let is_coordinator =
        |group: &&&GroupRisk| matches!(group.subject, Some(MoveSubject::Coordinator(_)));
    let mut parts = Vec::new();
    if groups.iter().any(|group| group.subject.is_none()) {
        parts.push("the metadata".to_owned());
    }
    match groups.iter().filter(is_coordinator).count() {
        0 => {}
        count => parts.push(counted(count, "coordinator")),
    }
    if !topics.is_empty() {
        let names: Vec<_> = topics
            .iter()
            .take(NAMES_MAX)
            .map(|(_, name)| *name)
            .collect();
        let more = match topics.len() - names.len() {
            0 => String::new(),
            more => format!(" and {}", counted(more, "more topic")),
        };
        let count = counted(partitions.count(), "partition");
        parts.push(format!("{count} of {}{more}", names.join(", ")));
    }
    parts.join(", ")
}
