//! Manifests: a declarative description of the cluster's topics, subscriptions and connectors, applied atomically.
//!
//! ```text
//!   manifest ── wanted ──┐
//!                        ├── plan ── one command of the metadata group, valid only for this version
//!   current metadata ────┘    │
//!                             └── list of changes for the user
//! ```
//!
//! A plan is computed from the metadata, the manifest and the state of replicas, and tested on a copy of the metadata. A dry run
//! therefore fails with the same errors as applying the manifest. If something changes in the meantime, the plan is
//! recomputed, or refused if the caller has specified an etag.
//!
//! The replication slots of deleted connectors are dropped before the command is proposed: afterwards, no node knows their
//! databases.

mod access;
mod access_rules;
mod connectors;
#[cfg(test)]
mod connectors_test;
mod factors;
mod messages;
mod parts;
mod plan;
#[cfg(test)]
mod plan_test;
mod quotas;
mod service;
mod subscriptions;
#[cfg(test)]
mod subscriptions_test;
mod wanted;
mod work;

pub(crate) use parts::ManifestParts;
pub(crate) use service::ManifestService;
