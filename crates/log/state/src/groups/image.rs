//! Encodes the groups, jobs, services and transactions of a coordinator. The result is its Raft snapshot, and the state
//! from which a node starts.
//!
//! Decoding checks the invariants of the module for every group. Damage that no checksum detected can therefore not
//! cause two members to read one partition.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_types::{
    Defect, Generation, GroupId, MemberId, Offset, PartitionId, Timestamp, TopicId,
};
use minicbor::{Decode, Encode};

use super::bodies::{
    HoldingBody, InterestBody, PartitionBody, SubscriptionBody, group_id, member_id, partition_id,
};
use super::group::CommitOrder;
use super::jobs::{Jobs, JobsImage};
use super::kafka::{GroupProtocol, KafkaMember};
use super::services::Services;
use super::settling::Settled;
use super::state::ids_in_use;
use super::transactions::{EndedNumbers, PendingOffsets, TransactionsImage};
use super::{CommittedOffset, CoordinatorState, Group, Member};
use crate::image_parts::ImageParts;
use crate::limits::{COORDINATOR_GROUPS_MAX, GROUP_MEMBERS_MAX, GROUP_OFFSETS_MAX};
use crate::{DecodeError, wire};

const FORMAT: u8 = 1;
pub(super) const WHAT: &str = "coordinator image";

/// Counters never reach this limit, so they cannot overflow.
pub(super) const COUNT_MAX: u64 = i64::MAX as u64;

#[derive(Encode, Decode)]
struct StateImage {
    #[n(0)]
    joins: u64,
    #[n(1)]
    groups: Vec<GroupImage>,
    #[n(2)]
    jobs: JobsImage,
    #[n(3)]
    swept_at_ms: Option<i64>,
    /// `None` if there has never been a service.
    #[n(4)]
    services: Option<Services>,
    /// These two are `None` if they are empty, as before format level 2.
    #[n(5)]
    transactions: Option<TransactionsImage>,
    #[n(6)]
    ended: Option<EndedNumbers>,
    #[n(7)]
    restoring: Option<ImageParts>,
    #[n(8)]
    restored: Option<u64>,
}

/// All lists are sorted.
#[derive(Encode, Decode)]
struct GroupImage {
    #[n(0)]
    id: String,
    #[n(1)]
    membership_version: u64,
    #[n(2)]
    generation: u64,
    #[n(3)]
    last_assignment_version: u64,
    #[n(4)]
    active_at_ms: i64,
    #[n(5)]
    members: Vec<MemberImage>,
    #[n(6)]
    offsets: Vec<OffsetImage>,
    /// `None` means empty, as before format level 1.
    #[n(7)]
    settled: Option<SettledImage>,
    /// `None` means our own protocol, as before format level 1.
    #[n(8)]
    protocol: Option<GroupProtocol>,
    #[n(15)]
    full_name: Option<String>,
    /// `None` means empty, as before format level 2.
    #[n(9)]
    pending: Option<PendingOffsets>,
}

#[derive(Encode, Decode)]
struct SettledImage {
    #[n(0)]
    topics: Vec<(u64, u32)>,
    #[n(1)]
    interests: Vec<InterestBody>,
}

#[derive(Encode, Decode)]
struct MemberImage {
    #[n(0)]
    id: String,
    #[n(1)]
    joined: u64,
    #[n(2)]
    client_name: String,
    #[n(3)]
    session_timeout_ms: u32,
    #[n(4)]
    subscription: SubscriptionBody,
    #[n(5)]
    assignment_version: u64,
    #[n(6)]
    held: Vec<HoldingBody>,
    #[n(7)]
    revoked: Vec<HoldingBody>,
    #[n(8)]
    awaited: Vec<PartitionBody>,
    #[n(9)]
    kafka: Option<KafkaMember>,
}

#[derive(Encode, Decode)]
struct OffsetImage {
    #[n(0)]
    topic: u64,
    #[n(1)]
    index: u32,
    #[n(2)]
    offset: u64,
    #[n(3)]
    committed_at_ms: i64,
    #[n(4)]
    metadata: String,
    #[n(5)]
    leader_epoch: Option<u32>,
    #[n(6)]
    order: Option<CommitOrder>,
}

