//! Identifiers. Each has its own type, so that they cannot be mixed up.

use std::fmt;

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};

/// Defines a numeric identifier without arithmetic and without implicit conversions.
macro_rules! id {
    ($(#[$doc:meta])* $name:ident($repr:ty)) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name($repr);

        impl $name {
            pub const fn new(value: $repr) -> Self {
                Self(value)
            }

            pub const fn get(self) -> $repr {
                self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}
pub(crate) use id;

id! {
    /// Id of a node (a server process), from 1. The operator assigns it. It is never reused in a cluster.
    NodeId(u64)
}
id! {
    /// A random number that is chosen when a cluster is founded. It distinguishes clusters with the same name.
    FoundingId(u64)
}
id! {
    /// Id of a topic. A topic that is deleted and created again gets a new id.
    TopicId(u64)
}
id! {
    /// Index of a partition within its topic, from 0.
    PartitionIndex(u32)
}
id! {
    /// Id of a raft group. Allocated by the metadata group and never reused.
    RaftGroupId(u32)
}
id! {
    /// Raft term. At most one node leads in a term.
    Term(u64)
}
id! {
    /// The raft term as shown to users. It increases with each leader of a partition.
    LeaderEpoch(u64)
}
id! {
    /// Version of the partition assignment of a consumer group. It only increases.
    Generation(u64)
}
id! {
    /// Id of an idempotent producer.
    ProducerId(u64)
}
id! {
    /// Epoch of an idempotent producer. A newer epoch fences the older ones. 0 to 32,767.
    ProducerEpoch(u16)
}
id! {
    /// Sequence number of the first record of a batch, per producer, epoch and partition. It wraps from
    /// 2,147,483,647 to 0, as in Kafka.
    Sequence(u32)
}

id! {
    /// Fencing token of a job owner. Later owners of the same job have greater tokens, so the systems that an
    /// owner writes to can refuse earlier owners.
    FencingToken(u64)
}

impl FencingToken {
    const COUNT_BITS: u32 = 48;

    /// The `count`-th token of a coordinator. Tokens of different coordinators are distinct but not ordered in
    /// time. That is sufficient, because a job never changes its coordinator.
    pub const fn of_coordinator(number: u8, count: u64) -> Self {
        Self(((number as u64) << Self::COUNT_BITS) | (count % (1 << Self::COUNT_BITS)))
    }

    pub const fn coordinator(self) -> u8 {
        (self.0 >> Self::COUNT_BITS) as u8
    }

    /// The position of this token among the tokens of its coordinator.
    pub const fn count(self) -> u64 {
        self.0 % (1 << Self::COUNT_BITS)
    }

    /// Whether a coordinator can have issued this token.
    pub const fn is_possible(self) -> bool {
        self.0 >> (Self::COUNT_BITS + u8::BITS) == 0 && self.count() > 0
    }
}

impl ProducerId {
    /// Ids from this value on belong to job owners.
    pub const OWNED: u64 = 1 << 62;

    /// The id of the producer that writes on behalf of a job owner.
    pub const fn owned(token: FencingToken) -> Self {
        Self(Self::OWNED | token.0)
    }

    /// The token of the job ownership under which the producer writes, if any.
    pub const fn token(self) -> Option<FencingToken> {
        if self.0 & Self::OWNED == 0 {
            return None;
        }
        Some(FencingToken(self.0 & !Self::OWNED))
    }
}

impl RaftGroupId {
    /// The raft group that holds nodes, topics and placements. It exists in every cluster.
    pub const METADATA: Self = Self::new(0);
}

impl Sequence {
    const MODULUS: u32 = 1 << 31;

    /// The sequence number `count` records later.
    #[must_use]
    pub const fn advance(self, count: u32) -> Self {
        Self((self.0 % Self::MODULUS).wrapping_add(count % Self::MODULUS) % Self::MODULUS)
    }
}

impl Term {
    pub const fn to_leader_epoch(self) -> LeaderEpoch {
        LeaderEpoch::new(self.0)
    }
}

impl LeaderEpoch {
    const RECOVERY_SHIFT: u32 = 24;

    /// The first epoch after the `number`-th recovery from a lost majority, from 1. No lost node has reached it.
    pub const fn after_recovery(number: u32) -> Self {
        Self((number as u64) << Self::RECOVERY_SHIFT)
    }

    /// The number of the last recovery before this epoch, or 0.
    pub const fn recovery(self) -> u32 {
        (self.0 >> Self::RECOVERY_SHIFT) as u32
    }

    pub const fn to_term(self) -> Term {
        Term::new(self.0)
    }
}

/// Identifies a partition: topic id and partition index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionId {
    pub topic: TopicId,
    pub index: PartitionIndex,
}

impl fmt::Display for PartitionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.topic, self.index)
    }
}

/// Id of a cluster: 16 bytes, derived from the cluster's name, so that nodes that are started with the same
/// name find each other (a version 5 UUID).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId([u8; 16]);

impl ClusterId {
    pub const fn new(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    pub const fn to_bytes(self) -> [u8; 16] {
        self.0
    }

    /// Parses the 32 hexadecimal digits that `Display` writes.
    pub fn parse(text: &str) -> Option<Self> {
        let mut digits: [u8; 32] = text.as_bytes().try_into().ok()?;
        // As in released versions, a plus sign may replace the leading zero of a byte.
        for digit in digits.iter_mut().step_by(2).filter(|digit| **digit == b'+') {
            *digit = b'0';
        }
        let bytes = HEXLOWER_PERMISSIVE.decode(&digits).ok()?;
        bytes.try_into().ok().map(Self)
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&HEXLOWER.encode(&self.0))
    }
}

impl fmt::Debug for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ClusterId({self})")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_read_back_from_the_id_of_its_producer() {
        let token = FencingToken::of_coordinator(15, 7);
        assert_eq!((token.coordinator(), token.count()), (15, 7));
        assert!(token.is_possible());
        assert_eq!(ProducerId::owned(token).token(), Some(token));
        assert!(i64::try_from(ProducerId::owned(token).get()).is_ok());
        assert_eq!(ProducerId::new(7).token(), None);
        assert!(!FencingToken::new(0).is_possible());
        assert!(!FencingToken::new(u64::MAX).is_possible());
    }

    #[test]
    fn sequence_wraps_where_kafka_wraps() {
        assert_eq!(Sequence::new(0x7fff_ffff).advance(1), Sequence::new(0));
        assert_eq!(Sequence::new(5).advance(7), Sequence::new(12));
    }

    #[test]
    fn cluster_id_round_trips() {
        let id = ClusterId::new([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 254, 255]);
        assert_eq!(ClusterId::parse(&id.to_string()), Some(id));
        assert_eq!(ClusterId::parse("zz"), None);
    }
}
