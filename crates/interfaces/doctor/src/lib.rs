//! Examines a cluster, and finds its problems and their remedies, for `flotilla doctor` and for the console.
//!
//! It uses the public client, so it sees what its caller may see. It does not know how findings are shown.

mod access_rules;
mod command;
mod conditions;
mod decoding;
mod duration;
mod examination;
mod filters;
mod findings;
mod idle_settings;
mod kept_connectors;
mod nodes;
mod owners;
mod placement;
mod quota;
mod recoveries;
mod replication;
mod share_groups;
mod takeover;
mod topics;
mod transactions;
mod unmatched_rules;
mod unusable_schemas;
mod validating_topics;
mod validation;
mod visibility;
mod work;

pub use conditions::findings_of_failure;
pub use examination::{Examination, Scope};
pub use findings::{Finding, Remedy, Severity, Subject};
