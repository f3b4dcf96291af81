//! Administration: topics, schemas, manifests, nodes and replica placement, consumer groups, offsets and access
//! control.
//!
//! Any node answers these calls. Read-only calls are retried on other nodes until the deadline. Calls that make
//! changes are retried only after errors that are definite (the request was not applied).

mod access;
mod capture_trace;
mod cluster;
mod compaction;
mod connector_state;
mod connectors;
mod dead_letter;
mod delivery_trace;
mod group_lag;
mod groups;
mod history;
mod manifests;
mod message_search;
mod nodes;
mod offsets;
mod placement;
mod schemas;
mod service_trace;
mod subscription_answers;
mod subscription_state;
mod subscriptions;
mod survey;
mod timeline;
mod topics;
mod trace;

use std::sync::Arc;
use std::time::Duration;

pub use access::{
    AccessAnswer, AccessQuestion, ChangedRules, KeySummary, TokenExplanation, TokenFinding,
};
pub use capture_trace::CaptureTrace;
#[doc(hidden)]
pub use cluster::KafkaNode;
pub use cluster::{
    ClusterDescription, NodeDescription, NodeHoldings, PartitionDescription, PartitionLeader,
    ReplicaDescription,
};
pub use compaction::CompactionDescription;
pub use connector_state::{ChangeCounts, ConnectorPhase, ConnectorState, TableCopy};
pub use connectors::{
    ConnectorChange, ConnectorDescription, ConnectorFinding, ConnectorRequest, ConnectorsView,
    FindingLevel,
};
pub(crate) use dead_letter::text_header;
#[doc(hidden)]
pub use dead_letter::{
    DEAD_LETTER_ATTEMPTS_HEADER, DEAD_LETTER_OFFSET_HEADER, DEAD_LETTER_PARTITION_HEADER,
    DEAD_LETTER_PUBLISH_TIME_HEADER, DEAD_LETTER_REASON_HEADER, DEAD_LETTER_TOPIC_HEADER,
};
pub use delivery_trace::{
    AttemptOutcome, DeliveryState, DeliveryStep, DeliveryStepKind, DeliveryTrace, MessagePosition,
};
#[doc(hidden)]
pub use flotilla_protocol::topics::integration_of;
pub use group_lag::PartitionLag;
pub use groups::{GroupDescription, GroupMember, GroupSummary};
pub use history::{History, HistoryQuery, HistorySeries, HistoryValues, Trend};
pub use manifests::{
    AppliedManifest, ApplyOptions, ConnectorSpec, ExportedManifest, FieldChange, Manifest,
    SubscriptionSpec, TopicChange, TopicChangeKind, TopicSpec, WorkChange,
};
pub use message_search::{MessageSearch, Searched};
pub use nodes::NodeReport;
pub use offsets::{PartitionOffset, SizeDeletion};
pub use placement::{
    DutyChange, MoveSubject, PlacementChange, PlacementGoal, PlacementMove, PlacementOptions,
};
pub use schemas::{CheckedSchema, RegisteredSchema, SchemaVersion};
pub use service_trace::{ServiceDeadLetter, ServiceMessageState, ServiceTrace};
pub use subscription_answers::{SubscriptionAnswer, SubscriptionResult, TestResult};
pub use subscription_state::{DeliveryAttempt, SubscriptionPhase, SubscriptionState};
pub use subscriptions::{
    NewSubscription, RedriveOptions, SubscriptionDescription, SubscriptionRequest,
    SubscriptionStart, SubscriptionsView,
};
pub use survey::{ClusterSurvey, DeadLetters, GroupLag, Surveyor, TopicSurvey};
pub use timeline::{TimelineEvent, TimelineEventKind};
#[doc(hidden)]
pub use topics::TopicSettings;
pub use topics::{NewTopic, TopicDescription, TopicPartition, TopicSummary};
pub use trace::{FoundTraces, MessageTrace, ScheduledOrigin, StoredMessage, SubscriptionTrace};

use crate::client::Core;

/// Administers topics, consumer groups and the cluster. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Admin {
    core: Arc<Core>,
}

impl Admin {
    pub(crate) fn new(core: Arc<Core>) -> Self {
        Self { core }
    }

    pub(crate) fn core(&self) -> &Core {
        &self.core
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
