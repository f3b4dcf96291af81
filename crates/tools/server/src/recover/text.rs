//! The report of a recovery, for people.

use flotilla_cli::Table;
use flotilla_raft::recovery::{GroupReport, Loss, Report, Status};
use flotilla_types::Timestamp;

/// What the node has, and what may be lost.
pub(super) fn findings(report: &Report) -> String {
    if report.status == Status::AlreadyRecovered {
        return format!("node {} was already recovered", report.node);
    }
    let mut parts = vec![format!(
        "node {}; survivors: {}; lost nodes: {}\nmetadata may lose: {}",
        report.node,
        listed(&report.survivors),
        listed(&report.lost_nodes),
        loss(
            &report.metadata,
            "the last changes of topics, keys and rules"
        )
    )];
    if !report.partitions.is_empty() {
        parts.push(partitions(report));
    }
    if !report.coordinators.is_empty() {
        parts.push(coordinators(report));
    }
    let mut notes = vec![
        "UNCONFIRMED counts the log entries on this node that may never have been committed. They are kept.".to_owned(),
    ];
    if report.survivors.len() > 1 {
        notes.push(
            "These are the replicas of this node. Each partition continues with the longest log of all survivors."
                .to_owned(),
        );
    }
    notes.extend(report.moved_offsets.iter().map(|moved| {
        format!(
            "group {} is ahead of the surviving records of {}/{}: its offset moves back from {} to {}",
            moved.group, moved.topic, moved.partition, moved.from, moved.to
        )
    }));
    if !report.unknown_groups.is_empty() {
        notes.push(format!(
            "the metadata does not know raft groups {}: their data is deleted",
            listed(&report.unknown_groups)
        ));
    }
    notes.extend(report.warnings.iter().map(|one| format!("warning: {one}")));
    parts.push(notes.join("\n"));
    parts.join("\n\n")
}

pub(super) fn next_step(report: &Report) -> String {
    match report.status {
        Status::Examined => format!(
            "dry run: nothing was changed. If nodes {} can still be started with their data, do that instead",
            listed(&report.lost_nodes)
        ),
        Status::Prepared => format!(
            "prepared: run the same command on all of nodes {}, then start them, and run `flotilla doctor`",
            listed(&report.survivors)
        ),
        Status::Recovered => "recovered: start the node, and run `flotilla doctor`".to_owned(),
        Status::AlreadyRecovered => "nothing was changed".to_owned(),
    }
}

fn partitions(report: &Report) -> String {
    let mut table = Table::new([
        "TOPIC",
        "PARTITION",
        "SURVIVORS",
        "START",
        "END",
        "UNCONFIRMED",
        "LAST APPEND",
        "MAY LOSE",
    ]);
    for partition in &report.partitions {
        let (group, records) = (&partition.group, partition.records);
        let appended_at = records.and_then(|records| records.appended_at);
        let tail = match (records, partition.restored()) {
            (_, Some(restored)) => format!(
                "records from offset {} on; the archive has those from {}",
                restored.end, restored.start
            ),
            (Some(records), _) if group.replicas.len() == 1 => {
                format!("records from offset {} on", records.end)
            }
            _ => "the last records".to_owned(),
        };
        table.row([
            partition.topic.to_string(),
            partition.index.to_string(),
            listed(&group.replicas),
            listed(records.map(|records| records.start)),
            listed(records.map(|records| records.end)),
            group.unconfirmed_entries.to_string(),
            listed(appended_at.and_then(Timestamp::to_rfc_3339)),
            loss(group, &tail),
        ]);
    }
    table.to_string()
}

fn coordinators(report: &Report) -> String {
    let mut table = Table::new([
        "COORDINATOR",
        "SURVIVORS",
        "GROUPS",
        "JOBS",
        "UNCONFIRMED",
        "MAY LOSE",
    ]);
    for (number, coordinator) in report.coordinators.iter().enumerate() {
        table.row([
            number.to_string(),
            listed(&coordinator.group.replicas),
            coordinator.consumer_groups.len().to_string(),
            coordinator.job_count.to_string(),
            coordinator.group.unconfirmed_entries.to_string(),
            loss(&coordinator.group, "the last offset commits"),
        ]);
    }
    table.to_string()
}

fn loss(group: &GroupReport, tail: &str) -> String {
    let loss = match group.loss {
        Loss::Nothing => "nothing",
        Loss::Tail => tail,
        Loss::Everything => "everything: it begins again empty",
    };
    match group.is_unusable {
        true => {
            format!("{loss} (the replica on this node is damaged or incomplete, and is deleted)")
        }
        false => loss.to_owned(),
    }
}

/// A dash stands for none.
fn listed(items: impl IntoIterator<Item = impl ToString>) -> String {
    let items: Vec<_> = items.into_iter().map(|item| item.to_string()).collect();
    match items.is_empty() {
        true => "-".to_owned(),
        false => items.join(","),
    }
}
