//! Applies commands to consumer groups. Each command is first checked completely, and then executed completely.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use flotilla_types::{Defect, Generation, GroupId, MemberId, PartitionId, Timestamp, TopicId};

use super::group::CommitOrder;
use super::kafka::GroupProtocol;
use super::state::ids_in_use;
use super::transactions::apply_participant;
use super::{
    CommitRejection, CommittedOffset, CoordinatorCommand, CoordinatorOutcome, CoordinatorState,
    Group, GroupRejection, Member, OffsetCommit, Subscription,
};
use crate::limits::{COORDINATOR_GROUPS_MAX, GROUP_MEMBERS_MAX, GROUP_OFFSETS_MAX};

type Effect = Result<CoordinatorOutcome, GroupRejection>;

/// The maximum age that groups gain from one sweep to the next. A clock that was wrong for a while, or a cluster
/// that was down, therefore does not make groups expire.
const SWEEP_INTERVAL_MAX_MS: i64 = 10 * 60 * 1_000;

/// The information that a member sends when it joins.
pub(super) struct Introduction<'a> {
    pub(super) client_name: &'a str,
    pub(super) session_timeout_ms: u32,
    pub(super) subscription: &'a Subscription,
}

impl CoordinatorState {
    /// Applies a command. A command that is not valid in the current state changes nothing and is rejected in the
    /// outcome.
    pub fn apply(&mut self, command: &CoordinatorCommand) -> CoordinatorOutcome {
        let effect = self.execute(command);
        if let Some(id) = command.group() {
            if self.groups.get(id).is_some_and(Group::is_in_use) {
                self.in_use.insert(id.clone());
            } else {
                self.in_use.remove(id);
            }
        }
        effect.unwrap_or_else(CoordinatorOutcome::Rejected)
    }

    fn execute(&mut self, command: &CoordinatorCommand) -> Effect {
        match command {
            CoordinatorCommand::Join {
                group,
                member,
                client_name,
                session_timeout_ms,
                subscription,
                now,
            } => {
                let introduction = Introduction {
                    client_name,
                    session_timeout_ms: *session_timeout_ms,
                    subscription,
                };
                self.join(group, member, &introduction, self.not_before_sweep(*now))
            }
            CoordinatorCommand::Assign {
                group,
                based_on,
                targets,
                now,
            } => Ok(self.assign(group, *based_on, targets, self.not_before_sweep(*now))),
            CoordinatorCommand::Release {
                group,
                member,
                partitions,
                now,
            } => self.release(group, member, partitions, self.not_before_sweep(*now)),
            CoordinatorCommand::Leave { group, member, now } => {
                Ok(self.leave(group, member, self.not_before_sweep(*now)))
            }
            CoordinatorCommand::Expire {
                group,
                member,
                joined,
                now,
            } => Ok(self.expire(group, member, *joined, self.not_before_sweep(*now))),
            CoordinatorCommand::CommitOffsets {
                group,
                member,
                commits,
                now,
            } => {
                let now = self.not_before_sweep(*now);
                self.commit_offsets(group, member.as_ref(), commits, now)
            }
            CoordinatorCommand::Restore(restore) => Ok(restore.apply(self)),
            CoordinatorCommand::DeleteGroup { group } => self.delete_group(group),
            CoordinatorCommand::ForgetTopics { topics } => Ok(self.forget_topics(topics)),
            CoordinatorCommand::Service {
                service,
                command,
                now,
            } => Ok(CoordinatorOutcome::Service(
                self.services.apply(service, command, *now),
            )),
            CoordinatorCommand::Job(command) => {
                Ok(CoordinatorOutcome::Job(self.jobs.apply(command)))
            }
            CoordinatorCommand::Settle {
                group,
                settlement,
                now,
            } => {
                let now = self.not_before_sweep(*now);
                self.require_group(group).map(|group| {
                    group.settle(settlement, now);
                    CoordinatorOutcome::Settled
                })
            }
            CoordinatorCommand::ExpireGroups { now, idle_ms, kept } => {
                Ok(self.expire_groups(*now, *idle_ms, kept))
            }
            CoordinatorCommand::DeleteIdleGroups { groups, idle_since } => {
                Ok(self.delete_idle_groups(groups, *idle_since))
            }
            CoordinatorCommand::Kafka {
                group,
                command,
                now,
            } => {
                let applied = self.apply_kafka(group, command, self.not_before_sweep(*now));
                Ok(CoordinatorOutcome::Kafka(applied))
            }
            CoordinatorCommand::Transaction(command, now) => Ok(CoordinatorOutcome::Transaction(
                self.transactions.apply(command, *now),
            )),
            CoordinatorCommand::Participant(command, now) => {
                let now = self.not_before_sweep(*now);
                let applied = apply_participant(self, command, now);
                Ok(CoordinatorOutcome::Participant(applied))
            }
        }
    }

