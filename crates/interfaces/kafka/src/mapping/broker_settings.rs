//! The settings of a Kafka broker that tools read, with the values that describe a node.

use flotilla_config::{KafkaEffect, KafkaSetting};
use flotilla_types::limits::{
    FETCH_BYTES_MAX, OFFSET_METADATA_BYTES_MAX, SESSION_TIMEOUT_MS_MAX, SESSION_TIMEOUT_MS_MIN,
};

use super::setting::{Setting, Source, ValueType};
use super::topic_settings::default_of;
use crate::config::KafkaConfig;
use crate::limits::KAFKA_REQUEST_BYTES_MAX;

/// What differs between nodes or clusters, apart from their configuration.
pub(crate) struct NodeFacts<'a> {
    pub(crate) id: u64,
    pub(crate) zone: Option<&'a str>,
    pub(crate) default_replication_factor: u32,
}

/// Whether a client may set this for a broker. There is no Kerberos, and none of Kafka's pools of threads, so ignoring
/// their settings misleads nobody.
pub(crate) fn can_be_ignored(name: &str) -> bool {
    name.starts_with("sasl.kerberos.") || name.ends_with(".threads")
}

/// Sorted by name.
pub(crate) fn describe(config: &KafkaConfig, node: &NodeFacts<'_>) -> Vec<Setting> {
    let factor = node.default_replication_factor;
    let own = own_values(config, node);
    let rack = node
        .zone
        .map(|zone| ("broker.rack", ValueType::String, zone.to_owned()));
    let own = own
        .into_iter()
        .chain(rack)
        .map(|(name, value_type, value)| Setting {
            name,
            value,
            value_type,
            source: Source::Node,
            default: None,
            has_effect: true,
        });
    let of_topics = KafkaSetting::ALL.iter().filter_map(|setting| {
        let (name, value) = setting.synonym.zip(default_of(setting, factor))?;
        Some(Setting {
            name,
            value: value.clone(),
            value_type: ValueType::of(setting.values),
            source: Source::Default,
            default: Some((name, value)),
            has_effect: setting.effect != KafkaEffect::Nothing,
        })
    });
    let mut settings: Vec<_> = own.chain(of_topics).collect();
    settings.sort_by_key(|setting| setting.name);
    settings
}

#[rustfmt::skip]
fn own_values(config: &KafkaConfig, node: &NodeFacts<'_>) -> Vec<(&'static str, ValueType, String)> {
    use ValueType::{Boolean, Int, List, Long, Short};
    let factor = node.default_replication_factor;
    // For Kafka, 0 means never.
    let login_lifetime = config.login_lifetime.unwrap_or_default();
    vec![
        ("auto.create.topics.enable", Boolean, config.creates_topics.to_string()),
        ("broker.id", Int, node.id.to_string()),
        ("connections.max.idle.ms", Long, config.idle_limit.as_millis().to_string()),
        ("connections.max.reauth.ms", Long, login_lifetime.as_millis().to_string()),
        ("default.replication.factor", Int, factor.to_string()),
        ("delete.topic.enable", Boolean, "true".to_owned()),
        ("fetch.max.bytes", Int, FETCH_BYTES_MAX.to_string()),
        ("group.max.session.timeout.ms", Int, SESSION_TIMEOUT_MS_MAX.to_string()),
        ("group.min.session.timeout.ms", Int, SESSION_TIMEOUT_MS_MIN.to_string()),
        ("log.cleaner.enable", Boolean, "true".to_owned()),
        ("log.retention.hours", Int, "168".to_owned()),
        ("max.connections", Int, config.connections_max.to_string()),
        ("node.id", Int, node.id.to_string()),
        ("num.partitions", Int, config.default_partitions.to_string()),
        ("offset.metadata.max.bytes", Int, OFFSET_METADATA_BYTES_MAX.to_string()),
        ("offsets.topic.replication.factor", Short, factor.to_string()),
        ("process.roles", List, "broker,controller".to_owned()),
        ("socket.request.max.bytes", Int, KAFKA_REQUEST_BYTES_MAX.to_string()),
        ("transaction.max.timeout.ms", Int, config.transaction_timeout_max.as_millis().to_string()),
        ("transaction.state.log.replication.factor", Short, factor.to_string()),
    ]
}
