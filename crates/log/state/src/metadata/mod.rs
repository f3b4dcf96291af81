//! The state machine of the metadata group: nodes, topics and the placement of their partitions.
//!
//! Every node has a copy of this state and uses it for routing. The placement of new partitions is computed when a
//! command is applied, from the state alone, so that all nodes get the same result. Moves of replicas are planned
//! in advance, for exactly one version of the placement.
//!
//! The state also contains access rules and keys, but this module does not check them.
//!
//! The state contains the preferred leader of each partition, but not the current one: leadership changes without a
//! command, and each Raft group knows its leader. It also does not contain which nodes are running.

mod access;
mod access_image;
mod apply;
mod archive_info;
mod command;
mod command_body;
mod format_level;
mod image;
mod kafka_admin;
mod moves;
mod node;
mod outcome;
mod placement;
mod quotas;
mod recovery;
mod repairs;
mod replicas;
mod restore;
mod staging;
mod state;
mod subjects;
mod topic;
mod topic_defaults;
mod totals;
mod work;

#[cfg(test)]
mod access_test;
#[cfg(test)]
mod apply_test;
#[cfg(test)]
mod model_test;
#[cfg(test)]
mod moves_test;
#[cfg(test)]
mod test_commands;

pub use archive_info::{
    ArchiveInfo, ArchiveInfoCommand, ArchiveStanding, Graft, Promotion, PromotionReport,
    WriterStart,
};
pub use command::MetadataCommand;
pub use flotilla_types::NodeDuty;
pub use format_level::FormatLevel;
pub use kafka_admin::{GroupSettings, KafkaAdminCommand};
pub use node::Node;
pub use outcome::{Applied, MetadataChange, MetadataOutcome, MetadataRejection};
pub use placement::{
    Assignment, Availability, Goal, GroupRisk, LeaderTransfer, Plan, PlanError, PlanWarning,
    PlannedMove, ReplicaGoal,
};
pub use quotas::{OnBehalf, QuotaTable, QuotaUpdate};
pub use recovery::Succession;
pub use repairs::{DamagedReplica, GivenUpRecords, RepairCommand, Repairs};
pub use replicas::{ChosenReplicas, NewFactor, ReplicaCommand, Zone, Zones};
pub use restore::{
    OWN_TOPICS, Restore, RestoreCommand, RestorePlan, RestoreScope, RestoreSource, RestoredTopic,
    Takeover,
};
pub use staging::TransactionPart;
pub use state::MetadataState;
pub use subjects::{
    Deletion, Import, NewSchema, RegisteredSchema, Registration, SchemaDigest, SchemaMetadata,
    SchemaReference, SettingsChange, Subject, SubjectCommand, SubjectRejection, SubjectSettings,
    SubjectTable, SubjectVersion,
};
pub use topic::{Partition, Predecessor, SchemaVersion, Topic};
pub use work::{Work, WorkCommand, WorkId, WorkKind, WorkOwner, WorkTable};
