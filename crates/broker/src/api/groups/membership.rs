//! Joining, heartbeats and leaving, processed by the leader of the coordinator.

use std::time::Duration;

use flotilla_protocol::limits::{SUBSCRIPTION_PATTERN_BYTES_MAX, SUBSCRIPTION_TOPICS_MAX};
use flotilla_protocol::{ApiError, OffsetSpec, v1};
use flotilla_raft::Coordinator;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::groups::{
    CoordinatorCommand, CoordinatorOutcome, CoordinatorState, Member, Subscription,
};
use flotilla_types::limits::SESSION_TIMEOUT_MS_MAX;
use flotilla_types::{GroupId, MemberId, TopicName};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::messages::{assignment_message, knows_topics_of, read_held};
use super::pattern_rights::note_caller;
use super::rebalance::rebalance;
use super::service::GroupService;
use crate::api::sessions::{Session, Sessions, read_client_name, read_session_timeout};
use crate::api::stored_work::queues_of;
use crate::core::call::{
    Access, Audit, Call, CoordinatorCall, RESPONSE_TIMEOUT, ToCoordinator, not_leader,
    remaining_wait_ms,
};
use crate::core::compute::compute;
use crate::core::errors;
use crate::core::name_pattern::matcher;
use crate::core::node::Node;
use crate::core::origin::Origin;

impl Call for v1::JoinGroupRequest {
    type Service = GroupService;
    type Route = ToCoordinator;

    const COUNTS_AS_REQUEST: bool = false;

    /// A pattern matches only the topics that the caller may consume.
    fn access(&self) -> Access<'_> {
        let topics = self.subscription.iter().flat_map(|named| &named.topics);
        let mut resources = vec![Resource::Group(&self.group_id)];
        resources.extend(topics.map(|topic| Resource::Topic(topic)));
        let rules = resources
            .into_iter()
            .map(|resource| (AccessAction::Consume, resource));
        Access::NeedsAll(rules.collect())
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl CoordinatorCall for v1::JoinGroupRequest {
    type Subject = GroupId;
    const MAY_REPEAT: bool = true;

    fn subject(&self) -> &str {
        &self.group_id
    }

    async fn handle(
        self,
        service: &GroupService,
        coordinator: &Coordinator,
        group: GroupId,
        origin: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        let member = MemberId::parse(&self.member_id)?;
        let session_timeout_ms = read_session_timeout(self.session_timeout_ms)?;
        let subscription =
            check_subscription(self.subscription.unwrap_or_default(), origin).await?;
        let start = self.start.map(read_start).transpose()?;
        refuse_share_group(node, coordinator, &group)?;
        let command = CoordinatorCommand::Join {
            group: group.clone(),
            member: member.clone(),
            client_name: read_client_name(self.client_name)?,
            session_timeout_ms,
            subscription,
            now: node.now(),
        };
        propose(coordinator, &command).await.map(drop)?;
        let (session, _) = require_member(coordinator, &group, &member)?;
        service.sessions.note_heartbeat(coordinator, session);
        note_caller(&service.sessions, coordinator, &group, &member, origin);
        tracing::info!(%group, %member, "member joined a consumer group");
        let newcomer = start.map(|start| (&member, start));
        rebalance(node, &service.sessions, coordinator, &group, newcomer).await;
        Ok(v1::JoinGroupResponse {
            session_timeout_ms,
            assignment: Some(assignment_of(node, coordinator, &group, &member)?),
        })
    }
}

impl Call for v1::HeartbeatRequest {
    type Service = GroupService;
    type Route = ToCoordinator;

