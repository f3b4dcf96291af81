//! The settings of a Kafka broker that tools read, with the values that describe a node.

use flotilla_config::{KafkaEffect, KafkaSetting, TopicDefaults};
use flotilla_types::limits::{
    FETCH_BYTES_MAX, OFFSET_METADATA_BYTES_MAX, SESSION_TIMEOUT_MS_MAX, SESSION_TIMEOUT_MS_MIN,
};

use super::setting::{Setting, Source, ValueType};
use super::topic_settings::{ClusterDefaults, default_of};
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

/// The keys for which the cluster can have a default, each with the name of that default in Kafka.
pub(crate) fn with_cluster_default() -> impl Iterator<Item = (&'static str, &'static str)> {
    let keys = TopicDefaults::KEYS.into_iter();
    keys.filter_map(|key| Some((key, KafkaSetting::with_counterpart(key)?.synonym?)))
}

/// The settings of the default broker: those that are set for the cluster.
pub(crate) fn describe_defaults(defaults: &ClusterDefaults) -> Vec<Setting> {
    let mut settings = of_topics(1, defaults);
    settings.retain(|setting| setting.source == Source::Cluster);
    settings
}

/// Sorted by name.
pub(crate) fn describe(
    config: &KafkaConfig,
    node: &NodeFacts<'_>,
    defaults: &ClusterDefaults,
) -> Vec<Setting> {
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
            cluster_default: None,
            has_effect: true,
        });
    let mut settings: Vec<_> = own.chain(of_topics(factor, defaults)).collect();
    settings.sort_by_key(|setting| setting.name);
    settings
}

/// The settings of a broker that are the defaults of topics.
fn of_topics(replication_factor: u32, defaults: &ClusterDefaults) -> Vec<Setting> {
    let settings = KafkaSetting::ALL.iter().filter_map(|setting| {
        let (name, built_in) = setting
            .synonym
            .zip(default_of(setting, replication_factor))?;
        let of_cluster = defaults.get(&setting.key());
        Some(Setting {
            name,
            value: of_cluster.unwrap_or(&built_in).clone(),
            value_type: ValueType::of(setting.values),
            source: of_cluster.map_or(Source::Default, |_| Source::Cluster),
            default: Some((name, built_in)),
            cluster_default: of_cluster.cloned(),
            has_effect: setting.effect != KafkaEffect::Nothing,
        })
    });
    settings.collect()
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
