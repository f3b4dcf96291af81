//! Measures the state of the Raft groups that this node leads. It asks no other node.

use bytes::Bytes;
use flotilla_archive::limits::POINT_BYTES_MAX;
use flotilla_protocol::internal::v1::ScheduleAnswer;
use flotilla_protocol::limits::SCHEDULED_PER_PARTITION_MAX;
use flotilla_protocol::{InternalUse, SCHEDULED_TOPIC, v1};
use flotilla_raft::Coordinator;
use flotilla_state::limits::{
    ACCESS_RULES_MAX, CLUSTER_SCHEMA_BYTES_MAX, COORDINATOR_GROUPS_MAX, COORDINATOR_INSTANCES_MAX,
    COORDINATOR_JOBS_MAX, COORDINATOR_SERVICES_MAX, COORDINATOR_SINGLE_COMMITS_MAX,
    COORDINATOR_TRANSACTIONAL_IDS_MAX, GROUPS_WITH_SETTINGS_MAX, KEYS_MAX,
    PRINCIPAL_SCHEMA_BYTES_MAX, QUOTAS_MAX, RECOVERIES_MAX, SINGLE_COMMIT_EXPIRY_MS_MIN,
    SUBJECT_VERSIONS_MAX, TOPIC_SCHEMA_BYTES_MAX, WORK_MAX,
};
use flotilla_state::metadata::{MetadataState, Topic};
use flotilla_types::limits::RECORD_BYTES_MAX;
use flotilla_types::{JobName, Timestamp};

use super::limit;
use super::usage::Usages;
use crate::api::Api;
use crate::api::scheduled::scheduled_load;
use crate::core::coordinators::coordinators_here;

pub(super) fn measure(api: &Api) -> Usages {
    let node = &api.node;
    let mut usages = Usages::default();
    if node.metadata.leadership().leader == Some(node.id) {
        let state = node.state();
        measure_cluster(&mut usages, &state);
        measure_schemas(&mut usages, &state);
        let last_point = api.archive.progress.lock().last.clone();
        if let Some(point) = last_point {
            usages.note(
                &limit::RECOVERY_POINT_BYTES,
                "the last recovery point",
                point.encoded_bytes(),
                POINT_BYTES_MAX,
            );
        }
    }
    for coordinator in coordinators_here(node)
        .into_iter()
        .filter(Coordinator::is_leader)
    {
        measure_coordinator(&mut usages, &coordinator, node.now());
        for (job, report) in api.sessions.reports(&coordinator) {
            measure_job(&mut usages, &job, report);
        }
    }
    usages
}

fn measure_cluster(usages: &mut Usages, state: &MetadataState) {
    for (limit, used, max) in [
        (
            limit::ACCESS_RULES,
            state.access_rules().len(),
            ACCESS_RULES_MAX,
        ),
        (
            limit::GROUP_SETTINGS,
            state.group_settings().len(),
            GROUPS_WITH_SETTINGS_MAX,
        ),
        (limit::KEYS, state.access_keys().len(), KEYS_MAX),
        (limit::QUOTAS, state.quotas().iter().count(), QUOTAS_MAX),
        (
            limit::RECOVERIES,
            state.last_recovery() as usize,
            RECOVERIES_MAX as usize,
        ),
        (
            limit::SCHEMA_BYTES,
            state.schema_bytes(),
            CLUSTER_SCHEMA_BYTES_MAX,
        ),
        (
            limit::SUBSCRIPTIONS_AND_CONNECTORS,
            state.work().iter().len(),
            WORK_MAX,
        ),
    ] {
        usages.note(&limit, "the cluster", used, max);
    }
    let max = state.node_replicas_max() as usize;
    for (node, replicas) in state.replica_counts() {
        usages.note(
            &limit::REPLICAS,
            format_args!("node {node}"),
            replicas as usize,
            max,
        );
    }
}

