//! Subscriptions: their configuration, and what the nodes that deliver them report.
//!
//! ```text
//!   create, alter, delete, request ──► metadata group ──► watch ──► the node that delivers
//!   list ◄── state ◄── coordinator of the job ◄── report ──────────────┘
//! ```
//!
//! The delivery itself is not in this crate: it uses the public API, as any client does.

mod create;
mod effects;
mod messages;
mod responses;
mod rewind;
mod secrets;
mod service;
pub(crate) mod topics;
mod trace;

use std::collections::BTreeMap;

use flotilla_config::{SubscriptionSettings, SubscriptionSettingsError};
use flotilla_filter::Filter;
use flotilla_net::check_url;
use flotilla_protocol::ApiError;
use flotilla_state::metadata::{WorkId, WorkKind};
use flotilla_types::{ErrorCode, WorkName};

pub(crate) use create::{create_subscription, delete_subscription, start_offsets};
pub(crate) use messages::{Source, read_work, subscription as describe, write_request, write_work};
pub(crate) use rewind::check_rewind;
pub(crate) use secrets::{hide, seal};
pub(crate) use service::SubscriptionService;
pub(crate) use topics::DEAD_LETTER_RETENTION_MS;
pub(crate) use topics::{refuse_compacted_dead_letters, refuse_compaction, refuse_deletion};

/// Reads the configuration of a new subscription.
pub(crate) fn parse_config(
    entries: &BTreeMap<String, String>,
) -> Result<SubscriptionSettings, ApiError> {
    let entries = entries.iter();
    let entries = entries.map(|(key, value)| (key.as_str(), value.as_str()));
    let config = checked(SubscriptionSettings::parse(entries))?;
    check_filter(&config)?;
    check_endpoint(&config)?;
    Ok(config)
}

/// Only of a new endpoint, so that a subscription with an invalid one can still be paused.
fn check_endpoint(settings: &SubscriptionSettings) -> Result<(), ApiError> {
    check_url(&settings.config.endpoint).map_err(|error| {
        let message = format!("invalid endpoint: {error}");
        ApiError::new(ErrorCode::ConfigInvalid, message)
    })
}

/// Only of a new filter, for the same reason. `SubscriptionSettings` contains it as text.
fn check_filter(settings: &SubscriptionSettings) -> Result<(), ApiError> {
    let parsed = settings
        .config
        .filter
        .as_deref()
        .map(Filter::parse)
        .transpose();
    parsed.map(drop).map_err(|error| {
        let message = format!("invalid filter: {error}");
        ApiError::new(ErrorCode::ConfigInvalid, message)
    })
}

fn checked(
    config: Result<SubscriptionSettings, SubscriptionSettingsError>,
) -> Result<SubscriptionSettings, ApiError> {
    config.map_err(|error| ApiError::new(ErrorCode::ConfigInvalid, error.to_string()))
}

pub(crate) fn unknown_subscription(name: &WorkName) -> ApiError {
    let message =
        format!("there is no subscription {name}: `subscription list` shows the subscriptions");
    ApiError::new(ErrorCode::UnknownSubscription, message)
}

pub(crate) fn work_id(name: WorkName) -> WorkId {
    WorkId {
        kind: WorkKind::Subscription,
        name,
    }
}
