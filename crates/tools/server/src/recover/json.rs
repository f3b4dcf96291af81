//! The report of a recovery, for programs.

use flotilla_raft::recovery::{GroupReport, Loss, Report, Status};
use flotilla_types::{NodeId, Timestamp};
use serde_json::{Value, json};

pub(super) fn report(report: &Report) -> String {
    let partitions = report.partitions.iter().map(|partition| {
        let records = partition.records;
        let appended_at = records.and_then(|records| records.appended_at);
        let fields = json!({
            "topic": partition.topic.as_str(),
            "partition": partition.index.get(),
            "log_start": records.map(|records| records.start.get()),
            "committed_end": records.map(|records| records.committed_end.get()),
            "end_offset": records.map(|records| records.end.get()),
            "last_append": appended_at.and_then(Timestamp::to_rfc_3339),
            "archived_end": partition.archived.as_ref().map(|offsets| offsets.end.get()),
            "is_restored": partition.restored().is_some(),
        });
        with_group(fields, &partition.group)
    });
    let coordinators = report.coordinators.iter().map(|coordinator| {
        let groups = coordinator.consumer_groups.iter().map(|id| id.as_str());
        let fields = json!({ "groups": groups.collect::<Vec<_>>(), "jobs": coordinator.job_count });
        with_group(fields, &coordinator.group)
    });
    let moved = report.moved_offsets.iter().map(|moved| {
        json!({
            "group": moved.group.as_str(),
            "topic": moved.topic.as_str(),
            "partition": moved.partition.get(),
            "from": moved.from.get(),
            "to": moved.to.get(),
        })
    });
    let report = json!({
        "result": match report.status {
            Status::Examined => "dry_run",
            Status::Prepared => "prepared",
            Status::Recovered => "recovered",
            Status::AlreadyRecovered => "already_recovered",
        },
        "node": report.node.get(),
        "survivors": ids(&report.survivors),
        "lost_nodes": ids(&report.lost_nodes),
        "metadata": with_group(json!({}), &report.metadata),
        "partitions": partitions.collect::<Vec<_>>(),
        "coordinators": coordinators.collect::<Vec<_>>(),
        "moved_offsets": moved.collect::<Vec<_>>(),
        "unknown_raft_groups": report.unknown_groups.iter().map(|id| id.get()).collect::<Vec<_>>(),
        "warnings": report.warnings,
    });
    report.to_string()
}

pub(super) fn error(code: &str, message: &str) -> String {
    json!({ "error": { "code": code, "message": message } }).to_string()
}

fn with_group(mut fields: Value, group: &GroupReport) -> Value {
    fields["raft_group"] = group.raft_group.get().into();
    fields["surviving_replicas"] = ids(&group.replicas).into();
    fields["has_majority"] = group.has_majority.into();
    fields["unconfirmed_entries"] = group.unconfirmed_entries.into();
    fields["is_unusable"] = group.is_unusable.into();
    fields["may_lose"] = match group.loss {
        Loss::Nothing => "nothing",
        Loss::Tail => "tail",
        Loss::Everything => "everything",
    }
    .into();
    fields
}

fn ids(nodes: &[NodeId]) -> Vec<u64> {
    nodes.iter().map(|node| node.get()).collect()
}
