//! Access to one group while a call is processed.

use std::time::Duration;

use flotilla_protocol::ApiError;
use flotilla_protocol::group_names::stored_id;
use flotilla_protocol::internal::v1 as internal;
use flotilla_raft::Coordinator;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::groups::kafka::{KafkaCommand, KafkaRejection};
use flotilla_state::groups::{CoordinatorCommand, CoordinatorOutcome, Group};
use flotilla_state::metadata::FormatLevel;
use flotilla_types::{GroupId, MemberId};
use tokio::time::Instant;

use crate::api::groups::membership::{
    leave, propose, refuse_share_group, require_member, wait_for_change,
};
use crate::api::sessions::Sessions;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::limits::GROUP_NAME_BYTES_MAX;

/// From this format level on, groups store their full names and the leader epochs of their offsets.
pub(super) const DETAILS_LEVEL: FormatLevel = FormatLevel::new(2);

/// Maximum time for which one call waits for other members. It is below the timeout of the call.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// A group whose coordinator this node leads.
pub(super) struct LedGroup<'a> {
    pub(super) node: &'a Node,
    pub(super) sessions: &'a Sessions,
    pub(super) coordinator: &'a Coordinator,
    pub(super) id: GroupId,
    pub(super) origin: &'a Origin,
}

pub(super) enum KafkaCallError {
    /// Becomes a part of the response.
    Refused(KafkaRejection),
    /// Also a part of the response, because Kafka's clients distinguish it from a denial for the group.
    TopicDenied,
    InvalidPattern,
    Error(ApiError),
}

impl From<KafkaRejection> for KafkaCallError {
    fn from(refusal: KafkaRejection) -> Self {
        Self::Refused(refusal)
    }
}

impl From<ApiError> for KafkaCallError {
    fn from(error: ApiError) -> Self {
        Self::Error(error)
    }
}

impl LedGroup<'_> {
    pub(super) async fn leave(
        &self,
        request: internal::KafkaLeaveRequest,
    ) -> Result<internal::KafkaOutcome, KafkaCallError> {
        let claim = request.claim.unwrap_or_default();
        let instance = claim.instance_id.as_deref();
        let member = self.look(|group| {
            // An administrator removes a static member by its instance id.
            let named = MemberId::parse(&claim.member_id).ok();
            let member = named.or_else(|| group.member_with_instance(instance?).cloned());
            let member = member.ok_or(KafkaRejection::UnknownMember)?;
            group.kafka_member(&member, instance).map(|_| member)
        })?;
        if request.comes_back {
            self.propose(KafkaCommand::Suspend { member }).await?;
        } else {
            leave(
                self.node,
                self.sessions,
                self.coordinator,
                &self.id,
                &member,
            )
            .await?;
        }
        Ok(internal::KafkaOutcome::default())
    }

    pub(super) async fn propose(&self, command: KafkaCommand) -> Result<(), KafkaCallError> {
        self.node
            .require_support("groups of Kafka's clients")
            .await?;
        let joins = matches!(
            command,
            KafkaCommand::JoinClassic { .. } | KafkaCommand::JoinConsumer { .. }
        );
        if joins && let Err(error) = refuse_share_group(self.node, self.coordinator, &self.id) {
            tracing::warn!(%error, "refused a Kafka consumer");
            return Err(KafkaRejection::InconsistentProtocol.into());
        }
        let command = CoordinatorCommand::Kafka {
            group: self.id.clone(),
            command,
            now: self.node.now(),
        };
        match propose(self.coordinator, &command).await? {
            CoordinatorOutcome::Kafka(applied) => Ok(applied?),
            outcome => unreachable!(
                "invariant: the outcome is of the kind of its command, not {outcome:?}"
            ),
        }
    }

    /// Stores the name of a group with a shortened id, so that lists can show it.
    pub(super) async fn keep_name(&self, name: Option<&str>) -> Result<(), KafkaCallError> {
        let is_kept = |name: &&str| {
            name.len() <= GROUP_NAME_BYTES_MAX
                && self.node.state().format_level() >= DETAILS_LEVEL
                && self.look(|group| Ok(group.full_name().is_none())) == Ok(true)
                && stored_id(name) == self.id.as_str()
        };
        match name.filter(is_kept).map(str::to_owned) {
            Some(name) => self.propose(KafkaCommand::KeepName { name }).await,
            None => Ok(()),
        }
    }

    pub(super) fn require_consume(&self, topic: &str) -> Result<(), KafkaCallError> {
        let (caller, topic) = (self.origin.caller(), Resource::Topic(topic));
        let may = self.node.may(caller, AccessAction::Consume, topic);
        may.then_some(()).ok_or(KafkaCallError::TopicDenied)
    }

    /// Reads the group on behalf of a member.
    pub(super) fn look<T>(
        &self,
        at: impl FnOnce(&Group) -> Result<T, KafkaRejection>,
    ) -> Result<T, KafkaRejection> {
        self.coordinator
            .look(|state| at(state.group(&self.id).ok_or(KafkaRejection::UnknownMember)?))
    }

    /// Keeps the session of a member alive, and returns its timeout. `None` if it is not a member.
    pub(super) fn note_heartbeat(&self, member: &MemberId) -> Option<Duration> {
        let (session, timeout) = require_member(self.coordinator, &self.id, member).ok()?;
        self.sessions.note_heartbeat(self.coordinator, session);
        Some(timeout)
    }

    /// Waits until `read` returns something. A waiting member sends no heartbeats, so this returns `None` well before its
    /// session ends, and the repeated call counts as a heartbeat.
    pub(super) async fn wait<T>(
        &self,
        member: &MemberId,
        read: impl Fn(&Group) -> Result<Option<T>, KafkaRejection>,
    ) -> Result<Option<T>, KafkaCallError> {
        let session_timeout = self.note_heartbeat(member).unwrap_or_default();
        let deadline = Instant::now() + WAIT_MAX.min(session_timeout / 3);
        let mut changes = self.coordinator.watch();
        loop {
            changes.mark_unchanged();
            let response = self.look(&read)?;
            if response.is_some() || Instant::now() >= deadline {
                self.note_heartbeat(member);
                return Ok(response);
            }
            wait_for_change(self.node, self.coordinator, &mut changes, deadline).await?;
        }
    }
}
