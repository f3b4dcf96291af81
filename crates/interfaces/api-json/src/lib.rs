//! The JSON that both the HTTP port and the command line print, with its conversions from the types of the client.
//!
//! It knows neither HTTP nor the terminal. A body that only one of the two prints, or that has little in common with the
//! other's, stays in that crate.
//!
//! Everything here is released:
//!
//! - The names and the order of fields. The command line passes many bodies through `serde_json::json!`, which sorts their
//!   fields by name.
//! - The names and the doc comments of the types that derive `ToSchema`. They are the schemas of `/openapi.json`.
//! - The differences between the two interfaces. `from` and `new` return the body of the HTTP port. Where the command line
//!   differs, a constructor `for_cli` says how.

mod access;
mod archive;
mod cluster;
mod connector_offsets;
mod connectors;
mod filters;
mod groups;
mod queues;
mod quotas;
mod replicas;
mod request_outcomes;
mod scheduled;
mod schema_metadata;
mod services;
mod subjects;
mod subscriptions;
mod traces;
mod transactions;
mod verifications;

pub use access::{AccessAnswerBody, AccessPreviewBody, ChangedRulesBody, KeysBody};
pub use archive::ArchiveBody;
pub use cluster::{ClusterFindingBody, ReplicaBody, StopCheckBody};
pub use connector_offsets::{OffsetsBody, read_offsets};
pub use connectors::{ConnectorBody, DiagnosisBody, connector_phase, finding_level};
pub use groups::GroupLine;
pub use queues::{LeasesBody, RetriesBody, SettlementBody, StartedRetriesBody};
pub use quotas::{QuotaBody, QuotaUsageBody, QuotasBody};
pub use replicas::{MoveBody, MovesBody, PlacementChangeBody};
pub use request_outcomes::RequestOutcomeBody;
pub use scheduled::{
    FailedScheduledListBody, RedrivenScheduledBody, ScheduledBody, ScheduledListBody,
};
pub use schema_metadata::SchemaMetadataBody;
pub use services::{GraphBody, ServiceBody};
pub use subjects::{RegistrySchemaBody, RegistrySubjectBody, SubjectLine, SubjectSettingsBody};
pub use subscriptions::{SubscriptionBody, SubscriptionLagBody, TestBody, subscription_phase};
pub use traces::{MessageTraceBody, SearchedBody};
pub use transactions::{TransactionBody, TransactionLine};
pub use verifications::VerificationBody;
