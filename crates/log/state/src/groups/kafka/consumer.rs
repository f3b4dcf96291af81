//! Kafka's consumer protocol (KIP-848). Partitions are assigned, revoked and awaited as for our own clients.
//!
//! A Kafka client does not name the partitions that it releases. It lists those that it owns, and only when they change.
//! The group therefore stores which partitions each member was told to read. A revoked partition is free when the member
//! no longer lists it, or was never told about it.

use std::collections::BTreeSet;

use flotilla_types::{MemberId, PartitionId};

use super::apply::Applied;
use super::{
    Applicant, Assignor, ConsumerMember, GroupProtocol, KafkaCommit, KafkaRejection, MemberClaim,
    Role,
};
use crate::groups::{Group, Member, Subscription};

impl Group {
    /// Checks that a request comes from a member. Its epoch may be an earlier one, because responses can get lost.
    pub fn consumer_member(
        &self,
        claim: &MemberClaim,
    ) -> Result<(&Member, &ConsumerMember), KafkaRejection> {
        let member = self.kafka_member(&claim.member, claim.instance.as_deref())?;
        let consumer = member.consumer().ok_or(KafkaRejection::UnknownMember)?;
        let epochs = consumer.first_epoch..=consumer.epoch;
        if consumer.is_suspended || !epochs.contains(&claim.generation) {
            return Err(KafkaRejection::FencedEpoch);
        }
        Ok((member, consumer))
    }

    /// The assignor that most members prefer.
    pub fn assignor(&self) -> Assignor {
        let members = self.members.values().filter_map(Member::consumer);
        let for_range = members.filter(|member| member.assignor == Assignor::Range);
        if 2 * for_range.count() > self.members.len() {
            Assignor::Range
        } else {
            Assignor::Uniform
        }
    }

    pub(super) fn join_consumer(
        &mut self,
        applicant: &Applicant,
        assignor: Assignor,
        joins: &mut u64,
    ) -> Applied {
        if self.protocol != GroupProtocol::Consumer && !self.members.is_empty() {
            return Err(KafkaRejection::InconsistentProtocol);
        }
        let predecessor = self.predecessor(applicant)?;
        let replaced = predecessor.as_ref().filter(|id| **id != applicant.member);
        let replaced = replaced.and_then(|id| self.members.get(id)?.consumer());
        if replaced.is_some_and(|replaced| !replaced.is_suspended) {
            return Err(KafkaRejection::UnreleasedInstance);
        }
        self.protocol = GroupProtocol::Consumer;
        let epoch = self.next_generation();
        let role = Role::Consumer(ConsumerMember {
            assignor,
            first_epoch: epoch,
            epoch,
            assigned: BTreeSet::new(),
            revoking: BTreeSet::new(),
            is_suspended: false,
        });
        self.admit(applicant, predecessor.as_ref(), role, joins);
        Ok(())
    }

    pub(super) fn subscribe(
        &mut self,
        claim: &MemberClaim,
        subscription: &Subscription,
    ) -> Applied {
        self.consumer_member(claim)?;
        if let Some(member) = self.members.get_mut(&claim.member) {
            member.subscription = subscription.clone().normalized();
            self.membership_version += 1;
        }
        Ok(())
    }

    pub(super) fn reconcile(
        &mut self,
        claim: &MemberClaim,
        owned: Option<&BTreeSet<PartitionId>>,
    ) -> Applied {
        let (member, before) = self.consumer_member(claim)?;
        let mut next = before.clone();
        next.assigned = member.held.keys().copied().collect();
        // A member with an earlier epoch has missed the last response, and only has the partitions that it lists.
        let has_missed = claim.generation < before.epoch;
        let is_listed = |of: &PartitionId| owned.is_none_or(|owned| owned.contains(of));
        next.revoking.retain(is_listed);
        let known = before
            .assigned
            .iter()
            .filter(|of| !has_missed || is_listed(of));
        next.revoking.extend(known);
        next.revoking.retain(|of| member.revoked.contains_key(of));
        let released = member
            .revoked
            .iter()
            .filter(|(of, _)| !next.revoking.contains(of));
        let released: Vec<_> = released.map(|(of, since)| (*of, *since)).collect();
        if next.assigned != before.assigned {
            next.epoch = self.next_generation();
        }
        *self.consumer_mut(&claim.member)? = next;
        self.release(&claim.member, &released);
        Ok(())
    }

    pub(super) fn suspend(&mut self, id: &MemberId) -> Applied {
        let consumer = self.consumer_mut(id)?;
        consumer.is_suspended = true;
        consumer.assigned.clear();
        consumer.revoking.clear();
        let revoked = Vec::from_iter(self.members[id].revoked.clone());
        self.release(id, &revoked);
        Ok(())
    }

    /// An offset commit can cross the response with a new epoch. It is valid for partitions that the member held before.
    pub(in crate::groups) fn allow_consumer_commit(
        &self,
        claim: &MemberClaim,
        commits: &[KafkaCommit],
    ) -> Applied {
        let (member, consumer) = self
            .consumer_member(claim)
            .map_err(|refusal| match refusal {
                KafkaRejection::FencedEpoch => KafkaRejection::StaleEpoch,
                other => other,
            })?;
        let was_held = |commit: &KafkaCommit| {
            let since = member.held.get(&commit.partition);
            let since = since.or_else(|| member.revoked.get(&commit.partition));
            since.is_some_and(|since| *since < claim.generation)
        };
        if claim.generation == consumer.epoch || commits.iter().all(was_held) {
            return Ok(());
        }
        Err(KafkaRejection::StaleEpoch)
    }

    fn consumer_mut(&mut self, id: &MemberId) -> Result<&mut ConsumerMember, KafkaRejection> {
        let member = self.members.get_mut(id).and_then(Member::consumer_mut);
        member.ok_or(KafkaRejection::UnknownMember)
    }
}

impl ConsumerMember {
    /// Whether it was told about all changes of its partitions.
    pub fn is_informed(&self, member: &Member) -> bool {
        self.assigned.iter().eq(member.held.keys())
            && self.revoking.iter().eq(member.revoked.keys())
    }
}
