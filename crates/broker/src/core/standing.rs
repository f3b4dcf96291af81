//! Refuses writes while the cluster is a standby, hands over, or is retired, and records while a last point is saved before a
//! deletion or a stop.
//!
//! A write is checked twice: before it begins, and before it is acknowledged. So whatever a node acknowledges was committed before
//! that node learned that the cluster is closed, and is in the final point.

use flotilla_protocol::{ApiError, ErrorReason};
use flotilla_state::metadata::{
    ArchiveInfo, ArchiveStanding, KafkaAdminCommand, MetadataCommand, MetadataState, OWN_TOPICS,
    ReplicaCommand, RestoreCommand,
};
use flotilla_types::{ErrorCode, TopicId};

use crate::core::archive;
use crate::core::node::Node;

const RETIRED: &str = "another cluster has taken over the archive of this one, which is retired and can only be read: \
     connect to that cluster";
const HANDING_OVER: &str = "this cluster hands over to its standby, and can only be read: connect to that cluster, or run \
     `flotilla cluster handover --cancel`";
const OPENING: &str = "the cluster accepts writes as soon as it has written a recovery point: retry the request, or see \
     `flotilla archive status`";

/// What a command changes in the metadata.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Subject {
    /// Topics, subscriptions, connectors and groups.
    Content,
    /// Rules, keys, quotas and replication factors. A standby needs its own, and a retired cluster can still be read.
    Settings,
    /// The nodes and their own topics.
    Cluster,
}

/// Why the cluster acknowledges no writes, until an operator acts.
pub(crate) fn retirement(state: &MetadataState) -> Option<&'static str> {
    match state.standing() {
        ArchiveStanding::Retired => Some(RETIRED),
        ArchiveStanding::Closed => Some(HANDING_OVER),
        _ => None,
    }
}

pub(crate) fn admit_write(state: &MetadataState) -> Result<(), ApiError> {
    if state.standing().accepts_writes() {
        return Ok(());
    }
    Err(refusal(state))
}

/// For a step of a transaction that is open.
pub(crate) fn admit_step(state: &MetadataState) -> Result<(), ApiError> {
    if state.standing().finishes_writes() {
        return Ok(());
    }
    Err(refusal(state))
}

/// For a write that is committed.
pub(crate) fn admit_acknowledgement(state: &MetadataState) -> Result<(), ApiError> {
    if state.standing().finishes_writes() {
        return Ok(());
    }
    let message = "the cluster was closed during the request, so its successor may lack the change: check that there";
    Err(ApiError::new(ErrorCode::ResultUnknown, message))
}

/// For records that are about to be appended.
pub(crate) fn admit_records(
    node: &Node,
    state: &MetadataState,
    topic: TopicId,
) -> Result<(), ApiError> {
    if node.has_unnoticed_successor(state) {
        return Err(retired(RETIRED));
    }
    let message = if state.archive_info().is_closed(topic) {
        "the topic is being deleted: retry the request"
    } else if node
        .archive
        .as_ref()
        .is_some_and(|archive| !archive.last_stop.accepts_records())
    {
        "the cluster is stopping: retry the request"
    } else {
        return Ok(());
    };
    Err(ApiError::new(ErrorCode::Overloaded, message))
}

/// For records that are committed.
pub(crate) fn admit_stored_records(node: &Node, topic: TopicId) -> Result<(), ApiError> {
    let state = node.state();
    admit_acknowledgement(&state)?;
    let message = if state.archive_info().is_closed(topic) {
        "the deletion of the topic began during the request, so a restore may lack the records: check that there"
    } else if node
        .archive
        .as_ref()
        .is_some_and(|archive| !archive.last_stop.acknowledges_records())
    {
        "the cluster began to stop during the request: check whether it has the records when it runs again"
    } else {
        return Ok(());
    };
    Err(ApiError::new(ErrorCode::ResultUnknown, message))
}

fn refusal(state: &MetadataState) -> ApiError {
    if state.standing() == ArchiveStanding::Opening {
        return ApiError::new(ErrorCode::Overloaded, OPENING);
    }
    retired(retirement(state).unwrap_or(HANDING_OVER))
}

fn retired(message: &str) -> ApiError {
    ApiError::new(ErrorCode::ConfigInvalid, message).with_reason(ErrorReason::ClusterRetired)
}

impl Node {
    /// The setting applies only to a cluster that is new and empty, so it can stay after a promotion.
    pub(crate) fn is_standby(&self) -> bool {
        if !self
            .config
            .archive
            .as_ref()
            .is_some_and(|archive| archive.is_standby)
        {
            return false;
        }
        let state = self.state();
        state.archive_info().writers.is_empty() && state.why_not_new().is_none()
    }

