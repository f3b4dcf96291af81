//! Consumer groups as participants of transactions. The numbers of fields must never change.

use std::collections::BTreeMap;

use flotilla_types::{Defect, Offset, PartitionId, ProducerId, Timestamp};
use minicbor::{Decode, Encode};

use super::{ParticipantCommand, ParticipantStep, StageRejection};
use crate::groups::kafka::{GroupProtocol, KafkaCommit, KafkaRejection, MemberClaim};
use crate::groups::{CommittedOffset, CoordinatorState, Group, Member, stored};
use crate::limits::{COORDINATOR_ENDED_PRODUCERS_MAX, GROUP_OFFSETS_MAX};
use crate::transaction::{TransactionNumber, Verdict};

/// The offsets of a group that wait for the verdicts of their transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(in crate::groups) struct PendingOffsets {
    /// No list is empty. Each is in the order of arrival.
    #[cbor(n(0), with = "stored")]
    partitions: BTreeMap<PartitionId, Vec<PendingOffset>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct PendingOffset {
    #[cbor(n(0), with = "stored")]
    number: TransactionNumber,
    #[cbor(n(1), with = "stored")]
    producer: ProducerId,
    #[cbor(n(2), with = "stored")]
    offset: Offset,
    #[n(3)]
    metadata: String,
    #[n(4)]
    leader_epoch: Option<u32>,
}

/// The latest marker that a coordinator has received from each producer. Offsets that arrive after it are refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(in crate::groups) struct EndedNumbers {
    /// The number of the transaction, and the time of its marker.
    #[cbor(n(0), with = "stored")]
    producers: BTreeMap<ProducerId, (u64, i64)>,
}

pub(in crate::groups) fn apply_participant(
    state: &mut CoordinatorState,
    command: &ParticipantCommand,
    now: Timestamp,
) -> Result<(), StageRejection> {
    match &command.step {
        ParticipantStep::Stage { .. } | ParticipantStep::StageIfEmpty(_)
            if state.ended.has(command.producer, command.number) =>
        {
            Err(StageRejection::Ended)
        }
        ParticipantStep::Stage { claim, commits } => {
            stage(state, command, claim.as_ref(), commits, now).map_err(StageRejection::Group)
        }
        ParticipantStep::StageIfEmpty(commits) => {
            let group = state.groups.get(&command.group);
            if group.is_some_and(|group| !group.members.is_empty()) {
                return Err(StageRejection::Group(KafkaRejection::UnknownMember));
            }
            stage(state, command, None, commits, now).map_err(StageRejection::Group)
        }
        ParticipantStep::Mark(verdict) => {
            state.ended.note(command.producer, command.number, now);
            if let Some(group) = state.groups.get_mut(&command.group) {
                group.mark(command.number, *verdict, now);
            }
            Ok(())
        }
    }
}

fn stage(
    state: &mut CoordinatorState,
    command: &ParticipantCommand,
    claim: Option<&MemberClaim>,
    commits: &[KafkaCommit],
    now: Timestamp,
) -> Result<(), KafkaRejection> {
    let known = state.groups.get(&command.group);
    if let Some(claim) = claim {
        let group = known.ok_or(KafkaRejection::IllegalGeneration)?;
        group.allow_staging(claim, commits)?;
    }
    // A commit cannot be refused later, so its offsets must have room now.
    let stored = known.map_or(0, |group| group.offsets.len() + group.pending.count());
    if stored + commits.len() > GROUP_OFFSETS_MAX {
        return Err(KafkaRejection::GroupFull);
    }
    state
        .check_group_limit(&command.group)
        .map_err(|_| KafkaRejection::CoordinatorFull)?;
    let group = state.groups.entry(command.group.clone());
    let group = group.or_insert_with(|| Group::new(now));
    group.active_at = now;
    for commit in commits {
        let Some(offset) = commit.offset else {
            continue;
        };
        let pending = group.pending.partitions.entry(commit.partition);
        let pending = pending.or_default();
        pending.retain(|earlier| earlier.number != command.number);
        pending.push(PendingOffset {
            number: command.number,
            producer: command.producer,
            offset,
            metadata: commit.metadata.clone(),
            leader_epoch: commit.leader_epoch,
        });
    }
    Ok(())
}

