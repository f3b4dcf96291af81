//! What would fail if other nodes or a standby had to take over, and what a promotion has left to do.

use std::collections::BTreeMap;

use flotilla_client::admin::{ArchiveDescription, ArchiveRole, NodeCondition};

use crate::findings::{Findings, Severity};

const CANNOT_TAKE_OVER: &str = "cannot-take-over";
const UNCHECKED: &str = "takeover-unchecked";

pub(crate) fn is_about_takeover(condition: &NodeCondition) -> bool {
    [CANNOT_TAKE_OVER, UNCHECKED].contains(&condition.kind.as_str())
}

/// Makes one finding for each cause, because one missing file can concern many subscriptions on several nodes.
pub(crate) fn examine_nodes(findings: &mut Findings, conditions: &[NodeCondition]) {
    let mut causes: BTreeMap<_, Vec<&NodeCondition>> = BTreeMap::new();
    for condition in conditions
        .iter()
        .filter(|condition| is_about_takeover(condition))
    {
        let cause = (condition.kind.as_str(), condition.message.as_str());
        causes.entry(cause).or_default().push(condition);
    }
    for ((kind, reason), conditions) in causes {
        let nodes = listed(
            conditions
                .iter()
                .map(|condition| format!("node {}", condition.node)),
        );
        let subjects = listed(conditions.iter().map(|condition| condition.subject.clone()));
        if kind == UNCHECKED {
            let problem = match subjects.as_str() {
                "" => format!("{nodes}: {reason}"),
                _ => format!("it is unknown whether {nodes} could take over {subjects}: {reason}"),
            };
            findings.add(Severity::Note, UNCHECKED, problem).remedy(
                "look again in a moment; if the finding stays, check the cause there",
                "flotilla doctor",
            );
        } else if subjects.starts_with("address ") {
            findings
                .add(
                    Severity::Warning,
                    "certificate-lacks-host",
                    format!("{nodes}: {reason}"),
                )
                .remedy(
                    "add the host to the certificate, or advertise one that it has",
                    "sudo systemctl reload flotilla",
                );
        } else {
            findings
                .add(Severity::Warning, CANNOT_TAKE_OVER, format!("{nodes} cannot run {subjects}: {reason}"))
                .remedy(
                    "give all nodes the same secrets, secrets.key_file and outbound.allowed_networks: see \"Takeover\" in the runbooks",
                    "",
                );
        }
    }
}

pub(crate) fn examine_archive(findings: &mut Findings, archive: &ArchiveDescription) {
    let (code, command) = match archive.role {
        Some(ArchiveRole::Standby) => ("standby-differs", "flotilla standby status"),
        Some(_) | None => ("standby-unknown", "flotilla archive status"),
    };
    for warning in &archive.warnings {
        findings
            .add(Severity::Warning, code, warning.clone())
            .remedy("see \"Takeover\" in the runbooks", command);
    }
    if archive
        .standbys
        .iter()
        .any(|standby| !standby.is_gone && !standby.is_ready)
    {
        let problem = "a standby reports that it could not take over everything".to_owned();
        findings
            .add(Severity::Warning, "standby-not-ready", problem)
            .remedy(
                "its status names the cause: run this on the standby",
                "flotilla standby status",
            );
    }
    if !archive.unloaded_topics.is_empty() {
        let bytes: u64 = archive
            .unloaded_topics
            .iter()
            .map(|unloaded| unloaded.bytes)
            .sum();
        let problem = format!(
            "these topics are not tiered, but their earlier records are only in the archive ({} MiB): {}",
            bytes.div_ceil(1 << 20),
            listed(
                archive
                    .unloaded_topics
                    .iter()
                    .map(|unloaded| unloaded.topic.clone())
            )
        );
        findings.add(Severity::Warning, "only-in-archive", problem).remedy(
            "bring them back to the disks, so that a damaged object or an unreachable bucket loses nothing",
            "flotilla archive load --all",
        );
    }
}

/// The first distinct names, in their order.
fn listed(names: impl Iterator<Item = String>) -> String {
    let mut distinct = Vec::new();
    for name in names {
        if !distinct.contains(&name) {
            distinct.push(name);
        }
    }
    crate::recoveries::listed(distinct.into_iter()).unwrap_or_default()
}