fn measure_schemas(usages: &mut Usages, state: &MetadataState) {
    let versions_max = Topic::schema_versions_max(state.format_level());
    for topic in state.topics().filter(|topic| !topic.schemas.is_empty()) {
        let holder = format_args!("topic {}", topic.name);
        usages.note(
            &limit::TOPIC_SCHEMA_VERSIONS,
            holder,
            topic.schemas.len(),
            versions_max,
        );
        usages.note(
            &limit::TOPIC_SCHEMA_BYTES,
            holder,
            topic.schema_bytes(),
            TOPIC_SCHEMA_BYTES_MAX,
        );
    }
    for subject in state.subjects().subjects() {
        let holder = format_args!("subject {}", subject.name);
        usages.note(
            &limit::SUBJECT_VERSIONS,
            holder,
            subject.versions.len(),
            SUBJECT_VERSIONS_MAX,
        );
    }
    for (principal, bytes) in state.subjects().bytes_by_payer() {
        usages.note(
            &limit::PRINCIPAL_SCHEMA_BYTES,
            principal,
            bytes,
            PRINCIPAL_SCHEMA_BYTES_MAX,
        );
    }
}

fn measure_coordinator(usages: &mut Usages, coordinator: &Coordinator, now: Timestamp) {
    // The ids of older single commits make room for new ones.
    let recent = now.minus_millis(SINGLE_COMMIT_EXPIRY_MS_MIN);
    let counts = coordinator.look(|state| {
        let services = state.services();
        let transactions = state.transactions();
        [
            (
                limit::CONSUMER_GROUPS,
                state.groups().len(),
                COORDINATOR_GROUPS_MAX,
            ),
            (
                limit::TRANSACTIONAL_IDS,
                transactions.producer_count(),
                COORDINATOR_TRANSACTIONAL_IDS_MAX,
            ),
            (
                limit::SINGLE_COMMITS,
                transactions.single_commits_since(recent),
                COORDINATOR_SINGLE_COMMITS_MAX,
            ),
            (
                limit::JOBS,
                state.jobs().owned().len(),
                COORDINATOR_JOBS_MAX,
            ),
            (
                limit::SERVICE_INSTANCES,
                services.instance_count(),
                COORDINATOR_INSTANCES_MAX,
            ),
            (
                limit::SERVICE_TYPES,
                services.services().len(),
                COORDINATOR_SERVICES_MAX,
            ),
        ]
    });
    for (limit, used, max) in counts {
        usages.note(&limit, "a coordinator", used, max);
    }
}

fn measure_job(usages: &mut Usages, job: &JobName, report: Bytes) {
    if let Some(InternalUse::Connector(name)) = InternalUse::of(job.as_str())
        && let Some(state) = v1::ConnectorState::from_bytes(&report)
    {
        usages.note(
            &limit::CONNECTOR_PROGRESS_BYTES,
            format_args!("connector {name}"),
            state.progress_bytes as usize,
            RECORD_BYTES_MAX,
        );
    } else if job.as_str().starts_with(SCHEDULED_TOPIC)
        && let Some(report) = ScheduleAnswer::from_bytes(report)
    {
        usages.note(
            &limit::SCHEDULED_MESSAGES,
            "a partition of the scheduler",
            scheduled_load(&report) as usize,
            SCHEDULED_PER_PARTITION_MAX,
        );
    }
}

#[cfg(test)]
mod tests {
    use flotilla_protocol::schedule_job;
    use flotilla_types::PartitionIndex;

    use super::*;

    #[test]
    fn reports_of_connectors_and_of_the_scheduler_cause_warnings() {
        let mut usages = Usages::default();
        let connector = v1::ConnectorState {
            progress_bytes: 7 << 20,
            ..Default::default()
        };
        let job = JobName::parse("_flotilla.connector.shop").unwrap();
        measure_job(&mut usages, &job, connector.to_bytes());
        let schedule = ScheduleAnswer {
            waiting: [("orders".to_owned(), 600_000)].into(),
            ..Default::default()
        };
        measure_job(
            &mut usages,
            &schedule_job(PartitionIndex::new(3)),
            schedule.to_bytes(),
        );
        assert!(usages.0["connector_progress_bytes"].warning.is_some());
        assert!(usages.0["scheduled_messages"].warning.is_some());
    }
}
