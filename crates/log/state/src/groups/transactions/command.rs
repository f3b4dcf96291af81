//! The commands for transactions. The numbers of variants and fields must never change.

use std::collections::BTreeSet;

use flotilla_types::{GroupId, ProducerId, Timestamp};
use minicbor::{Decode, Encode};

use super::{Participants, Producer, TransactionalId};
use crate::groups::kafka::{KafkaCommit, MemberClaim};
use crate::groups::stored;
use crate::transaction::{TransactionNumber, Verdict};

/// A command for the coordinator of a transactional id.
///
/// `spare` is a producer id that was never used. A command that needs one and has none is rejected.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum TransactionCommand {
    /// Fences the current producer, and aborts its open transaction.
    #[n(0)]
    Init {
        #[cbor(n(0), with = "stored")]
        id: TransactionalId,
        #[n(1)]
        timeout_ms: u32,
        /// Set if the producer only needs a new epoch, and must not take over from another one.
        #[n(2)]
        current: Option<Producer>,
        #[cbor(n(3), with = "stored")]
        spare: Option<ProducerId>,
    },
    /// Adds participants, and opens a transaction if there is none.
    #[n(1)]
    Enlist {
        #[cbor(n(0), with = "stored")]
        id: TransactionalId,
        #[n(1)]
        producer: Producer,
        #[n(2)]
        participants: Participants,
        /// The previous transaction, if all of its markers are stored. This saves a `Finish`.
        #[cbor(n(3), with = "stored")]
        finished: Option<TransactionNumber>,
    },
    /// The producer ends its transaction.
    #[n(2)]
    Decide {
        #[cbor(n(0), with = "stored")]
        id: TransactionalId,
        #[n(1)]
        decision: Decision,
        #[cbor(n(2), with = "stored")]
        spare: Option<ProducerId>,
    },
    /// Aborts a transaction if it is still open, and fences its producer.
    #[n(3)]
    Abort {
        #[cbor(n(0), with = "stored")]
        id: TransactionalId,
        #[cbor(n(1), with = "stored")]
        number: TransactionNumber,
        #[cbor(n(2), with = "stored")]
        spare: Option<ProducerId>,
    },
    /// All markers of these transactions are stored.
    #[n(4)]
    Finish {
        #[cbor(n(0), with = "stored")]
        numbers: BTreeSet<TransactionNumber>,
    },
    /// Forgets the transactional ids without a transaction that were last used before this time.
    #[n(5)]
    Forget {
        #[cbor(n(0), with = "stored")]
        before: Timestamp,
    },
    /// Like `Init`, for an id that commits at most one transaction. It is rejected after that commit.
    #[n(6)]
    InitOnce {
        #[cbor(n(0), with = "stored")]
        id: TransactionalId,
        #[n(1)]
        timeout_ms: u32,
        #[cbor(n(2), with = "stored")]
        spare: Option<ProducerId>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Decision {
    #[n(0)]
    pub producer: Producer,
    #[cbor(n(1), with = "stored")]
    pub verdict: Verdict,
    /// Whether the producer gets a new epoch, so that a late copy of its request cannot end the next transaction.
    #[n(2)]
    pub raises_epoch: bool,
    /// If set, no other transaction is ended.
    #[cbor(n(3), with = "stored")]
    pub number: Option<TransactionNumber>,
}

/// A command for a consumer group that takes part in a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ParticipantCommand {
    #[cbor(n(0), with = "stored")]
    pub group: GroupId,
    #[cbor(n(1), with = "stored")]
    pub number: TransactionNumber,
    #[cbor(n(2), with = "stored")]
    pub producer: ProducerId,
    #[n(3)]
    pub step: ParticipantStep,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ParticipantStep {
    /// Keeps offsets until the verdict.
    #[n(0)]
    Stage {
        /// Without a member, the members of the group are not checked.
        #[n(0)]
        claim: Option<MemberClaim>,
        /// Those without an offset are ignored.
        #[n(1)]
        commits: Vec<KafkaCommit>,
    },
    /// Stores or drops the offsets.
    #[n(1)]
    Mark(#[cbor(n(0), with = "stored")] Verdict),
    /// Like `Stage`, but refused with `UnknownMember` if the group has members.
    #[n(2)]
    StageIfEmpty(#[n(0)] Vec<KafkaCommit>),
}
