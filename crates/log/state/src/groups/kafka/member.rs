//! The additional state of groups and members of Kafka's clients. The numbers of variants and fields must never change.

use std::collections::BTreeSet;

use bytes::Bytes;
use flotilla_types::{Generation, PartitionId};
use minicbor::{Decode, Encode};

use super::{AssignmentProtocol, Classic, stored};
use crate::groups::Member;

/// The protocol of the current members of a group, or of its last ones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub enum GroupProtocol {
    #[default]
    #[n(0)]
    Flotilla,
    #[n(1)]
    Classic(#[n(0)] Classic),
    #[n(2)]
    Consumer,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct KafkaMember {
    /// The `group.instance.id` of a static member, which keeps its partitions across a restart.
    #[n(0)]
    pub instance: Option<String>,
    #[n(1)]
    pub client_host: String,
    /// How long the group waits for this member in a rebalance.
    #[n(2)]
    pub rebalance_timeout_ms: u32,
    #[n(3)]
    pub role: Role,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Role {
    #[n(0)]
    Classic(#[n(0)] ClassicMember),
    #[n(1)]
    Consumer(#[n(0)] ConsumerMember),
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ClassicMember {
    #[n(0)]
    pub protocols: Vec<AssignmentProtocol>,
    /// Whether it has joined the next generation.
    #[n(1)]
    pub is_waiting: bool,
    #[cbor(n(2), with = "stored")]
    pub assignment: Bytes,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ConsumerMember {
    #[n(0)]
    pub assignor: Assignor,
    /// The epoch in which it joined. Earlier epochs belong to an earlier membership.
    #[cbor(n(1), with = "stored")]
    pub first_epoch: Generation,
    /// Increases with every change of `assigned`.
    #[cbor(n(2), with = "stored")]
    pub epoch: Generation,
    /// The partitions that it was last told to read.
    #[cbor(n(3), with = "stored")]
    pub assigned: BTreeSet<PartitionId>,
    /// The partitions that it was told to read earlier, and may still read.
    #[cbor(n(4), with = "stored")]
    pub revoking: BTreeSet<PartitionId>,
    /// Whether a new member with the same instance id may replace it.
    #[n(5)]
    pub is_suspended: bool,
}

/// How the coordinator assigns partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Assignor {
    /// Evenly, with as few changes as possible.
    #[n(0)]
    Uniform,
    /// Partitions with the same index go to the same member.
    #[n(1)]
    Range,
}

impl ClassicMember {
    /// Its metadata for an assignment protocol, if it supports that protocol.
    pub fn metadata(&self, protocol: &str) -> Option<&Bytes> {
        let found = self.protocols.iter().find(|one| one.name == protocol);
        found.map(|found| &found.metadata)
    }
}

impl Member {
    pub fn instance(&self) -> Option<&str> {
        self.kafka.as_ref()?.instance.as_deref()
    }

    pub fn classic(&self) -> Option<&ClassicMember> {
        match &self.kafka.as_ref()?.role {
            Role::Classic(classic) => Some(classic),
            Role::Consumer(_) => None,
        }
    }

    pub fn consumer(&self) -> Option<&ConsumerMember> {
        match &self.kafka.as_ref()?.role {
            Role::Consumer(consumer) => Some(consumer),
            Role::Classic(_) => None,
        }
    }

    pub(super) fn classic_mut(&mut self) -> Option<&mut ClassicMember> {
        match &mut self.kafka.as_mut()?.role {
            Role::Classic(classic) => Some(classic),
            Role::Consumer(_) => None,
        }
    }

    pub(super) fn consumer_mut(&mut self) -> Option<&mut ConsumerMember> {
        match &mut self.kafka.as_mut()?.role {
            Role::Consumer(consumer) => Some(consumer),
            Role::Classic(_) => None,
        }
    }
}