    const COUNTS_AS_REQUEST: bool = false;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Consume, Resource::Group(&self.group_id))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl CoordinatorCall for v1::HeartbeatRequest {
    type Subject = GroupId;
    const MAY_REPEAT: bool = true;
    const ONLY_READS: bool = true;

    fn subject(&self) -> &str {
        &self.group_id
    }

    fn timeout(&self) -> Duration {
        Duration::from_millis(u64::from(self.max_wait_ms.min(SESSION_TIMEOUT_MS_MAX)))
            + RESPONSE_TIMEOUT
    }

    fn note_waited(&mut self, waited: Duration) {
        self.max_wait_ms = remaining_wait_ms(self.max_wait_ms, waited);
    }

    async fn handle(
        self,
        service: &GroupService,
        coordinator: &Coordinator,
        group: GroupId,
        origin: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        let member = MemberId::parse(&self.member_id)?;
        let (session, session_timeout) = require_member(coordinator, &group, &member)?;
        service.sessions.note_heartbeat(coordinator, session);
        note_caller(&service.sessions, coordinator, &group, &member, origin);
        if !self.released.is_empty() {
            let command = CoordinatorCommand::Release {
                group: group.clone(),
                member: member.clone(),
                partitions: self.released.iter().map(read_held).collect(),
                now: node.now(),
            };
            propose(coordinator, &command).await.map(drop)?;
        }
        let wait = Duration::from_millis(self.max_wait_ms.into()).min(session_timeout / 3);
        let deadline = Instant::now() + wait;
        let mut changes = coordinator.watch();
        loop {
            changes.mark_unchanged();
            let version = assignment_version(coordinator, &group, &member)?;
            let is_over = Instant::now() >= deadline;
            if version != self.known_version || self.known_version == 0 || is_over {
                let assignment = assignment_of(node, coordinator, &group, &member)?;
                return Ok(v1::HeartbeatResponse {
                    assignment: Some(assignment),
                });
            }
            wait_for_change(node, coordinator, &mut changes, deadline).await?;
        }
    }
}

impl Call for v1::LeaveGroupRequest {
    type Service = GroupService;
    type Route = ToCoordinator;

    const COUNTS_AS_REQUEST: bool = false;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Consume, Resource::Group(&self.group_id))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl CoordinatorCall for v1::LeaveGroupRequest {
    type Subject = GroupId;
    const MAY_REPEAT: bool = true;

    fn subject(&self) -> &str {
        &self.group_id
    }

    async fn handle(
        self,
        service: &GroupService,
        coordinator: &Coordinator,
        group: GroupId,
        _: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        let member = MemberId::parse(&self.member_id)?;
        leave(node, &service.sessions, coordinator, &group, &member).await?;
        Ok(v1::LeaveGroupResponse {})
    }
}

/// Removes a member, and assigns its partitions to the others.
pub(super) async fn leave(
    node: &Node,
    sessions: &Sessions,
    coordinator: &Coordinator,
    group: &GroupId,
    member: &MemberId,
) -> Result<(), ApiError> {
    let command = CoordinatorCommand::Leave {
        group: group.clone(),
        member: member.clone(),
        now: node.now(),
    };
    propose(coordinator, &command).await.map(drop)?;
    tracing::info!(%group, %member, "member left its consumer group");
    rebalance(node, sessions, coordinator, group, None).await;
    Ok(())
}

/// Returns when the coordinator has applied a command, or at the deadline. Fails if this node no longer leads it.
pub(super) async fn wait_for_change(
    node: &Node,
    coordinator: &Coordinator,
    changes: &mut watch::Receiver<u64>,
    deadline: Instant,
) -> Result<(), ApiError> {
    tokio::select! {
        _ = timeout_at(deadline, changes.changed()) => Ok(()),
        () = node.stop.cancelled() => Err(crate::core::node::shutting_down()),
        _ = coordinator.wait_leadership(|now| now.leader != Some(node.id)) => {
            Err(not_leader(node, coordinator.leadership()))
        }
    }
}

/// Where the group starts in partitions without a committed offset.
fn read_start(start: v1::OffsetSpec) -> Result<OffsetSpec, ApiError> {
    match OffsetSpec::parse(Some(start))? {
        OffsetSpec::Offset(_) => Err(errors::invalid(
            "start must be earliest, latest or a timestamp, because an offset is valid for one partition only",
        )),
        start => Ok(start),
    }
}

/// Proposes a command, and reads a rejection as an error.
pub(super) async fn propose(
    coordinator: &Coordinator,
    command: &CoordinatorCommand,
) -> Result<CoordinatorOutcome, ApiError> {
    let outcome = coordinator.propose(command).await;
    match outcome.map_err(|error| errors::from_propose(&error))? {
        CoordinatorOutcome::Rejected(rejection) => Err(errors::from_group_rejection(&rejection)),
        outcome => Ok(outcome),
    }
}

fn member_of<'a>(
    state: &'a CoordinatorState,
    id: &GroupId,
    member: &MemberId,
) -> Result<&'a Member, ApiError> {
    let known = state.group(id).and_then(|group| group.member(member));
    known.ok_or_else(|| errors::unknown_member(id, member))
}

/// The member's session, and how long it may be silent.
pub(super) fn require_member(
    coordinator: &Coordinator,
    id: &GroupId,
    member: &MemberId,
) -> Result<(Session, Duration), ApiError> {
    coordinator.look(|state| {
        if state.group(id).is_none() {
            return Err(errors::unknown_group(id));
        }
        let known = member_of(state, id, member)?;
        let session = Session::Member {
            group: id.clone(),
            member: member.clone(),
            joined: known.joined,
        };
        let session_timeout = Duration::from_millis(known.session_timeout_ms.into());
        Ok((session, session_timeout))
    })
}