    fn join(
        &mut self,
        id: &GroupId,
        member: &MemberId,
        introduction: &Introduction<'_>,
        now: Timestamp,
    ) -> Effect {
        self.check_group_limit(id)?;
        let known = self.groups.get(id);
        if known.is_some_and(|group| group.is_full_for(member)) {
            return Err(GroupRejection::GroupFull { group: id.clone() });
        }
        if known.is_some_and(|group| {
            group.protocol != GroupProtocol::Flotilla && !group.members.is_empty()
        }) {
            return Err(GroupRejection::KafkaMembers { group: id.clone() });
        }
        self.joins += 1;
        let joined = self.joins;
        let group = self.groups.entry(id.clone());
        let group = group.or_insert_with(|| Group::new(now));
        group.protocol = GroupProtocol::Flotilla;
        group.join(member, introduction, joined);
        group.active_at = now;
        Ok(CoordinatorOutcome::Joined)
    }

    fn assign(
        &mut self,
        group: &GroupId,
        based_on: u64,
        targets: &[(MemberId, Vec<PartitionId>)],
        now: Timestamp,
    ) -> CoordinatorOutcome {
        let known = self.groups.get_mut(group);
        let Some(group) = known.filter(|group| group.membership_version == based_on) else {
            return CoordinatorOutcome::Stale;
        };
        let Some(targets) = group.read_targets(targets) else {
            return CoordinatorOutcome::Stale;
        };
        if !group.redistribute(&targets) {
            return CoordinatorOutcome::Unchanged;
        }
        group.active_at = now;
        CoordinatorOutcome::Assigned {
            generation: group.generation,
        }
    }

    fn release(
        &mut self,
        group: &GroupId,
        member: &MemberId,
        partitions: &[(PartitionId, Generation)],
        now: Timestamp,
    ) -> Effect {
        let group = self.require_member(group, member)?;
        let count = group.release(member, partitions);
        if count > 0 {
            group.active_at = now;
        }
        Ok(CoordinatorOutcome::Released { count })
    }

    /// Leaving twice is not an error, so that a request without a response can be repeated.
    fn leave(&mut self, group: &GroupId, member: &MemberId, now: Timestamp) -> CoordinatorOutcome {
        if let Some(group) = self.groups.get_mut(group)
            && group.remove_member(member)
        {
            group.active_at = now;
        }
        CoordinatorOutcome::Left
    }

    fn expire(
        &mut self,
        group: &GroupId,
        member: &MemberId,
        joined: u64,
        now: Timestamp,
    ) -> CoordinatorOutcome {
        let known = self.group(group).and_then(|group| group.member(member));
        match known {
            Some(known) if known.joined == joined => self.leave(group, member, now),
            _ => CoordinatorOutcome::Stale,
        }
    }

    fn commit_offsets(
        &mut self,
        id: &GroupId,
        member: Option<&MemberId>,
        commits: &[OffsetCommit],
        now: Timestamp,
    ) -> Effect {
        let results = match member {
            Some(member) => self
                .require_member(id, member)?
                .commit(Some(member), commits, now),
            None => self.commit_without_member(id, commits, now)?,
        };
        Ok(CoordinatorOutcome::OffsetsCommitted(results))
    }

    fn commit_without_member(
        &mut self,
        id: &GroupId,
        commits: &[OffsetCommit],
        now: Timestamp,
    ) -> Result<Vec<Result<(), CommitRejection>>, GroupRejection> {
        self.check_group_limit(id)?;
        if let Some(group) = self.groups.get(id) {
            refuse_members(id, group)?;
        }
        if commits.is_empty() {
            return Ok(Vec::new());
        }
        let group = self.groups.entry(id.clone());
        let group = group.or_insert_with(|| Group::new(now));
        Ok(group.commit(None, commits, now))
    }

    fn delete_group(&mut self, id: &GroupId) -> Effect {
        refuse_members(id, self.require_group(id)?)?;
        self.groups.remove(id);
        Ok(CoordinatorOutcome::Deleted)
    }

    fn forget_topics(&mut self, topics: &[TopicId]) -> CoordinatorOutcome {
        let topics = topics.iter().copied().collect();
        for group in self.groups.values_mut() {
            group.forget(&topics);
        }
        self.in_use = ids_in_use(&self.groups);
        CoordinatorOutcome::Forgotten
    }

    fn expire_groups(
        &mut self,
        now: Timestamp,
        idle_ms: u64,
        kept: &[GroupId],
    ) -> CoordinatorOutcome {
        let kept: BTreeSet<_> = kept.iter().collect();
        let swept_at = self.swept_at.replace(now);
        for group in self.groups.values_mut() {
            group.active_at = match swept_at {
                Some(swept_at) => adjust_for_clock_jump(group.active_at, swept_at, now),
                None => now,
            };
        }
        let idle_since = now.minus_millis(idle_ms);
        let before = self.groups.len();
        self.groups
            .retain(|id, group| !group.is_idle_since(idle_since) || kept.contains(id));
        let count = before - self.groups.len();
        CoordinatorOutcome::GroupsExpired { count }
    }

    fn delete_idle_groups(&mut self, ids: &[GroupId], since: Timestamp) -> CoordinatorOutcome {
        let before = self.groups.len();
        for id in ids {
            if self
                .group(id)
                .is_some_and(|group| group.is_idle_since(since))
            {
                self.groups.remove(id);
            }
        }
        let count = before - self.groups.len();
        CoordinatorOutcome::GroupsExpired { count }
    }

