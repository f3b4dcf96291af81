//! Applies commands to groups of Kafka's clients, and contains the rules that both protocols share.

use std::collections::BTreeSet;

use flotilla_types::{GroupId, MemberId, PartitionId, Timestamp};

use super::{
    Applicant, GroupProtocol, KafkaCommand, KafkaCommit, KafkaMember, KafkaRejection, MemberClaim,
    Phase, Role,
};
use crate::groups::apply::Introduction;
use crate::groups::{CommitOrder, CommittedOffset, CoordinatorState, Group, Member};
use crate::limits::GROUP_OFFSETS_MAX;

pub(super) type Applied = Result<(), KafkaRejection>;

impl CoordinatorState {
    pub(in crate::groups) fn apply_kafka(
        &mut self,
        id: &GroupId,
        command: &KafkaCommand,
        now: Timestamp,
    ) -> Applied {
        let is_new = !self.groups.contains_key(id);
        if is_new && matches!(command, KafkaCommand::DeleteOffsets { .. }) {
            return Err(KafkaRejection::UnknownGroup);
        }
        self.check_group_limit(id)
            .map_err(|_| KafkaRejection::CoordinatorFull)?;
        let group = self.groups.entry(id.clone());
        let group = group.or_insert_with(|| Group::new(now));
        let applied = group.apply_kafka(command, &mut self.joins, now);
        if applied.is_ok() {
            group.active_at = now;
        }
        if is_new && group.members.is_empty() && group.offsets.is_empty() {
            self.groups.remove(id);
        }
        applied
    }
}

impl Group {
    /// The static member with this instance id.
    pub fn member_with_instance(&self, instance: &str) -> Option<&MemberId> {
        let mut members = self.members.iter();
        let found = members.find(|(_, member)| member.instance() == Some(instance));
        found.map(|(id, _)| id)
    }

    /// The member that sends a request, unless another one has replaced it.
    pub fn kafka_member(
        &self,
        id: &MemberId,
        instance: Option<&str>,
    ) -> Result<&Member, KafkaRejection> {
        let holder = instance.and_then(|instance| self.member_with_instance(instance));
        if holder.is_some_and(|holder| holder != id) {
            return Err(KafkaRejection::FencedInstance);
        }
        let member = self.members.get(id).filter(|member| member.kafka.is_some());
        member.ok_or(KafkaRejection::UnknownMember)
    }

    /// Whether all members use the protocol of the group.
    pub(in crate::groups) fn has_one_protocol(&self) -> bool {
        self.members.values().all(|member| match self.protocol {
            GroupProtocol::Flotilla => member.kafka.is_none(),
            GroupProtocol::Classic(_) => member.classic().is_some(),
            GroupProtocol::Consumer => member.consumer().is_some(),
        })
    }

    /// The member whose place an applicant takes: itself, or the one with its instance id. `None` for an additional member.
    pub(super) fn predecessor(
        &self,
        applicant: &Applicant,
    ) -> Result<Option<MemberId>, KafkaRejection> {
        let instance = applicant.instance.as_deref();
        if self.members.contains_key(&applicant.member) {
            self.kafka_member(&applicant.member, instance)?;
            return Ok(Some(applicant.member.clone()));
        }
        match instance.and_then(|instance| self.member_with_instance(instance)) {
            None if self.is_full_for(&applicant.member) => Err(KafkaRejection::GroupFull),
            holder => Ok(holder.cloned()),
        }
    }

    /// Adds a member, which gets the partitions of its predecessor.
    pub(super) fn admit(
        &mut self,
        applicant: &Applicant,
        predecessor: Option<&MemberId>,
        role: Role,
        joins: &mut u64,
    ) {
        let replaced = predecessor.filter(|id| **id != applicant.member);
        if let Some(member) = replaced.and_then(|id| self.members.remove(id)) {
            self.members.insert(applicant.member.clone(), member);
            self.membership_version += 1;
        }
        let introduction = Introduction {
            client_name: &applicant.client_name,
            session_timeout_ms: applicant.session_timeout_ms,
            subscription: &applicant.subscription,
        };
        *joins += 1;
        self.join(&applicant.member, &introduction, *joins).kafka = Some(KafkaMember {
            instance: applicant.instance.clone(),
            client_host: applicant.client_host.clone(),
            rebalance_timeout_ms: applicant.rebalance_timeout_ms,
            role,
        });
    }

