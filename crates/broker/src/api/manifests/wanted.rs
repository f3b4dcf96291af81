//! Parses a manifest and validates it as far as possible without the cluster's state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flotilla_cdc_config::{Generation, Properties};
use flotilla_config::{
    QuotaLimits, QuotaSubject, SubscriptionSettings, TopicConfig, TopicDefaults, optional_settings,
};
use flotilla_config::{subscription_spelling, topic_spelling};
use flotilla_protocol::topics::parse_config;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::AccessRule;
use flotilla_state::limits::WORK_CONFIG_BYTES_MAX;
use flotilla_state::metadata::{WorkId, WorkKind};
use flotilla_types::limits::MANIFEST_TOPICS_MAX;
use flotilla_types::{ErrorCode, TopicName, WorkName};

use super::work::about;
use crate::api::access::read_rules;
use crate::api::connectors;
use crate::api::quotas::read_quotas;
use crate::core::errors;

/// The topics, subscriptions and connectors that the manifest specifies.
#[derive(Debug, Default)]
pub(super) struct Wanted {
    pub(super) topics: BTreeMap<TopicName, WantedTopic>,
    /// `None` if the manifest has no list of subscriptions.
    pub(super) subscriptions: Option<BTreeMap<WorkName, WantedSubscription>>,
    /// `None` if the manifest has no list of connectors.
    pub(super) connectors: Option<BTreeMap<WorkName, WantedConnector>>,
    /// `None`: quotas are unchanged.
    pub(super) quotas: Option<BTreeMap<QuotaSubject, QuotaLimits>>,
    /// `None`: access rules are unchanged.
    pub(super) access_rules: Option<Vec<AccessRule>>,
}

/// The specified state of a topic.
#[derive(Debug)]
pub(super) struct WantedTopic {
    pub(super) partitions: Option<u32>,
    pub(super) replication_factor: Option<u32>,
    /// The complete configuration: keys that the manifest does not name have their built-in default.
    pub(super) config: TopicConfig,
    pub(super) named_keys: BTreeSet<String>,
    /// Those of the [`optional_settings`] that the manifest turns on. The others are off.
    pub(super) optional_settings: BTreeMap<String, String>,
    pub(super) schema: Option<Arc<str>>,
}

/// The specified state of a subscription.
#[derive(Debug)]
pub(super) struct WantedSubscription {
    pub(super) topic: TopicName,
    /// The complete configuration: keys that the manifest does not name have their default.
    pub(super) config: SubscriptionSettings,
    pub(super) named_keys: BTreeSet<String>,
}

/// The specified state of a connector.
#[derive(Debug)]
pub(super) struct WantedConnector {
    /// All properties, as they are written.
    pub(super) properties: Properties,
    /// `None`: unchanged for an existing connector.
    pub(super) is_paused: Option<bool>,
    /// Why the properties are refused, unless the connector has them already.
    pub(super) refusal: Option<ApiError>,
}

impl Wanted {
    pub(super) fn read(manifest: v1::Manifest) -> Result<Self, ApiError> {
        refuse_many("topics", manifest.topics.len())?;
        let mut topics = BTreeMap::new();
        for spec in manifest.topics {
            let name = TopicName::parse(&spec.name).map_err(ApiError::from)?;
            let topic = WantedTopic::read(spec).map_err(|error| errors::about(&name, error))?;
            if topics.insert(name.clone(), topic).is_some() {
                return Err(invalid(&format!(
                    "the manifest contains topic {name} twice: remove one of them"
                )));
            }
        }
        let subscriptions = manifest.subscriptions.map(|specs| {
            let specs = specs.subscriptions.into_iter();
            let specs = specs.map(|spec| (spec.name.clone(), spec));
            read_work(WorkKind::Subscription, specs, |_, spec| {
                WantedSubscription::read(spec)
            })
        });
        let connectors = manifest.connectors.map(|specs| {
            let specs = specs.connectors.into_iter();
            let specs = specs.map(|spec| (spec.name.clone(), spec));
            read_work(WorkKind::Connector, specs, WantedConnector::read)
        });
        Ok(Self {
            topics,
            subscriptions: subscriptions.transpose()?,
            connectors: connectors.transpose()?,
            quotas: (manifest.quotas.map(|specs| read_quotas(specs.quotas))).transpose()?,
            access_rules: manifest
                .rules
                .map(|specs| read_rules(&specs.rules))
                .transpose()?,
        })
    }
}

impl WantedTopic {
    /// Whether the manifest leaves this key to the default of the cluster.
    pub(super) fn follows_default(&self, key: &str) -> bool {
        TopicDefaults::KEYS.contains(&key) && !self.named_keys.contains(key)
    }