impl CoordinatorState {
    /// Equal states have equal encodings.
    pub fn encode(&self) -> Vec<u8> {
        let image = StateImage {
            joins: self.joins,
            groups: self
                .groups
                .iter()
                .map(|(id, group)| group_image(id, group))
                .collect(),
            jobs: JobsImage::new(&self.jobs),
            swept_at_ms: self.swept_at.map(Timestamp::as_millis),
            services: (self.services != Services::default()).then(|| self.services.clone()),
            transactions: TransactionsImage::new(&self.transactions),
            ended: (!self.ended.is_empty()).then(|| self.ended.clone()),
            restoring: self.restoring.clone(),
            restored: self.restored,
        };
        wire::encode(FORMAT, &image)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let image: StateImage = wire::decode(WHAT, FORMAT, bytes)?;
        ensure(image.joins <= COUNT_MAX, "a counter is out of range")?;
        ensure(
            image.groups.len() <= COORDINATOR_GROUPS_MAX,
            "there are too many groups",
        )?;
        let groups = image.groups.into_iter().map(read_group);
        let groups = ascending(groups, "groups are out of order")?;
        let mut joins = BTreeSet::new();
        for member in groups.values().flat_map(|group| group.members.values()) {
            ensure(
                (1..=image.joins).contains(&member.joined) && joins.insert(member.joined),
                "the number of a join is invalid",
            )?;
        }
        Ok(Self {
            joins: image.joins,
            in_use: ids_in_use(&groups),
            groups,
            jobs: if Defect::ForgetTokens.is_planted() {
                Jobs::default()
            } else {
                image.jobs.read()?
            },
            services: image.services.unwrap_or_default().verify()?,
            transactions: image.transactions.unwrap_or_default().read()?,
            ended: image.ended.unwrap_or_default(),
            restoring: image.restoring,
            restored: image.restored,
            swept_at: image.swept_at_ms.map(Timestamp::from_millis),
        })
    }
}

fn group_image(id: &GroupId, group: &Group) -> GroupImage {
    GroupImage {
        id: id.to_string(),
        membership_version: group.membership_version,
        generation: group.generation.get(),
        last_assignment_version: group.last_assignment_version,
        active_at_ms: group.active_at.as_millis(),
        members: group
            .members
            .iter()
            .map(|(id, member)| member_image(id, member))
            .collect(),
        offsets: group
            .offsets
            .iter()
            .map(|(partition, committed)| offset_image(partition, committed))
            .collect(),
        settled: settled_image(&group.settled),
        protocol: (group.protocol != GroupProtocol::Flotilla).then(|| group.protocol.clone()),
        full_name: group.full_name.clone(),
        pending: (!group.pending.is_empty()).then(|| group.pending.clone()),
    }
}

fn settled_image(settled: &Settled) -> Option<SettledImage> {
    if *settled == Settled::default() {
        return None;
    }
    let topics = settled.topics.iter();
    let interests = settled
        .interests
        .iter()
        .map(|(interest, next)| InterestBody::new(interest, *next));
    Some(SettledImage {
        topics: topics.map(|(topic, count)| (topic.get(), *count)).collect(),
        interests: interests.collect(),
    })
}

fn read_settled(image: SettledImage) -> Result<Settled, DecodeError> {
    let topics = image
        .topics
        .into_iter()
        .map(|(topic, count)| Ok((TopicId::new(topic), count)));
    let interests = image
        .interests
        .into_iter()
        .map(|interest| interest.read(WHAT));
    Ok(Settled {
        topics: ascending(topics, "settled topics are out of order")?,
        interests: ascending(interests, "subscriptions are out of order")?,
    })
}

fn read_group(image: GroupImage) -> Result<(GroupId, Group), DecodeError> {
    // A transaction stores its offsets even if the group has filled up in the meantime.
    ensure(
        image.members.len() <= GROUP_MEMBERS_MAX && image.offsets.len() <= 2 * GROUP_OFFSETS_MAX,
        "a group is too large",
    )?;
    let counters = [
        image.membership_version,
        image.generation,
        image.last_assignment_version,
    ];
    ensure(
        counters.into_iter().all(|counter| counter <= COUNT_MAX),
        "a counter is out of range",
    )?;
    let members = image.members.into_iter().map(read_member);
    let forgets_offsets = Defect::ForgetOffsets.is_planted();
    let offsets = image
        .offsets
        .into_iter()
        .filter(|_| !forgets_offsets)
        .map(|offset| Ok(read_offset(offset)));
    let group = Group {
        membership_version: image.membership_version,
        generation: Generation::new(image.generation),
        members: ascending(members, "members are out of order")?,
        offsets: ascending(offsets, "committed offsets are out of order")?,
        active_at: Timestamp::from_millis(image.active_at_ms),
        last_assignment_version: image.last_assignment_version,
        settled: image
            .settled
            .map(read_settled)
            .transpose()?
            .unwrap_or_default(),
        protocol: image.protocol.unwrap_or_default(),
        full_name: image.full_name,
        pending: image.pending.unwrap_or_default(),
    };
    ensure(group.has_one_protocol(), "members use different protocols")?;
    check_versions(&group)?;
    check_holdings(&group)?;
    Ok((group_id(WHAT, &image.id)?, group))
}

