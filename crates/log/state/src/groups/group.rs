//! One consumer group: its members, their partitions, and the committed offsets.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_types::{Generation, MemberId, Offset, PartitionId, Timestamp, TopicId, TopicName};
use minicbor::{Decode, Encode};

use super::kafka::{GroupProtocol, KafkaMember};
use super::settling::Settled;
use super::transactions::PendingOffsets;

/// A consumer group. It exists from its first member or offset until it is deleted or expires.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    pub(super) membership_version: u64,
    pub(super) generation: Generation,
    pub(super) members: BTreeMap<MemberId, Member>,
    pub(super) offsets: BTreeMap<PartitionId, CommittedOffset>,
    pub(super) pending: PendingOffsets,
    pub(super) active_at: Timestamp,
    /// The greatest assignment version that a member of this group has ever had.
    pub(super) last_assignment_version: u64,
    pub(super) settled: Settled,
    pub(super) protocol: GroupProtocol,
    pub(super) full_name: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The number of the member's last join, counted over all joins at this coordinator. It is unique.
    pub joined: u64,
    pub client_name: String,
    pub session_timeout_ms: u32,
    pub subscription: Subscription,
    /// Increases with each change of `held` or `revoked`, starting at 1 or more. It is unique within a group. A
    /// member that joins again with an old ID therefore never confuses two assignments.
    pub assignment_version: u64,
    /// The partitions to read, each with the generation in which the member received it.
    pub held: BTreeMap<PartitionId, Generation>,
    /// The partitions to release. They belong to this member until it confirms the release.
    pub revoked: BTreeMap<PartitionId, Generation>,
    /// The partitions that this member receives when another one has released them.
    pub awaited: BTreeSet<PartitionId>,
    /// `None` for our own clients.
    pub kafka: Option<KafkaMember>,
}

/// The subscription of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subscription {
    /// Sorted, without duplicates.
    Topics(Vec<TopicName>),
    /// The matching topics are determined outside of this module.
    Pattern(String),
}

/// The position from which a partition is read next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The offset of the next record to be read.
    pub offset: Offset,
    pub metadata: String,
    pub committed_at: Timestamp,
    /// The leader epoch of the last record that was read, if a Kafka client has sent it. From format level 2 on.
    pub leader_epoch: Option<u32>,
    /// `None` unless a member has made the commit with a sequence number. From format level 3 on.
    pub order: Option<CommitOrder>,
}

/// The place of an offset commit among those of one membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CommitOrder {
    /// [`Member::joined`].
    #[n(0)]
    joined: u64,
    #[n(1)]
    sequence: u64,
}

impl CommitOrder {
    pub(super) fn of(member: Option<&Member>, sequence: Option<u64>) -> Option<Self> {
        Some(Self {
            joined: member?.joined,
            sequence: sequence?,
        })
    }

    /// Whether the same member has sent the stored commit after this one.
    pub(super) fn is_before(self, stored: &CommittedOffset) -> bool {
        let is_later = |other: Self| other.joined == self.joined && other.sequence > self.sequence;
        stored.order.is_some_and(is_later)
    }
}

impl Group {
    pub(super) fn new(now: Timestamp) -> Self {
        Self {
            membership_version: 0,
            generation: Generation::new(0),
            members: BTreeMap::new(),
            offsets: BTreeMap::new(),
            pending: PendingOffsets::default(),
            active_at: now,
            last_assignment_version: 0,
            settled: Settled::default(),
            protocol: GroupProtocol::Flotilla,
            full_name: None,
        }
    }

    pub(super) fn next_generation(&mut self) -> Generation {
        self.generation = Generation::new(self.generation.get() + 1);
        self.generation
    }

    pub fn protocol(&self) -> &GroupProtocol {
        &self.protocol
    }

    /// The id that Kafka's clients use, if the id of the group is a shortened form of it.
    pub fn full_name(&self) -> Option<&str> {
        self.full_name.as_deref()
    }

    /// Increases when the set of members or a subscription changes. An assignment is computed for one version.
    pub fn membership_version(&self) -> u64 {
        self.membership_version
    }

    /// Increases with each assignment that changes something. 0 before the first one.
    pub fn generation(&self) -> Generation {
        self.generation
    }

    pub fn members(&self) -> &BTreeMap<MemberId, Member> {
        &self.members
    }

    pub fn member(&self, id: &MemberId) -> Option<&Member> {
        self.members.get(id)
    }

    pub fn offsets(&self) -> &BTreeMap<PartitionId, CommittedOffset> {
        &self.offsets
    }

    /// The offset from which the lag in a partition counts: the committed one, or else the start.
    pub fn position(&self, partition: PartitionId) -> Offset {
        let committed = self.offsets.get(&partition);
        committed.map_or(Offset::ZERO, |committed| committed.offset)
    }

    /// The topics in which the group has committed offsets.
    pub fn topics(&self) -> impl Iterator<Item = TopicId> {
        let mut previous = None;
        let topics = self.offsets.keys().map(|partition| partition.topic);
        topics.filter(move |topic| previous.replace(*topic) != Some(*topic))
    }

    /// Whether the group has members, or offsets that wait for a transaction. Otherwise it is idle.
    pub fn is_in_use(&self) -> bool {
        !self.members.is_empty() || !self.pending.is_empty()
    }

    /// Whether the group is idle, and was not changed after `time`.
    pub fn is_idle_since(&self, time: Timestamp) -> bool {
        self.active_at <= time && !self.is_in_use()
    }

    /// When a command last changed the group.
    pub fn active_at(&self) -> Timestamp {
        self.active_at
    }

    /// The assigned partitions of each member: those that it holds or awaits, but not those that it releases.
    pub fn current_of_members(&self) -> BTreeMap<MemberId, BTreeSet<PartitionId>> {
        let current = |(id, member): (&MemberId, &Member)| {
            let held = member.held.keys().chain(&member.awaited);
            (id.clone(), held.copied().collect())
        };
        self.members.iter().map(current).collect()
    }
}

impl Member {
    /// The partitions that currently belong to this member only, including those to be released.
    pub fn holdings(&self) -> impl Iterator<Item = (PartitionId, Generation)> {
        let holdings = self.held.iter().chain(&self.revoked);
        holdings.map(|(partition, generation)| (*partition, *generation))
    }

    /// Whether the member may commit an offset of a partition that it received in this generation.
    pub fn has(&self, partition: PartitionId, generation: Generation) -> bool {
        let of = |holdings: &BTreeMap<_, _>| holdings.get(&partition) == Some(&generation);
        of(&self.held) || of(&self.revoked)
    }
}

impl Subscription {
    /// These topics, in any order.
    pub fn topics(mut topics: Vec<TopicName>) -> Self {
        topics.sort_unstable();
        topics.dedup();
        Self::Topics(topics)
    }

    pub(super) fn normalized(self) -> Self {
        match self {
            Self::Topics(topics) => Self::topics(topics),
            Self::Pattern(pattern) => Self::Pattern(pattern),
        }
    }

    pub(super) fn is_normal(&self) -> bool {
        match self {
            Self::Topics(topics) => topics.is_sorted_by(|one, next| one < next),
            Self::Pattern(_) => true,
        }
    }
}