    fn read(mut spec: v1::TopicSpec) -> Result<Self, ApiError> {
        spec.config = topic_spelling::exact_settings(&spec.config)?;
        let mut optional = BTreeMap::new();
        for key in optional_settings::keys() {
            if let Some(value) = spec.config.remove(key)
                && let Some(value) = optional_settings::parse_value(key, &value)?
            {
                optional.insert(key.to_owned(), value);
            }
        }
        Ok(Self {
            partitions: spec.partitions,
            replication_factor: spec.replication_factor,
            config: parse_config(&spec.config)?,
            named_keys: spec.config.into_keys().collect(),
            optional_settings: optional,
            schema: spec.schema.map(Arc::from),
        })
    }
}

/// Reads the subscriptions or the connectors.
fn read_work<S, W>(
    kind: WorkKind,
    specs: impl ExactSizeIterator<Item = (String, S)>,
    read: impl Fn(&WorkName, S) -> Result<W, ApiError>,
) -> Result<BTreeMap<WorkName, W>, ApiError> {
    refuse_many(&format!("{kind}s"), specs.len())?;
    let mut work = BTreeMap::new();
    for (name, spec) in specs {
        let name = WorkName::parse(&name).map_err(|error| invalid(&error.to_string()))?;
        let id = WorkId { kind, name };
        let wanted = read(&id.name, spec).map_err(|error| about(&id, &error))?;
        if work.insert(id.name.clone(), wanted).is_some() {
            return Err(invalid(&format!(
                "the manifest contains {kind} {} twice: remove one of them",
                id.name
            )));
        }
    }
    Ok(work)
}

impl WantedSubscription {
    fn read(mut spec: v1::SubscriptionSpec) -> Result<Self, ApiError> {
        spec.config = subscription_spelling::exact_settings(&spec.config)?;
        Ok(Self {
            topic: TopicName::parse(&spec.topic)?,
            config: crate::api::subscriptions::parse_config(&spec.config)?,
            named_keys: spec.config.into_keys().collect(),
        })
    }
}

impl WantedConnector {
    fn read(name: &WorkName, spec: v1::ConnectorSpec) -> Result<Self, ApiError> {
        let refusal = connectors::check(name, &spec.properties).err();
        let is_too_large = || {
            let sizes = spec
                .properties
                .iter()
                .map(|(key, value)| key.len() + value.len());
            sizes.sum::<usize>() > WORK_CONFIG_BYTES_MAX
        };
        let exemptions = || Generation::Earlier.exemptions(name.as_str(), &spec.properties);
        if let Some(refusal) = &refusal
            && (is_too_large() || flotilla_compute::is_abandoned() || exemptions().is_empty())
        {
            return Err(refusal.clone());
        }
        Ok(Self {
            refusal,
            properties: spec.properties,
            is_paused: spec.paused,
        })
    }
}

fn refuse_many(what: &str, count: usize) -> Result<(), ApiError> {
    if count <= MANIFEST_TOPICS_MAX {
        return Ok(());
    }
    Err(invalid(&format!(
        "a manifest can contain at most {MANIFEST_TOPICS_MAX} {what}, but has {count}: split it, and apply \
         the parts without prune"
    )))
}

pub(super) fn invalid(message: &str) -> ApiError {
    ApiError::new(ErrorCode::InvalidArgument, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(name: &str) -> v1::TopicSpec {
        v1::TopicSpec {
            name: name.to_owned(),
            ..v1::TopicSpec::default()
        }
    }

    fn refusal(topics: Vec<v1::TopicSpec>) -> ApiError {
        let manifest = v1::Manifest {
            topics,
            ..v1::Manifest::default()
        };
        Wanted::read(manifest).unwrap_err()
    }

    #[test]
    fn duplicate_topic_error_names_the_topic() {
        let error = refusal(vec![spec("a"), spec("orders"), spec("orders")]);
        assert_eq!(error.code, ErrorCode::InvalidArgument);
        assert!(error.message.contains("orders"), "{}", error.message);
    }

    #[test]
    fn invalid_configuration_error_names_the_topic() {
        let mut wrong = spec("orders");
        let value = "x".repeat(100_000);
        wrong.config.insert("retention_ms".to_owned(), value);
        let error = refusal(vec![spec("a"), wrong]);
        assert_eq!(error.code, ErrorCode::ConfigInvalid);
        assert!(error.message.contains("orders"), "{}", error.message);
        assert!(error.message.len() < 3_000);
    }

    #[test]
    fn invalid_names_and_too_many_topics_are_refused() {
        let error = refusal(vec![spec("../x")]);
        assert_eq!(error.code, ErrorCode::InvalidTopicName);
        let many = (0..=MANIFEST_TOPICS_MAX).map(|number| spec(&format!("t{number}")));
        let error = refusal(many.collect());
        assert_eq!(error.code, ErrorCode::InvalidArgument);
    }
}
