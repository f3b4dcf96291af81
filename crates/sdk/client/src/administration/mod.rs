//! The calls of [`Admin`], one file for each kind of resource. The public module `admin` exports them.

mod access;
mod archive;
pub(crate) mod cluster;
mod compaction;
pub(crate) mod connectors;
mod first_record;
mod group_lag;
mod groups;
mod manifests;
mod nodes;
mod offsets;
pub(crate) mod owners;
mod placement;
mod quotas;
mod recoveries;
pub(crate) mod replicas;
mod replication;
mod schemas;
mod stop_check;
mod subscription_backlog;
mod subscription_outcomes;
mod subscription_results;
mod subscription_selection;
mod subscription_state;
pub(crate) mod subscriptions;
mod topic_defaults;
pub(crate) mod topics;
mod transactions;
mod verifications;
pub(crate) mod zones;

use std::sync::Arc;
use std::time::Duration;

pub use access::{
    AccessAnswer, AccessQuestion, ChangedRules, KeySummary, TokenExplanation, TokenFinding,
};
pub use archive::{
    ArchiveDescription, ArchiveRole, ArchiveState, ArchivedPartition, KnownStandby, UnloadedTopic,
};
pub use cluster::KafkaNode;
pub(crate) use cluster::Scope;
pub use cluster::{
    ClusterDescription, NodeDescription, NodeHoldings, PartitionDescription, PartitionLeader,
    ReplicaDescription,
};
pub use compaction::CompactionDescription;
pub use connectors::{ChangeCounts, ConnectorPhase, ConnectorState, TableCopy};
pub use connectors::{
    ConnectorActivity, ConnectorDetails, ConnectorOffset, KeptSlot, NewConnector, OffsetChange,
    PartialTransaction,
};
pub use connectors::{
    ConnectorChange, ConnectorDescription, ConnectorFinding, ConnectorRequest, ConnectorsView,
    FindingLevel,
};
pub use first_record::FirstRecord;
pub use group_lag::PartitionLag;
pub use groups::{GroupDescription, GroupMember, GroupSummary, ListedGroup};
pub use manifests::{
    AppliedManifest, ApplyOptions, ConnectorSpec, Export, ExportedManifest, FieldChange, Manifest,
    RuleChanges, SubscriptionSpec, TopicChange, TopicChangeKind, TopicSpec, WorkChange,
};
pub use nodes::{NodeCondition, NodeReport};
pub use offsets::{PartitionOffset, SizeDeletion};
pub(crate) use owners::without_owners;
pub use owners::{AccessChange, AccessPreview, NewOwner, Owned, StoppedWork, WorkOwner};
pub use placement::{
    DutyChange, MoveSubject, PlacementChange, PlacementGoal, PlacementMove, PlacementOptions,
};
pub use quotas::{
    Quota, QuotaChange, QuotaChanges, QuotaOptions, QuotaUpdate, QuotaUsage, QuotaUse, StoredItem,
};
pub use recoveries::{MovedOffset, RecordLoss, RecoveredPartition, Recovery, TopicRecoveries};
pub use replicas::{
    AssignedTopic, FactorChange, MoveStatus, Reassignment, ReplicaChange, ReplicaGoal,
};
pub use replication::{GroupReplication, ReplicaLag, ReplicaState, ReplicatedGroup, Replication};
pub use schemas::{CheckedSchema, RegisteredSchema, SchemaVersion};
pub use stop_check::{StopCheck, StopObstacle, StopObstacleKind};
pub use subscription_backlog::{QueueProblem, QueueStatus, SubscriptionBacklog};
pub use subscription_outcomes::{RedriveOutcome, RequestDetails, RequestOutcome, RewindOutcome};
pub use subscription_results::{SubscriptionAnswer, SubscriptionResult, TestResult};
pub use subscription_selection::{FilterFailure, MessageTotals, SelectionStatus};
pub use subscription_state::{DeliveryAttempt, SubscriptionPhase, SubscriptionState};

pub use subscriptions::{
    DetailedSubscription, NewSubscription, RedriveOptions, SubscriptionDescription,
    SubscriptionDetails, SubscriptionRequest, SubscriptionStart, SubscriptionsView,
};
pub use topic_defaults::ChangedTopicDefaults;
pub use topics::TopicSettings;
pub use topics::{NewTopic, TopicDescription, TopicPartition, TopicSummary};
pub use transactions::{TransactionDescription, TransactionState, TransactionSummary};
pub use verifications::{
    DifferenceKind, KeyDifference, TableVerification, Verification, VerificationCounts,
    VerificationOutcome, VerifyOptions,
};
pub use zones::{GroupRisk, PlacementRisks};

use crate::core::Core;

/// Administers topics, consumer groups and the cluster. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Admin {
    core: Arc<Core>,
}

impl Admin {
    pub(crate) fn new(core: Arc<Core>) -> Self {
        Self { core }
    }

    pub(crate) fn core(&self) -> &Arc<Core> {
        &self.core
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