fn check_versions(group: &Group) -> Result<(), DecodeError> {
    let mut versions = BTreeSet::new();
    for member in group.members.values() {
        let version = member.assignment_version;
        ensure(
            (1..=group.last_assignment_version).contains(&version) && versions.insert(version),
            "an assignment version is invalid",
        )?;
    }
    Ok(())
}

fn check_holdings(group: &Group) -> Result<(), DecodeError> {
    let mut holders = BTreeSet::new();
    for (partition, generation) in group.members.values().flat_map(Member::holdings) {
        ensure(
            generation <= group.generation,
            "a partition is held in a future generation",
        )?;
        ensure(holders.insert(partition), "a partition is held twice")?;
    }
    let revoked = group.members.values().flat_map(|member| &member.revoked);
    let mut revoked: BTreeMap<_, _> = revoked.collect();
    for member in group.members.values() {
        for partition in &member.awaited {
            let generation = revoked.remove(partition);
            ensure(
                generation.is_some_and(|generation| *generation < group.generation)
                    && !member.revoked.contains_key(partition),
                "a partition is awaited that no other member gives up",
            )?;
        }
    }
    Ok(())
}

fn member_image(id: &MemberId, member: &Member) -> MemberImage {
    let holdings = |holdings: &BTreeMap<PartitionId, Generation>| {
        holdings
            .iter()
            .map(|(of, since)| HoldingBody::new(*of, *since))
            .collect()
    };
    let awaited = member.awaited.iter().copied().map(PartitionBody::new);
    MemberImage {
        id: id.to_string(),
        joined: member.joined,
        client_name: member.client_name.clone(),
        session_timeout_ms: member.session_timeout_ms,
        subscription: SubscriptionBody::new(&member.subscription),
        assignment_version: member.assignment_version,
        held: holdings(&member.held),
        revoked: holdings(&member.revoked),
        awaited: awaited.collect(),
        kafka: member.kafka.clone(),
    }
}

fn read_member(image: MemberImage) -> Result<(MemberId, Member), DecodeError> {
    let subscription = image.subscription.read(WHAT)?;
    ensure(
        subscription.is_normal(),
        "the topics of a subscription are out of order",
    )?;
    let holdings = |holdings: &[HoldingBody]| {
        let holdings = holdings.iter().map(|holding| Ok(holding.read()));
        ascending(holdings, "partitions are out of order")
    };
    let awaited = image.awaited.iter().map(|awaited| Ok((awaited.read(), ())));
    let awaited = ascending(awaited, "partitions are out of order")?;
    let member = Member {
        joined: image.joined,
        client_name: image.client_name,
        session_timeout_ms: image.session_timeout_ms,
        subscription,
        assignment_version: image.assignment_version,
        held: holdings(&image.held)?,
        revoked: holdings(&image.revoked)?,
        awaited: awaited.into_keys().collect(),
        kafka: image.kafka,
    };
    Ok((member_id(WHAT, &image.id)?, member))
}

fn offset_image(partition: &PartitionId, committed: &CommittedOffset) -> OffsetImage {
    OffsetImage {
        topic: partition.topic.get(),
        index: partition.index.get(),
        offset: committed.offset.get(),
        committed_at_ms: committed.committed_at.as_millis(),
        metadata: committed.metadata.clone(),
        leader_epoch: committed.leader_epoch,
        order: committed.order,
    }
}

fn read_offset(image: OffsetImage) -> (PartitionId, CommittedOffset) {
    let committed = CommittedOffset {
        offset: Offset::new(image.offset),
        metadata: image.metadata,
        committed_at: Timestamp::from_millis(image.committed_at_ms),
        leader_epoch: image.leader_epoch,
        order: image.order,
    };
    (partition_id(image.topic, image.index), committed)
}

/// Creates a map from entries that must be sorted and unique. Equal states therefore have equal encodings.
pub(super) fn ascending<K: Ord, V>(
    entries: impl Iterator<Item = Result<(K, V), DecodeError>>,
    contradiction: &'static str,
) -> Result<BTreeMap<K, V>, DecodeError> {
    let entries = entries.collect::<Result<Vec<_>, _>>()?;
    ensure(
        entries.is_sorted_by(|(one, _), (next, _)| one < next),
        contradiction,
    )?;
    Ok(entries.into_iter().collect())
}

pub(super) fn ensure(holds: bool, contradiction: &'static str) -> Result<(), DecodeError> {
    wire::ensure(WHAT, holds, contradiction)
}
