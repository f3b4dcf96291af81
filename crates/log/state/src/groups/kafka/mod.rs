//! Groups of Kafka's clients. They have the members, sessions, generations and committed offsets of all groups, and one of
//! two protocols to assign partitions:
//!
//! | Protocol | Assignment |
//! |---|---|
//! | classic | one member computes it from the metadata of all members |
//! | consumer | the coordinator computes it, as for our own clients (KIP-848) |
//!
//! All members of a group use the same protocol. A group without members can change it, and keeps its offsets.
//!
//! Every step of a rebalance is replicated, so a new leader of the coordinator continues it. From format level 1 on.

mod apply;
mod classic;
mod command;
mod consumer;
mod member;
mod refusal;

#[cfg(test)]
mod apply_test;

use super::stored;

pub use classic::{Classic, Phase};
pub use command::{
    Applicant, AssignmentProtocol, ClassicShare, KafkaCommand, KafkaCommit, MemberClaim,
};
pub use member::{Assignor, ClassicMember, ConsumerMember, GroupProtocol, KafkaMember, Role};
pub use refusal::KafkaRejection;