fn assignment_version(
    coordinator: &Coordinator,
    id: &GroupId,
    member: &MemberId,
) -> Result<u64, ApiError> {
    coordinator.look(|state| Ok(member_of(state, id, member)?.assignment_version))
}

fn assignment_of(
    node: &Node,
    coordinator: &Coordinator,
    id: &GroupId,
    member: &MemberId,
) -> Result<v1::Assignment, ApiError> {
    let metadata = node.state();
    coordinator.look(|state| {
        let known = member_of(state, id, member)?;
        if !knows_topics_of(&metadata, known) {
            return Err(errors::metadata_lags());
        }
        Ok(assignment_message(&metadata, known))
    })
}

/// A pattern is compiled in the background.
pub(super) async fn check_subscription(
    subscription: v1::Subscription,
    origin: &Origin,
) -> Result<Subscription, ApiError> {
    if subscription.pattern.is_empty() {
        return read_subscription(subscription);
    }
    compute(&origin.share(), move || read_subscription(subscription)).await
}

fn read_subscription(subscription: v1::Subscription) -> Result<Subscription, ApiError> {
    let v1::Subscription { topics, pattern } = subscription;
    match (topics.is_empty(), pattern.is_empty()) {
        (true, true) => Err(errors::invalid(
            "the subscription is empty: set topics or a pattern",
        )),
        (false, false) => Err(errors::invalid(
            "the subscription has both topics and a pattern: set only one of them",
        )),
        (false, true) if topics.len() > SUBSCRIPTION_TOPICS_MAX => Err(errors::invalid(format!(
            "a subscription can name at most {SUBSCRIPTION_TOPICS_MAX} topics, but has {}: use a \
             pattern",
            topics.len()
        ))),
        (false, true) => {
            let names = topics.iter().map(|topic| TopicName::parse(topic));
            Ok(Subscription::topics(names.collect::<Result<_, _>>()?))
        }
        (true, false) if pattern.len() > SUBSCRIPTION_PATTERN_BYTES_MAX => {
            Err(errors::invalid(format!(
                "the pattern must have at most {SUBSCRIPTION_PATTERN_BYTES_MAX} bytes, but has {}",
                pattern.len()
            )))
        }
        (true, false) => match matcher(&pattern) {
            Ok(_) => Ok(Subscription::Pattern(pattern)),
            Err(error) => Err(errors::invalid(format!(
                "the pattern is not a valid regular expression: {error}"
            ))),
        },
    }
}

/// Fails for the first member of a consumer group whose id belongs to a share group. Both kinds would get every message.
pub(super) fn refuse_share_group(
    node: &Node,
    coordinator: &Coordinator,
    id: &GroupId,
) -> Result<(), ApiError> {
    let has_members = coordinator.look(|state| {
        state
            .group(id)
            .is_some_and(|group| !group.members().is_empty())
    });
    if has_members || queues_of(&node.state(), id.as_str()).next().is_none() {
        return Ok(());
    }
    Err(errors::invalid(format!(
        "{id} is a share group: choose another id for the consumer group"
    )))
}

#[cfg(test)]
mod tests {
    use flotilla_types::ErrorCode;

    use super::*;

    fn subscription(topics: &[&str], pattern: &str) -> Result<Subscription, ErrorCode> {
        let subscription = v1::Subscription {
            topics: topics.iter().map(|topic| (*topic).to_owned()).collect(),
            pattern: pattern.to_owned(),
        };
        read_subscription(subscription).map_err(|error| error.code)
    }

    #[test]
    fn subscription_needs_topics_or_valid_pattern() {
        assert!(subscription(&["b", "a"], "").is_ok());
        assert!(subscription(&[], r"orders\..*").is_ok());
        let refused = [
            subscription(&[], ""),
            subscription(&["a"], "b"),
            subscription(&[], "("),
            subscription(&[], &"a".repeat(1_001)),
            subscription(&[], "(((a{100}){100}){100}){100}"),
            subscription(&vec!["a"; 1_001], ""),
        ];
        for refused in refused {
            assert_eq!(refused, Err(ErrorCode::InvalidArgument));
        }
        assert_eq!(
            subscription(&["../a"], ""),
            Err(ErrorCode::InvalidTopicName)
        );
    }
}