    fn has_unnoticed_successor(&self, state: &MetadataState) -> bool {
        let archive = self.archive.as_ref();
        archive.is_some_and(|archive| archive.successor.has_taken_over(state))
    }

    /// Whether clients should look for another cluster.
    pub(crate) fn is_superseded(&self) -> bool {
        let state = self.state();
        self.is_standby() || retirement(&state).is_some() || self.has_unnoticed_successor(&state)
    }

    /// Why a load balancer must not send clients to this cluster. `None` for the primary, and without an archive.
    pub(crate) fn why_not_primary(&self) -> Option<&'static str> {
        let state = self.state();
        match state.standing() {
            _ if self.is_standby() => Some("the cluster is a standby"),
            standing if standing.accepts_writes() && !self.has_unnoticed_successor(&state) => {
                // Another cluster may be the writer.
                let level = state.format_level();
                let is_unproven = self.archive.is_some()
                    && (level < archive::LEVEL
                        || level >= ArchiveInfo::LEVEL && state.archive_info().writers.is_empty());
                is_unproven.then_some("the cluster has never written to its archive")
            }
            ArchiveStanding::Closing | ArchiveStanding::Closed => Some("the cluster hands over"),
            ArchiveStanding::Opening => {
                Some("the cluster has not written its first recovery point")
            }
            _ => Some("the cluster is retired"),
        }
    }

    /// A standby has no topics, and must not advise creating one. The code stays, because programs depend on it.
    pub(crate) fn explain_unknown(&self, error: ApiError) -> ApiError {
        if error.code != ErrorCode::UnknownTopic || !self.is_standby() {
            return error;
        }
        let message = "this cluster is a standby, and has no topics: connect to the primary, or run `flotilla standby promote`";
        ApiError::new(error.code, message).with_reason(ErrorReason::ClusterStandby)
    }

    pub(crate) fn refuse_on_standby(&self) -> Result<(), ApiError> {
        if !self.is_standby() {
            return Ok(());
        }
        let message = "this cluster is a standby, and accepts no writes: connect to the primary, or run `flotilla standby promote`";
        Err(ApiError::new(ErrorCode::ConfigInvalid, message)
            .with_reason(ErrorReason::ClusterStandby))
    }

    /// Returns whether [`admit_acknowledgement`] applies to the command.
    pub(crate) fn admit_command(&self, command: &MetadataCommand) -> Result<bool, ApiError> {
        let state = self.state();
        match subject_of(&state, command) {
            Subject::Cluster => return Ok(false),
            Subject::Settings if state.standing() == ArchiveStanding::Retired => return Ok(false),
            Subject::Settings => {}
            Subject::Content => self.refuse_on_standby()?,
        }
        admit_write(&state).map(|()| true)
    }
}

fn subject_of(state: &MetadataState, command: &MetadataCommand) -> Subject {
    use MetadataCommand as Command;
    match command {
        Command::OnBehalf(request) => subject_of(state, &request.command),
        Command::Restore(RestoreCommand::Finish(_))
            if state.unfinished_restore().is_some() && !state.is_restoring_cluster() =>
        {
            Subject::Content
        }
        Command::Replicas(ReplicaCommand::Change { factors, .. }) if !factors.is_empty() => {
            Subject::Settings
        }
        Command::CreateTopic { name, .. } | Command::AlterTopic { name, .. }
            if OWN_TOPICS.contains(&name.as_str()) =>
        {
            Subject::Cluster
        }
        Command::CreateTopic { .. }
        | Command::AlterTopic { .. }
        | Command::AlterTopicDefaults { .. }
        | Command::AddPartitions { .. }
        | Command::DeleteTopic { .. }
        | Command::RegisterSchema { .. }
        | Command::Subjects(_)
        | Command::Together { .. }
        | Command::Part(_)
        | Command::Work(_)
        | Command::Replicas(
            ReplicaCommand::CreateTopic { .. } | ReplicaCommand::AddPartitions { .. },
        )
        | Command::KafkaAdmin(KafkaAdminCommand::ConfigureGroup { .. }) => Subject::Content,
        Command::ChangeAccess { .. }
        | Command::AddKey { .. }
        | Command::ReplaceKey { .. }
        | Command::RemoveKey { .. }
        | Command::Quotas(_)
        | Command::KafkaAdmin(_) => Subject::Settings,
        Command::RegisterNode { .. }
        | Command::AllocateProducerIds { .. }
        | Command::CreateCoordinators { .. }
        | Command::ChangePlacement { .. }
        | Command::Replicas(_)
        | Command::FinishMove { .. }
        | Command::SetKafkaAddress { .. }
        | Command::RaiseFormatLevel { .. }
        | Command::Restore(_)
        | Command::ArchiveInfo(_) => Subject::Cluster,
    }
}