impl Group {
    /// The partitions whose committed offsets a transaction may still change.
    pub fn unstable_partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.pending.partitions.keys().copied()
    }

    /// The transactions whose verdicts the group waits for.
    pub fn pending_transactions(&self) -> BTreeMap<TransactionNumber, ProducerId> {
        let pending = self.pending.partitions.values().flatten();
        pending.map(|it| (it.number, it.producer)).collect()
    }

    /// Unlike an ordinary commit, this is allowed during a rebalance: the next holder waits for the verdict.
    fn allow_staging(
        &self,
        claim: &MemberClaim,
        commits: &[KafkaCommit],
    ) -> Result<(), KafkaRejection> {
        let allowed = match &self.protocol {
            GroupProtocol::Classic(_) => self.classic_member(claim).map(drop),
            GroupProtocol::Consumer => self.allow_consumer_commit(claim, commits),
            // The claim has the latest generation in which the member has received one of the partitions.
            GroupProtocol::Flotilla => {
                let member = self.member(&claim.member);
                let member = member.ok_or(KafkaRejection::UnknownMember)?;
                let was_held = |commit: &KafkaCommit| {
                    let since = member.held.get(&commit.partition);
                    let since = since.or_else(|| member.revoked.get(&commit.partition));
                    since.is_some_and(|since| *since <= claim.generation)
                };
                let holds_all = commits.iter().all(was_held);
                holds_all.then_some(()).ok_or(KafkaRejection::StaleEpoch)
            }
        };
        allowed.map_err(|rejection| match rejection {
            KafkaRejection::StaleEpoch => KafkaRejection::IllegalGeneration,
            other => other,
        })
    }

    fn mark(&mut self, number: TransactionNumber, verdict: Verdict, now: Timestamp) {
        let commits = verdict == Verdict::Commit || Defect::CommitAbortedOffsets.is_planted();
        let mut stable = Vec::new();
        for (partition, pending) in &mut self.pending.partitions {
            let Some(position) = pending.iter().position(|it| it.number == number) else {
                continue;
            };
            let marked = pending.remove(position);
            if commits {
                // Those that arrived earlier must not replace this one.
                pending.drain(..position);
                let committed = CommittedOffset {
                    offset: marked.offset,
                    metadata: marked.metadata,
                    committed_at: now,
                    leader_epoch: marked.leader_epoch,
                    order: None,
                };
                self.offsets.insert(*partition, committed);
            }
            self.active_at = now;
            if pending.is_empty() {
                stable.push(*partition);
            }
        }
        self.pending.partitions.retain(|_, it| !it.is_empty());
        let is_withheld = |partition: &PartitionId| {
            let has = |member: &Member| {
                member.held.contains_key(partition) || member.revoked.contains_key(partition)
            };
            !self.members.values().any(has)
        };
        // A new version makes the leader of the coordinator assign the partition.
        if self.protocol == GroupProtocol::Flotilla && stable.iter().any(is_withheld) {
            self.membership_version += 1;
        }
    }
}

impl PendingOffsets {
    pub(in crate::groups) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    pub(in crate::groups) fn has(&self, partition: PartitionId) -> bool {
        self.partitions.contains_key(&partition)
    }

    /// An ordinary commit or a deletion makes the pending offsets of a partition obsolete.
    pub(in crate::groups) fn supersede(&mut self, partition: PartitionId) {
        self.partitions.remove(&partition);
    }

    pub(in crate::groups) fn retain(&mut self, stays: impl Fn(&PartitionId) -> bool) {
        self.partitions.retain(|partition, _| stays(partition));
    }

    /// Moves offsets back to `end_of` their partition, which is `None` if it does not exist.
    pub(in crate::groups) fn recover(&mut self, end_of: impl Fn(PartitionId) -> Option<Offset>) {
        self.partitions.retain(|partition, pending| {
            let Some(end) = end_of(*partition) else {
                return false;
            };
            for one in pending {
                one.offset = one.offset.min(end);
            }
            true
        });
    }

    fn count(&self) -> usize {
        self.partitions.values().map(Vec::len).sum()
    }
}

impl EndedNumbers {
    pub(in crate::groups) fn is_empty(&self) -> bool {
        self.producers.is_empty()
    }

    fn has(&self, producer: ProducerId, number: TransactionNumber) -> bool {
        let ended = self.producers.get(&producer);
        ended.is_some_and(|(ended, _)| number.get() <= *ended)
    }

    fn note(&mut self, producer: ProducerId, number: TransactionNumber, now: Timestamp) {
        if self.has(producer, number) {
            return;
        }
        let ended = (number.get(), now.as_millis());
        self.producers.insert(producer, ended);
        if self.producers.len() > COORDINATOR_ENDED_PRODUCERS_MAX {
            let oldest = self.producers.iter().min_by_key(|(_, (_, at))| *at);
            if let Some(oldest) = oldest.map(|(producer, _)| *producer) {
                self.producers.remove(&oldest);
            }
        }
    }
}
