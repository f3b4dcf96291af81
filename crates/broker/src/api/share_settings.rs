//! The settings that Kafka's tools store for a share group, and the configuration of queues that follows from them.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use flotilla_config::{DeliveryMode, DeliveryOptions};
use flotilla_protocol::ApiError;
use flotilla_protocol::v1::create_subscription_request::{Earliest, Start};
use flotilla_state::metadata::{MetadataCommand, MetadataState, WorkCommand};
use flotilla_types::{ErrorCode, GroupId, Timestamp};

use crate::api::stored_work::queues_of;
use crate::api::subscriptions::{read_work, write_work};
use crate::api::work::change_together;
use crate::core::node::Node;

/// How many seconds before the end of its topic a new queue starts. The greatest number means the start of the topic.
const START: &str = "share.auto.offset.reset";
const ATTEMPTS: &str = "share.delivery.count.limit";
const HEARTBEAT_INTERVAL: &str = "share.heartbeat.interval.ms";
const LEASE: &str = "share.record.lock.duration.ms";
const SESSION_TIMEOUT: &str = "share.session.timeout.ms";

/// The name of each setting, with its values.
pub(crate) const SHARE_SETTINGS: [(&str, RangeInclusive<u32>); 6] = [
    (START, 0..=u32::MAX),
    (ATTEMPTS, 1..=1_000),
    (HEARTBEAT_INTERVAL, 1_000..=15_000),
    // Only committed records are delivered.
    ("share.isolation.level", 1..=1),
    (LEASE, 1_000..=600_000),
    (SESSION_TIMEOUT, 45_000..=60_000),
];

/// The settings that are keys of a queue, with Kafka's defaults.
const QUEUE_KEYS: [(&str, &str, u32); 2] = [
    (ATTEMPTS, "max_attempts", 5),
    (LEASE, "attempt_timeout_ms", 30_000),
];

pub(super) fn heartbeat_interval_ms(state: &MetadataState, group: &GroupId) -> u32 {
    setting(state, group, HEARTBEAT_INTERVAL).unwrap_or(5_000)
}

pub(super) fn session_timeout(state: &MetadataState, group: &GroupId) -> Duration {
    Duration::from_millis(
        setting(state, group, SESSION_TIMEOUT)
            .unwrap_or(45_000)
            .into(),
    )
}

pub(super) fn start(state: &MetadataState, group: &GroupId, now: Timestamp) -> Option<Start> {
    match setting(state, group, START)? {
        0 => None,
        u32::MAX => Some(Start::Earliest(Earliest {})),
        seconds => Some(Start::TimestampMs(
            (now.as_millis() - i64::from(seconds) * 1_000).max(0),
        )),
    }
}

/// The configuration of a queue that a member creates. As in Kafka, a released message comes again at once.
pub(super) fn queue_config(state: &MetadataState, group: &GroupId) -> BTreeMap<String, String> {
    let fixed = [
        (
            DeliveryOptions::MODE_KEY,
            DeliveryMode::Pull.as_str().to_owned(),
        ),
        (DeliveryOptions::SHARE_GROUP_KEY, group.to_string()),
        ("backoff_min_ms", "1".to_owned()),
        ("backoff_max_ms", "1".to_owned()),
    ];
    let chosen = QUEUE_KEYS.map(|(name, key, default)| {
        (
            key,
            setting(state, group, name).unwrap_or(default).to_string(),
        )
    });
    let entries = fixed.into_iter().chain(chosen);
    entries
        .map(|(key, value)| (key.to_owned(), value))
        .collect()
}

/// Passes changed settings on to the queues of the group. `None` resets a setting.
pub(crate) async fn apply_settings(
    node: &Node,
    group: &GroupId,
    changes: &BTreeMap<String, Option<u32>>,
) -> Result<(), ApiError> {
    let changed = QUEUE_KEYS.into_iter().filter_map(|(name, key, default)| {
        Some((key, changes.get(name)?.unwrap_or(default).to_string()))
    });
    let changed: Vec<_> = changed.collect();
    if changed.is_empty() {
        return Ok(());
    }
    let commands = |state: &MetadataState| {
        let commands = queues_of(state, group.as_str()).map(|(id, work)| {
            let (source, settings) = read_work(work)?;
            let set = changed.iter().map(|(key, value)| (*key, value.as_str()));
            let settings = settings.changed(set, []);
            let settings = settings
                .map_err(|error| ApiError::new(ErrorCode::ConfigInvalid, error.to_string()))?;
            Ok(MetadataCommand::Work(WorkCommand::Configure {
                id: id.clone(),
                version: work.version,
                config: write_work(&source, &settings),
                owner: None,
            }))
        });
        commands.collect()
    };
    change_together(node, commands).await.map(drop)
}

fn setting(state: &MetadataState, group: &GroupId, name: &str) -> Option<u32> {
    state.group_settings().get(group)?.get(name).copied()
}
