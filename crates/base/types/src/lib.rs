//! Common types of Flotilla: names, ids, log positions, error codes, and the limits that several crates share.
//!
//! All other crates use these types. This crate does no I/O, has no clock and no async runtime, and depends on
//! no other crate of the workspace.

mod caller_credentials;
#[doc(hidden)]
pub mod capture_headers;
mod cluster;
mod defect;
mod error_chain;
mod error_code;
#[doc(hidden)]
pub mod group_names;
mod ids;
#[doc(hidden)]
pub mod internal_names;
#[doc(hidden)]
pub mod invariant;
#[doc(hidden)]
pub mod kafka_acl;
#[doc(hidden)]
pub mod kafka_user;
mod key_hash;
pub mod limits;
mod lineage;
mod log;
mod memory;
mod message_id;
mod names;
mod percent;
mod principal;
mod schema_compatibility;
mod source_position;
mod subject;
mod time;

pub use caller_credentials::{CallerCredentials, CertificateIdentity, bearer};
pub use cluster::{NodeAddresses, NodeDuty, PartitionStatus};
pub use defect::Defect;
pub use error_chain::ErrorChain;
pub use error_code::ErrorCode;
pub use ids::{
    ClusterId, FencingToken, FoundingId, Generation, LeaderEpoch, NodeId, PartitionId,
    PartitionIndex, ProducerEpoch, ProducerId, RaftGroupId, Sequence, Term, TopicId,
};
pub use key_hash::partition_of_key;
pub use lineage::{Incarnation, Lineage};
pub use log::{LogId, LogIndex, Offset};
pub use memory::keep_freed_memory;
pub use message_id::{MessageId, MessageIdError};
pub use names::{
    GroupId, InstanceId, JobName, KeyName, MemberId, NameError, NameFault, NameKind, ServiceType,
    TopicName, WorkName,
};
pub use principal::{Principal, PrincipalError, PrincipalKind};
pub use schema_compatibility::{SchemaCompatibility, SchemaCompatibilityError};
pub use source_position::{SourcePosition, SourcePositionError};
pub use subject::{
    CompatibilityLevel, SchemaGuid, SchemaId, SchemaType, SubjectError, SubjectMode, SubjectName,
};
pub use time::Timestamp;
