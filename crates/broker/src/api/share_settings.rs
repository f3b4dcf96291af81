//! The settings that Kafka's tools store for a share group, and the configuration of queues that follows from them.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use flotilla_config::{DeliveryMode, DeliveryOptions};
use flotilla_protocol::ApiError;
use flotilla_protocol::limits::QUEUE_LEASES_MAX;
use flotilla_protocol::v1::create_subscription_request::{Earliest, Start};
use flotilla_state::metadata::{FormatLevel, MetadataCommand, MetadataState, WorkCommand};
use flotilla_types::{ErrorCode, GroupId, Timestamp, TopicName};

use crate::api::stored_work::{queues_of, topic_of};
use crate::api::subscriptions::{read_work, write_work};
use crate::api::work::change_together;
use crate::core::node::Node;

/// From this format level on, queues can be watched, and groups have the [`LATER_SETTINGS`].
pub(super) const LATER_LEVEL: FormatLevel = FormatLevel::new(4);
const LATER_SETTINGS: [&str; 2] = [LOCKS, RENEWALS];

/// How many seconds before the end of its topic a new queue starts. The greatest number means the start of the topic.
const START: &str = "share.auto.offset.reset";
const ATTEMPTS: &str = "share.delivery.count.limit";
const HEARTBEAT_INTERVAL: &str = "share.heartbeat.interval.ms";
const LEASE: &str = "share.record.lock.duration.ms";
const LOCKS: &str = "share.partition.max.record.locks";
const RENEWALS: &str = "share.renew.acknowledge.enable";
const SESSION_TIMEOUT: &str = "share.session.timeout.ms";

/// The name of each setting, with its values.
pub(crate) const SHARE_SETTINGS: [(&str, RangeInclusive<u32>); 8] = [
    (START, 0..=u32::MAX),
    (ATTEMPTS, 1..=1_000),
    (HEARTBEAT_INTERVAL, 1_000..=15_000),
    // Only committed records are delivered.
    ("share.isolation.level", 1..=1),
    (LOCKS, 1..=QUEUE_LEASES_MAX as u32),
    (LEASE, 1_000..=600_000),
    (RENEWALS, 0..=1),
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

pub(super) fn refuses_renewals(state: &MetadataState, group: &GroupId) -> bool {
    setting(state, group, RENEWALS) == Some(0)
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
pub(super) fn queue_config(
    state: &MetadataState,
    group: &GroupId,
    topic: &str,
) -> BTreeMap<String, String> {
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
    let limit =
        setting(state, group, LOCKS).map(|locks| in_flight_entry(state, topic, Some(locks)));
    // A consumer that was only tried must not make the cluster keep a copy of the topic.
    let expiry = (state.format_level() >= LATER_LEVEL)
        .then(|| (DeliveryOptions::SAVE_EXPIRING_UNUSED_KEY, false.to_string()));
    let entries = fixed.into_iter().chain(chosen).chain(limit).chain(expiry);
    entries
        .map(|(key, value)| (key.to_owned(), value))
        .collect()
}

/// The settings of a group, with the values of its queues where those differ. Of several queues, the lowest value counts.
pub(crate) fn effective_settings(state: &MetadataState, group: &GroupId) -> BTreeMap<String, u32> {
    let mut settings = state
        .group_settings()
        .get(group)
        .cloned()
        .unwrap_or_default();
    for (name, key, default) in QUEUE_KEYS {
        let values = queues_of(state, group.as_str())
            .filter_map(|(_, work)| work.config.get(key)?.parse::<u32>().ok());
        if let Some(value) = values.min()
            && (value != default || settings.contains_key(name))
        {
            settings.insert(name.to_owned(), value);
        }
    }
    let own = setting(state, group, LOCKS).unwrap_or(QUEUE_LEASES_MAX as u32);
    let differing = queues_of(state, group.as_str()).filter_map(|(_, work)| {
        let partitions = partition_count(state, topic_of(work));
        let limit = work.config.get(DeliveryOptions::STORED_IN_FLIGHT_KEY);
        let limit = limit
            .and_then(|text| text.parse().ok())
            .unwrap_or(QUEUE_LEASES_MAX as u32);
        (limit != in_flight_max(own, partitions)).then(|| limit.div_ceil(partitions))
    });
    settings.extend(differing.min().map(|locks| (LOCKS.to_owned(), locks)));
    settings
}

/// Refuses settings that the nodes of the earlier release would ignore.
pub(crate) async fn require_support(
    node: &Node,
    changes: &BTreeMap<String, Option<u32>>,
) -> Result<(), ApiError> {
    for name in LATER_SETTINGS {
        if changes.get(name).is_some_and(Option::is_some) {
            node.require_level_without_retry(LATER_LEVEL, name).await?;
        }
    }
    Ok(())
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
    // A tool that resets all settings must not remove a limit that was given to the queue itself.
    let had_locks = setting(&node.state(), group, LOCKS).is_some();
    let locks = changes
        .get(LOCKS)
        .copied()
        .filter(|locks| locks.is_some() || had_locks);
    if changed.is_empty() && locks.is_none() {
        return Ok(());
    }
    let commands = |state: &MetadataState| {
        let commands = queues_of(state, group.as_str()).map(|(id, work)| {
            let (source, settings) = read_work(work)?;
            let limit = locks.map(|locks| in_flight_entry(state, topic_of(work), locks));
            let set = changed
                .iter()
                .chain(&limit)
                .map(|(key, value)| (*key, value.as_str()));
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

/// Kafka limits the leases of each partition, and a queue their sum.
fn in_flight_max(locks: u32, partitions: u32) -> u32 {
    locks
        .saturating_mul(partitions)
        .min(QUEUE_LEASES_MAX as u32)
}

fn in_flight_entry(
    state: &MetadataState,
    topic: &str,
    locks: Option<u32>,
) -> (&'static str, String) {
    let value = match locks {
        Some(locks) => in_flight_max(locks, partition_count(state, topic)).to_string(),
        None => "off".to_owned(),
    };
    ("max_in_flight", value)
}

/// A deleted topic counts as one partition.
fn partition_count(state: &MetadataState, topic: &str) -> u32 {
    let name = TopicName::parse(topic).ok();
    let topic = name.and_then(|name| state.topic_named(&name));
    topic.map_or(1, |topic| topic.partition_count())
}

fn setting(state: &MetadataState, group: &GroupId, name: &str) -> Option<u32> {
    state.group_settings().get(group)?.get(name).copied()
}