    fn apply_kafka(&mut self, command: &KafkaCommand, joins: &mut u64, now: Timestamp) -> Applied {
        match command {
            KafkaCommand::JoinClassic {
                applicant,
                is_new,
                protocol_type,
                protocols,
            } => {
                if !is_new {
                    self.kafka_member(&applicant.member, applicant.instance.as_deref())?;
                }
                self.join_classic(applicant, protocol_type, protocols, joins)
            }
            KafkaCommand::AssignClassic { claim, shares } => self.assign_classic(claim, shares),
            KafkaCommand::EndPhase { step } => self.end_phase(*step),
            KafkaCommand::JoinConsumer {
                applicant,
                assignor,
            } => self.join_consumer(applicant, *assignor, joins),
            KafkaCommand::Subscribe {
                claim,
                subscription,
            } => self.subscribe(claim, subscription),
            KafkaCommand::Reconcile { claim, owned } => self.reconcile(claim, owned.as_ref()),
            KafkaCommand::Suspend { member } => self.suspend(member),
            KafkaCommand::Commit { claim, commits } => {
                self.allow_commit(claim.as_ref(), commits)?;
                self.store_all(claim.as_ref(), commits, now)
            }
            KafkaCommand::DeleteOffsets { partitions } => self.delete_offsets(partitions),
            KafkaCommand::KeepName { name } => {
                self.full_name = Some(name.clone());
                Ok(())
            }
        }
    }

    fn allow_commit(&self, claim: Option<&MemberClaim>, commits: &[KafkaCommit]) -> Applied {
        match (claim, &self.protocol) {
            (None, _) if self.members.is_empty() => Ok(()),
            (None, _) | (_, GroupProtocol::Flotilla) => Err(KafkaRejection::UnknownMember),
            (Some(claim), GroupProtocol::Consumer) => self.allow_consumer_commit(claim, commits),
            // While the others join, a member commits the offsets of the partitions that it gives up.
            (Some(claim), GroupProtocol::Classic(_)) => match self.classic_member(claim)?.0.phase {
                Phase::Syncing => Err(KafkaRejection::RebalanceInProgress),
                Phase::Gathering | Phase::Joining | Phase::Stable => Ok(()),
            },
        }
    }

    fn store_all(
        &mut self,
        claim: Option<&MemberClaim>,
        commits: &[KafkaCommit],
        now: Timestamp,
    ) -> Applied {
        let member = claim.and_then(|claim| self.members.get(&claim.member));
        let order_of = |commit: &KafkaCommit| CommitOrder::of(member, commit.sequence);
        // A client can return to an earlier connection, so only a step back is suspect.
        let is_late =
            |commit: &KafkaCommit| match (order_of(commit), self.offsets.get(&commit.partition)) {
                (Some(order), Some(stored)) => {
                    order.is_before(stored) && commit.offset < Some(stored.offset)
                }
                _ => false,
            };
        if commits.iter().any(is_late) {
            return Err(KafkaRejection::LateCommit);
        }
        let is_added = |commit: &&KafkaCommit| !self.offsets.contains_key(&commit.partition);
        if self.offsets.len() + commits.iter().filter(is_added).count() > GROUP_OFFSETS_MAX {
            return Err(KafkaRejection::GroupFull);
        }
        for commit in commits {
            self.pending.supersede(commit.partition);
            let committed = commit.offset.map(|offset| CommittedOffset {
                offset,
                metadata: commit.metadata.clone(),
                committed_at: now,
                leader_epoch: commit.leader_epoch,
                order: order_of(commit),
            });
            match committed {
                Some(committed) => self.offsets.insert(commit.partition, committed),
                None => self.offsets.remove(&commit.partition),
            };
        }
        Ok(())
    }

    fn delete_offsets(&mut self, partitions: &BTreeSet<PartitionId>) -> Applied {
        let mut held = self.members.values().flat_map(Member::holdings);
        if held.any(|(partition, _)| partitions.contains(&partition)) {
            return Err(KafkaRejection::SubscribedToTopic);
        }
        drop(held);
        self.offsets.retain(|of, _| !partitions.contains(of));
        self.pending.retain(|of| !partitions.contains(of));
        Ok(())
    }
}