    /// The time of a change of a group: `now`, but not before the last sweep.
    fn not_before_sweep(&self, now: Timestamp) -> Timestamp {
        self.swept_at.map_or(now, |swept_at| swept_at.max(now))
    }

    pub(super) fn check_group_limit(&self, id: &GroupId) -> Result<(), GroupRejection> {
        if self.groups.len() >= COORDINATOR_GROUPS_MAX && !self.groups.contains_key(id) {
            return Err(GroupRejection::CoordinatorFull { group: id.clone() });
        }
        Ok(())
    }

    fn require_group(&mut self, id: &GroupId) -> Result<&mut Group, GroupRejection> {
        self.groups
            .get_mut(id)
            .ok_or_else(|| GroupRejection::UnknownGroup { group: id.clone() })
    }

    /// Returns the group if it has this member.
    fn require_member(
        &mut self,
        id: &GroupId,
        member: &MemberId,
    ) -> Result<&mut Group, GroupRejection> {
        let group = self.require_group(id)?;
        if group.members.contains_key(member) {
            return Ok(group);
        }
        Err(GroupRejection::UnknownMember {
            group: id.clone(),
            member: member.clone(),
        })
    }
}

impl Group {
    pub(super) fn is_full_for(&self, member: &MemberId) -> bool {
        self.members.len() >= GROUP_MEMBERS_MAX && !self.members.contains_key(member)
    }

    /// An existing member keeps its partitions.
    pub(super) fn join(
        &mut self,
        member: &MemberId,
        introduction: &Introduction<'_>,
        joined: u64,
    ) -> &mut Member {
        let subscription = introduction.subscription.clone().normalized();
        match self.members.entry(member.clone()) {
            Entry::Occupied(known) => {
                let known = known.into_mut();
                if known.subscription != subscription {
                    self.membership_version += 1;
                }
                known.joined = joined;
                known.client_name = introduction.client_name.to_owned();
                known.session_timeout_ms = introduction.session_timeout_ms;
                known.subscription = subscription;
                known
            }
            Entry::Vacant(place) => {
                self.membership_version += 1;
                self.last_assignment_version += 1;
                place.insert(Member {
                    joined,
                    client_name: introduction.client_name.to_owned(),
                    session_timeout_ms: introduction.session_timeout_ms,
                    subscription,
                    assignment_version: self.last_assignment_version,
                    held: BTreeMap::new(),
                    revoked: BTreeMap::new(),
                    awaited: BTreeSet::new(),
                    kafka: None,
                })
            }
        }
    }

    /// Stores the offsets that `member` may commit. Without a member, stores all of them.
    fn commit(
        &mut self,
        member: Option<&MemberId>,
        commits: &[OffsetCommit],
        now: Timestamp,
    ) -> Vec<Result<(), CommitRejection>> {
        let member = member.and_then(|member| self.members.get(member));
        let mut results = Vec::with_capacity(commits.len());
        for commit in commits {
            let generation = commit.generation;
            let is_stale = member.is_some_and(|member| !member.has(commit.partition, generation));
            results.push(if is_stale && !Defect::CommitUnfenced.is_planted() {
                Err(CommitRejection::StaleGeneration { generation })
            } else {
                let order = CommitOrder::of(member, commit.sequence);
                store(&mut self.offsets, commit, order, now)
                    .inspect(|()| self.pending.supersede(commit.partition))
            });
        }
        if results.iter().any(Result::is_ok) {
            self.active_at = now;
        }
        results
    }
}

fn store(
    offsets: &mut BTreeMap<PartitionId, CommittedOffset>,
    commit: &OffsetCommit,
    order: Option<CommitOrder>,
    now: Timestamp,
) -> Result<(), CommitRejection> {
    match offsets.get(&commit.partition) {
        None if offsets.len() >= GROUP_OFFSETS_MAX => return Err(CommitRejection::GroupFull),
        Some(stored) if order.is_some_and(|order| order.is_before(stored)) => {
            return Err(CommitRejection::Late);
        }
        None | Some(_) => {}
    }
    let committed = CommittedOffset {
        offset: commit.offset,
        metadata: commit.metadata.clone(),
        committed_at: now,
        leader_epoch: None,
        order,
    };
    offsets.insert(commit.partition, committed);
    Ok(())
}

/// Moves a time forward if the clock jumps between two sweeps, but never into the future.
fn adjust_for_clock_jump(time: Timestamp, swept_at: Timestamp, now: Timestamp) -> Timestamp {
    let passed = now.as_millis().saturating_sub(swept_at.as_millis());
    let leap = passed - passed.clamp(0, SWEEP_INTERVAL_MAX_MS);
    Timestamp::from_millis(time.as_millis().saturating_add(leap)).min(now)
}

fn refuse_members(id: &GroupId, group: &Group) -> Result<(), GroupRejection> {
    let members = group.members.len();
    if members == 0 {
        return Ok(());
    }
    Err(GroupRejection::GroupNotEmpty {
        group: id.clone(),
        members,
    })
}
