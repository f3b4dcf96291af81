//! Administration: topics, schemas, manifests, nodes and replica placement, consumer groups, offsets and access
//! control.
//!
//! Any node handles these calls. Read-only calls are retried on other nodes until the deadline. Calls that make
//! changes are retried only after errors that are definite (the request was not applied).

pub use crate::administration::ChangedTopicDefaults;
pub use crate::administration::{
    AccessAnswer, AccessQuestion, Admin, AppliedManifest, ApplyOptions, ChangeCounts, ChangedRules,
    CheckedSchema, ClusterDescription, CompactionDescription, ConnectorChange,
    ConnectorDescription, ConnectorFinding, ConnectorPhase, ConnectorRequest, ConnectorSpec,
    ConnectorState, ConnectorsView, DeliveryAttempt, DutyChange, ExportedManifest, FieldChange,
    FindingLevel, GroupDescription, GroupMember, GroupSummary, KeySummary, ListedGroup, Manifest,
    MoveSubject, NewSubscription, NewTopic, NodeDescription, NodeHoldings, NodeReport,
    PartitionDescription, PartitionLag, PartitionLeader, PartitionOffset, PlacementChange,
    PlacementGoal, PlacementMove, PlacementOptions, RedriveOptions, RegisteredSchema,
    ReplicaDescription, SchemaVersion, SizeDeletion, SubscriptionAnswer, SubscriptionDescription,
    SubscriptionPhase, SubscriptionRequest, SubscriptionResult, SubscriptionSpec,
    SubscriptionStart, SubscriptionState, SubscriptionsView, TableCopy, TestResult,
    TokenExplanation, TokenFinding, TopicChange, TopicChangeKind, TopicDescription, TopicPartition,
    TopicSpec, TopicSummary, WorkChange,
};
pub use crate::administration::{AccessChange, AccessPreview, NewOwner, StoppedWork, WorkOwner};
pub use crate::administration::{
    ArchiveDescription, ArchiveRole, ArchiveState, ArchivedPartition, KnownStandby, UnloadedTopic,
};
pub use crate::administration::{
    AssignedTopic, FactorChange, GroupRisk, MoveStatus, PlacementRisks, Reassignment,
    ReplicaChange, ReplicaGoal,
};
pub use crate::administration::{
    ConnectorActivity, ConnectorDetails, ConnectorOffset, KeptSlot, NewConnector, OffsetChange,
    PartialTransaction,
};
pub use crate::administration::{
    DetailedSubscription, FilterFailure, MessageTotals, QueueProblem, QueueStatus, SelectionStatus,
    SubscriptionBacklog, SubscriptionDetails,
};
pub use crate::administration::{
    DifferenceKind, KeyDifference, TableVerification, Verification, VerificationCounts,
    VerificationOutcome, VerifyOptions,
};
pub use crate::administration::{
    Export, FirstRecord, GroupReplication, NodeCondition, ReplicaLag, ReplicaState,
    ReplicatedGroup, Replication, StopCheck, StopObstacle, StopObstacleKind,
};
#[doc(hidden)]
pub use crate::administration::{KafkaNode, Owned, TopicSettings};
pub use crate::administration::{
    MovedOffset, RecordLoss, RecoveredPartition, Recovery, TopicRecoveries,
};
pub use crate::administration::{
    Quota, QuotaChange, QuotaChanges, QuotaOptions, QuotaUpdate, QuotaUsage, QuotaUse, RuleChanges,
    StoredItem,
};
pub use crate::administration::{RedriveOutcome, RequestDetails, RequestOutcome, RewindOutcome};
pub use crate::administration::{TransactionDescription, TransactionState, TransactionSummary};
#[doc(hidden)]
pub use crate::dead_letter::{
    DEAD_LETTER_ATTEMPTS_HEADER, DEAD_LETTER_OFFSET_HEADER, DEAD_LETTER_PARTITION_HEADER,
    DEAD_LETTER_PUBLISH_TIME_HEADER, DEAD_LETTER_REASON_HEADER, DEAD_LETTER_TOPIC_HEADER,
};
pub use crate::diagnostics::IdSuffix;
pub use crate::diagnostics::{
    AttemptOutcome, CaptureTrace, ClusterSurvey, DeadLetters, DeliveryState, DeliveryStep,
    DeliveryStepKind, DeliveryTrace, FoundTraces, GroupLag, History, HistoryQuery, HistorySeries,
    HistoryValues, MessagePosition, MessageSearch, MessageTrace, ScheduledOrigin, Searched,
    ServiceDeadLetter, ServiceMessageState, ServiceTrace, StoredMessage, SubscriptionTrace,
    Surveyor, TimelineEvent, TimelineEventKind, TopicSurvey, Trend,
};
#[doc(hidden)]
pub use flotilla_protocol::topics::integration_of;
