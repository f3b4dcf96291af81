//! Turns the state of the archive and of a restore into metrics and conditions.

use std::time::Duration;

use flotilla_protocol::v1::{ArchiveState, DescribeArchiveRequest};
use metrics::{describe_counter, describe_gauge, gauge};
use tokio::time::sleep;

use crate::api::Api;
use crate::core::archive::RETIRED_CONDITION;
use crate::core::call::LocalCall;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::standing;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const AGE: &str = "flotilla_archive_point_age_seconds";
const WAITING: &str = "flotilla_archive_waiting_bytes";
const ARCHIVED: &str = "flotilla_archive_bytes";

pub(super) async fn run(api: &Api) {
    describe_gauge!(
        AGE,
        "Age of the last recovery point, or the time since the start of the node if it knows none"
    );
    describe_gauge!(
        WAITING,
        "Estimated size of the records that the archive lacks"
    );
    describe_gauge!(
        ARCHIVED,
        "Size of the records in the archive, before compression"
    );
    describe_counter!(
        "flotilla_archive_requests_total",
        "Requests of this node to the archive"
    );
    describe_counter!(
        "flotilla_archive_errors_total",
        "Failed requests of this node to the archive"
    );
    let node = &api.node;
    let mut point_at_ms = node.now().as_millis();
    loop {
        let is_leader = node.metadata.leadership().leader == Some(node.id);
        let restoring = is_leader && node.state().unfinished_restore().is_some();
        set_condition(
            node,
            "restore-unfinished",
            restoring.then(|| "a restore is running, or was interrupted".to_owned()),
        );
        let retired = standing::retirement(&node.state());
        if let Some(archive) = node.archive.as_ref().filter(|_| retired.is_some()) {
            archive.successor.note_retirement();
        }
        set_condition(node, RETIRED_CONDITION, retired.map(str::to_owned));
        set_condition(node, "standby-in-use", misplaced_standby(node));
        if node.config.archive.is_some() {
            point_at_ms = report(api, is_leader).await.unwrap_or(point_at_ms);
            gauge!(AGE).set((node.now().as_millis() - point_at_ms).max(0) as f64 / 1_000.0);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// The problem if the setting has no effect, although the cluster was never promoted.
fn misplaced_standby(node: &Node) -> Option<String> {
    let is_wanted = node
        .config
        .archive
        .as_ref()
        .is_some_and(|archive| archive.is_standby);
    let state = node.state();
    if !is_wanted || node.is_standby() || state.last_recovery() > 0 {
        return None;
    }
    let reason = state
        .why_not_new()
        .unwrap_or_else(|| "it has written to an archive".to_owned());
    Some(format!(
        "archive.standby is on, but the cluster is no standby, because {reason}"
    ))
}

/// Returns the time of the last recovery point.
async fn report(api: &Api, is_leader: bool) -> Option<i64> {
    let status = DescribeArchiveRequest::default()
        .handle(&api.archive, Origin::default())
        .await
        .ok()?;
    gauge!(WAITING).set(status.waiting_bytes as f64);
    gauge!(ARCHIVED).set(status.archived_bytes as f64);
    let problem = status.problems.first().filter(|_| is_leader);
    let behind = match status.state() {
        ArchiveState::Off => Some("nothing is archived, because the leader of the metadata has no archive.url: set it on all nodes".to_owned()),
        ArchiveState::Behind => problem.map(|problem| format!("the archive {} has no recent recovery point: {problem}", status.url)),
        _ => None,
    };
    set_condition(&api.node, "archive-behind", behind);
    set_condition(
        &api.node,
        "archive-incomplete",
        problem
            .filter(|_| status.state() == ArchiveState::Incomplete)
            .cloned(),
    );
    let gone = status
        .standbys
        .iter()
        .filter(|standby| is_leader && standby.is_gone);
    let silence = gone.map(|standby| standby.silent_ms / 1_000).max();
    let message =
        silence.map(|seconds| format!("a standby has not reported to the archive for {seconds} s"));
    set_condition(&api.node, "standby-gone", message);
    // Only the writer has a last point here.
    let damage = api.archive.progress.lock().damage();
    let conditions = api.node.raft.conditions();
    match damage {
        Some(message) => conditions.raise("archive-unreadable", "objects", message),
        None => conditions.clear("archive-unreadable", "objects"),
    }
    status.last_point_at_ms
}

pub(super) fn set_condition(node: &Node, kind: &'static str, message: Option<String>) {
    match message {
        Some(message) => node.raft.conditions().raise(kind, "", message),
        None => node.raft.conditions().clear(kind, ""),
    }
}
