//! What a recent recovery from a lost majority, or a restore, may have lost, and which positions it has moved back.

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_client::admin::{ClusterSurvey, RecordLoss, Recovery};

use crate::command::about;
use crate::duration::roughly;
use crate::findings::{Findings, Severity};

/// The advice for a majority that does not come back.
pub(crate) const ADVICE: &str = "are the disks of a majority really gone for good? Nodes that are stopped, slow or cut off \
    continue without a loss. Only if the disks are gone, recover the other nodes, as docs/runbooks.md#lost-majority describes";
pub(crate) const COMMAND: &str = "flotilla recover --survivors IDS --dry-run";

/// A recovery is reported for this long.
const REPORTED_FOR: Duration = Duration::from_secs(7 * 86_400);
/// After this time it is only a note.
const WARNING_FOR: Duration = Duration::from_secs(86_400);
const NAMES_MAX: usize = 10;

pub(crate) fn examine(findings: &mut Findings, survey: &ClusterSurvey, recoveries: &[Recovery]) {
    for recovery in recoveries {
        let age_ms =
            (survey.taken_at.as_millis()).saturating_sub(recovery.recovered_at.as_millis());
        let age = Duration::from_millis(age_ms.try_into().unwrap_or(0));
        if age >= REPORTED_FOR || is_handover(recovery) {
            continue;
        }
        let severity = match age < WARNING_FOR {
            true => Severity::Warning,
            false => Severity::Note,
        };
        examine_losses(findings, severity, recovery, age);
        examine_positions(findings, severity, recovery, survey);
    }
}

/// Only a promotion from a final point has no survivors and loses nothing.
fn is_handover(recovery: &Recovery) -> bool {
    let mut partitions = recovery.partitions.iter();
    recovery.survivors.is_empty()
        && !recovery.partitions.is_empty()
        && partitions.all(|one| one.loss == RecordLoss::Nothing)
}

fn examine_losses(findings: &mut Findings, severity: Severity, recovery: &Recovery, age: Duration) {
    let (event, advice) = event_and_advice(recovery, age);
    let mut problem = vec![event];
    let partitions = |loss| {
        let mut all: Vec<_> = recovery
            .partitions
            .iter()
            .filter(|one| one.loss == loss)
            .collect();
        all.sort_by_key(|one| one.topic.as_str().starts_with("_flotilla."));
        all.into_iter()
    };
    let emptied = partitions(RecordLoss::Everything);
    let emptied = listed(emptied.map(|one| format!("{}/{}", one.topic, one.partition)));
    problem.extend(emptied.map(|names| format!("all records are lost in {names}")));
    let cut = partitions(RecordLoss::Tail);
    let cut =
        listed(cut.map(|one| format!("{}/{} from offset {}", one.topic, one.partition, one.end)));
    problem.extend(cut.map(|names| format!("records may be lost in {names}")));
    if recovery.lost_coordinators > 0 {
        problem.push(format!(
            "the consumer groups of {} coordinators have lost their offsets",
            recovery.lost_coordinators
        ));
    }
    findings
        .add(severity, "recovered", problem.join("; "))
        .remedy(advice, "");
}

/// A restore of the whole cluster is a recovery without survivors.
fn event_and_advice(recovery: &Recovery, age: Duration) -> (String, &'static str) {
    let age = roughly(age);
    if recovery.survivors.is_empty() {
        return (
            format!("the cluster was restored from a backup or an archive {age} ago"),
            "publish the records since the recovery point again, repeat later changes of topics, keys and access rules, \
             and resume the subscriptions and connectors that are paused, as docs/backup.md describes",
        );
    }
    let lost_nodes = listed(recovery.lost_nodes.iter().map(ToString::to_string));
    (
        format!(
            "the cluster was recovered from a lost majority {age} ago, without nodes {}",
            lost_nodes.as_deref().unwrap_or("that were lost")
        ),
        "publish lost records again, or copy them from an earlier point of the archive with `flotilla restore`; repeat the last \
         changes of topics, keys and access rules, and add nodes, \
         as docs/runbooks.md#lost-majority describes",
    )
}

fn examine_positions(
    findings: &mut Findings,
    severity: Severity,
    recovery: &Recovery,
    survey: &ClusterSurvey,
) {
    let groups: BTreeSet<_> = recovery
        .moved_offsets
        .iter()
        .map(|one| &one.group)
        .collect();
    for group in groups {
        let moved = recovery
            .moved_offsets
            .iter()
            .filter(|one| one.group == *group);
        let moved = moved.map(|one| {
            format!(
                "{}/{} from {} to {}",
                one.topic, one.partition, one.from, one.to
            )
        });
        let problem = format!(
            "consumer group {group} had read records that are lost, and was moved back in {}",
            listed(moved).unwrap_or_default()
        );
        findings.about("group", group, |findings| {
            findings
                .add(severity, "position-moved-back", problem)
                .remedy(
                    "if its consumers store offsets elsewhere, move those back as well",
                    about("group describe", group, ""),
                );
        });
    }
    let lossy = recovery
        .partitions
        .iter()
        .filter(|one| one.loss != RecordLoss::Nothing);
    let lossy: BTreeSet<_> = lossy.map(|one| &one.topic).collect();
    let subscriptions = survey.subscriptions.iter().flatten();
    let affected = subscriptions
        .filter(|one| one.created_at <= recovery.recovered_at && lossy.contains(&one.topic));
    if let Some(names) = listed(affected.map(|one| one.name.to_string())) {
        let problem = format!(
            "these subscriptions were moved back if they were ahead of the surviving records, and may repeat \
             messages: {names}"
        );
        findings
            .add(severity, "position-moved-back", problem)
            .remedy(
                "the logs of the nodes have the offsets",
                "journalctl --unit flotilla --grep 'moved back'",
            );
    }
}

/// The first of the names. `None` if there are none.
pub(crate) fn listed(mut names: impl Iterator<Item = String>) -> Option<String> {
    let first: Vec<_> = names.by_ref().take(NAMES_MAX).collect();
    match names.count() {
        _ if first.is_empty() => None,
        0 => Some(first.join(", ")),
        more => Some(format!("{} and {more} more", first.join(", "))),
    }
}
