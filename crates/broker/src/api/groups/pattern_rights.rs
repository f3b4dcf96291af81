//! Limits the patterns of members to the topics that they may consume.
//!
//! The caller of a member is not replicated. A new leader of the coordinator learns it from the next heartbeat. Until then, the
//! member keeps its topics and gets no others.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_compute::Share;
use flotilla_raft::Coordinator;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::groups::{Member, Subscription};
use flotilla_state::metadata::Topic;
use flotilla_types::{GroupId, MemberId, Principal, TopicId};

use crate::api::sessions::{Session, Sessions};
use crate::core::node::Node;
use crate::core::origin::Origin;

/// What the members of one group may get through their patterns.
pub(super) struct PatternRights<'a> {
    node: &'a Node,
    /// Only the members with a pattern. Empty if authentication is off.
    members: BTreeMap<MemberId, (String, Rights)>,
}

enum Rights {
    Of(Principal),
    /// The caller is not known yet, and the member has partitions of these topics.
    Assigned(BTreeSet<TopicId>),
}

/// Records the caller of a member, if it has a pattern.
pub(super) fn note_caller(
    sessions: &Sessions,
    coordinator: &Coordinator,
    group: &GroupId,
    id: &MemberId,
    origin: &Origin,
) {
    let session = coordinator.look(|state| {
        let member = state.group(group)?.member(id)?;
        pattern_of(member).map(|_| session_of(group, id, member))
    });
    if let Some(session) = session {
        sessions.note_caller(coordinator, group, session, origin.caller());
    }
}

impl<'a> PatternRights<'a> {
    pub(super) fn of(
        node: &'a Node,
        sessions: &Sessions,
        coordinator: &Coordinator,
        group: &GroupId,
    ) -> Self {
        let with_pattern: Vec<_> = coordinator.look(|state| {
            let known = state.group(group).filter(|_| node.authenticator.is_some());
            let members = known.into_iter().flat_map(|known| known.members());
            let read = members.filter_map(|(id, member)| {
                let pattern = pattern_of(member)?.to_owned();
                let assigned = member.held.keys().chain(&member.awaited);
                let topics: BTreeSet<_> = assigned.map(|partition| partition.topic).collect();
                Some((id.clone(), pattern, session_of(group, id, member), topics))
            });
            read.collect()
        });
        let members = with_pattern
            .into_iter()
            .map(|(id, pattern, session, topics)| {
                let caller = sessions.caller(coordinator, &session);
                (
                    id,
                    (pattern, caller.map_or(Rights::Assigned(topics), Rights::Of)),
                )
            });
        Self {
            node,
            members: members.collect(),
        }
    }

    /// Whether a member may get a topic that its pattern matches.
    pub(super) fn allows(&self, member: &MemberId, topic: &Topic) -> bool {
        let known = self.members.get(member);
        self.node.authenticator.is_none()
            || known.is_some_and(|(_, rights)| self.suffice(rights, topic))
    }

    /// Whether any member with this pattern may get a topic that it matches.
    pub(super) fn allows_any(&self, pattern: &str, topic: &Topic) -> bool {
        let mut members = self.members.values();
        self.node.authenticator.is_none()
            || members.any(|(own, rights)| own == pattern && self.suffice(rights, topic))
    }

    /// Who pays for matching the pattern of a member.
    pub(super) fn share_of(&self, member: &MemberId) -> Share {
        match self.members.get(member) {
            Some((_, Rights::Of(caller))) => Share::of(caller),
            _ => Share::for_purpose("patterns"),
        }
    }

    fn suffice(&self, rights: &Rights, topic: &Topic) -> bool {
        match rights {
            Rights::Of(caller) => {
                let topic = Resource::Topic(topic.name.as_str());
                self.node.may(caller, AccessAction::Consume, topic)
            }
            Rights::Assigned(topics) => topics.contains(&topic.id),
        }
    }
}

fn pattern_of(member: &Member) -> Option<&str> {
    match &member.subscription {
        Subscription::Pattern(pattern) => Some(pattern),
        Subscription::Topics(_) => None,
    }
}

fn session_of(group: &GroupId, id: &MemberId, member: &Member) -> Session {
    Session::Member {
        group: group.clone(),
        member: id.clone(),
        joined: member.joined,
    }
}
