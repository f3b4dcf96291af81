//! The members of the share groups whose coordinators this node leads, and the calls about them.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use flotilla_protocol::ApiError;
use flotilla_protocol::internal::v1::{self as internal, Refusal};
use flotilla_raft::Coordinator;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::GroupId;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::service::{ShareGroupService, queue_message};
use crate::api::share_settings::session_timeout;
use crate::api::stored_work::{queues_of, topic_of};
use crate::core::call::{Access, Audit, Call, CoordinatorCall, ToCoordinator};
use crate::core::errors;
use crate::core::origin::Origin;
use crate::limits::{SHARE_GROUP_MEMBERS_MAX, SHARE_MEMBERS_BYTES_MAX};

const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Members(Mutex<Groups>);

#[derive(Default)]
struct Groups {
    /// Each member has the end of its session.
    groups: HashMap<GroupId, BTreeMap<String, (internal::ShareMember, Instant)>>,
    bytes: usize,
    swept_at: Option<Instant>,
}

impl Members {
    /// Returns false if there is no room for the member.
    fn note(
        &self,
        group: GroupId,
        member: internal::ShareMember,
        timeout: Duration,
        now: Instant,
    ) -> bool {
        self.remove(&group, &member.member_id);
        let mut known = self.0.lock();
        known.sweep(now);
        let count = known.groups.get(&group).map_or(0, BTreeMap::len);
        if count >= SHARE_GROUP_MEMBERS_MAX || known.bytes + size(&member) > SHARE_MEMBERS_BYTES_MAX
        {
            return false;
        }
        known.bytes += size(&member);
        let members = known.groups.entry(group).or_default();
        if let Some((replaced, _)) =
            members.insert(member.member_id.clone(), (member, now + timeout))
        {
            known.bytes -= size(&replaced);
        }
        true
    }

    fn remove(&self, group: &GroupId, member: &str) {
        let mut known = self.0.lock();
        let members = known.groups.get_mut(group);
        if let Some((removed, _)) = members.and_then(|members| members.remove(member)) {
            known.bytes -= size(&removed);
        }
    }

    fn of(&self, group: &GroupId, now: Instant) -> Vec<internal::ShareMember> {
        let known = self.0.lock();
        let members = known
            .groups
            .get(group)
            .into_iter()
            .flat_map(BTreeMap::values);
        let alive = members.filter(|(_, ends_at)| *ends_at > now);
        alive.map(|(member, _)| member.clone()).collect()
    }
}

impl Groups {
    fn sweep(&mut self, now: Instant) {
        if self.swept_at.is_some_and(|at| now < at + SWEEP_INTERVAL) {
            return;
        }
        self.swept_at = Some(now);
        self.groups.retain(|_, members| {
            let ended = members.extract_if(.., |_, (_, ends_at)| *ends_at <= now);
            self.bytes -= ended.map(|(_, (member, _))| size(&member)).sum::<usize>();
            !members.is_empty()
        });
    }
}

/// An estimate of its memory.
fn size(member: &internal::ShareMember) -> usize {
    let texts = [
        &member.member_id,
        &member.member_id,
        &member.client_name,
        &member.client_host,
    ];
    let texts = texts.into_iter().chain(&member.topics);
    512 + texts
        .map(|text| size_of::<String>() + text.len())
        .sum::<usize>()
}

impl Call for internal::NoteShareMemberRequest {
    type Service = ShareGroupService;
    type Route = ToCoordinator;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Consume, Resource::Group(&self.group_id))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl CoordinatorCall for internal::NoteShareMemberRequest {
    type Subject = GroupId;
    const MAY_REPEAT: bool = true;

    fn subject(&self) -> &str {
        &self.group_id
    }

    async fn handle(
        self,
        service: &ShareGroupService,
        coordinator: &Coordinator,
        id: GroupId,
        _: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let member = self.member.unwrap_or_default();
        let mut outcome = internal::KafkaOutcome::default();
        if self.leaves {
            service.members.remove(&id, &member.member_id);
            return Ok(outcome);
        }
        let metadata = service.node.state();
        let has_queue = || queues_of(&metadata, id.as_str()).next().is_some();
        let is_consumer_group = coordinator.look(|state| {
            let group = state.group(&id);
            group.is_some_and(|group| {
                !group.members().is_empty() || !(group.offsets().is_empty() || has_queue())
            })
        });
        let timeout = session_timeout(&metadata, &id);
        if is_consumer_group {
            outcome.set_refusal(Refusal::UnknownGroup);
        } else if !service.members.note(id, member, timeout, Instant::now()) {
            outcome.set_refusal(Refusal::GroupFull);
        }
        Ok(outcome)
    }
}

impl Call for internal::DescribeShareGroupRequest {
    type Service = ShareGroupService;
    type Route = ToCoordinator;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Describe, Resource::Group(&self.group_id))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl CoordinatorCall for internal::DescribeShareGroupRequest {
    type Subject = GroupId;
    const MAY_REPEAT: bool = true;

    fn subject(&self) -> &str {
        &self.group_id
    }

    async fn handle(
        self,
        service: &ShareGroupService,
        _: &Coordinator,
        id: GroupId,
        origin: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        node.catch_up().await?;
        let state = node.state();
        let mut members = service.members.of(&id, Instant::now());
        let mut queues: Vec<_> = queues_of(&state, id.as_str()).collect();
        if members.is_empty() && queues.is_empty() {
            return Err(errors::unknown_group(&id));
        }
        let topics: BTreeSet<_> = members
            .iter()
            .flat_map(|member| member.topics.iter().cloned())
            .collect();
        let sees = |topic: &str| node.sees(origin, Resource::Topic(topic));
        queues.retain(|(_, work)| sees(topic_of(work)));
        for member in &mut members {
            member.topics.retain(|topic| sees(topic));
        }
        let queues = queues
            .into_iter()
            .map(|(id, work)| queue_message(&state, id, work));
        Ok(internal::ShareGroup {
            members,
            queues: queues.collect(),
            assigned_topics: Vec::from_iter(topics),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_group_has_room_again_when_sessions_end() {
        let members = Members::default();
        let group = GroupId::parse("workers").unwrap();
        let start = Instant::now();
        let timeout = Duration::from_secs(45);
        let note = |number: usize, now| {
            let member = internal::ShareMember {
                member_id: number.to_string(),
                ..Default::default()
            };
            members.note(group.clone(), member, timeout, now)
        };
        assert!((0..SHARE_GROUP_MEMBERS_MAX).all(|number| note(number, start)));
        assert!(!note(SHARE_GROUP_MEMBERS_MAX, start));
        assert!(note(0, start + timeout / 2));
        assert!(note(SHARE_GROUP_MEMBERS_MAX, start + timeout));
        let alive = members.of(&group, start + timeout);
        assert_eq!(alive.len(), 2);
        assert_eq!(
            members.0.lock().bytes,
            alive.iter().map(size).sum::<usize>()
        );
    }
}
