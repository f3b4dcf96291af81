//! Converts the cluster's topics, subscriptions and connectors, and plans, to API messages.

use flotilla_cdc_config::shown;
use flotilla_protocol::v1::topic_change::Kind;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::metadata::{MetadataState, Topic, Work, WorkId, WorkKind};
use flotilla_types::TopicName;

use super::access_rules::RulePlan;
use super::plan::{Change, ChangeKind, Field, Plan};
use super::quotas::QuotaChange;
use super::work::WorkChange;
use crate::api::connectors::Config;
use crate::api::stored_work::is_deleted;
use crate::api::subscriptions::{hide, read_work};

/// Identifies a state of the topics, subscriptions and connectors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Versions {
    pub(super) topics: u64,
    /// The latest configuration version of all subscriptions and connectors. `None` if there are none.
    pub(super) work: Option<u64>,
    /// 0 if there has never been a quota.
    pub(super) quotas: u64,
    /// Only for a manifest with access rules, so that a change of rules does not disturb other manifests.
    pub(super) access: Option<u64>,
}

impl Versions {
    pub(super) fn of(state: &MetadataState) -> Self {
        let work = all_work(state).map(|(_, work)| work.version);
        Self {
            topics: state.topics_version(),
            work: work.max(),
            quotas: state.quotas().version(),
            access: None,
        }
    }

    pub(super) fn with_access(state: &MetadataState) -> Self {
        Self {
            access: Some(state.access_version()),
            ..Self::of(state)
        }
    }

    /// The etag changes with every change of a topic, of a quota, or of the configuration of a subscription or connector.
    pub(super) fn to_etag(self) -> String {
        let etag = match self.work {
            None => self.topics.to_string(),
            Some(work) => format!("{}-{work}", self.topics),
        };
        let etag = match self.access {
            None => etag,
            Some(access) => format!("{etag}-a{access}"),
        };
        match self.quotas {
            0 => etag,
            quotas => format!("{etag}-q{quotas}"),
        }
    }
}

/// All subscriptions and connectors.
fn all_work(state: &MetadataState) -> impl Iterator<Item = (&WorkId, &Work)> {
    let subscriptions = state.work().of_kind(WorkKind::Subscription);
    subscriptions.chain(state.work().of_kind(WorkKind::Connector))
}

/// The current topics, subscriptions and connectors as a manifest. Applying it changes nothing.
pub(super) fn write_manifest(state: &MetadataState) -> Result<v1::Manifest, ApiError> {
    let of_cluster = state.topic_defaults();
    let defaults = of_cluster.config().entries();
    let spec = |topic: &Topic| {
        let entries = topic.config.entries().into_iter().zip(&defaults);
        let overrides = |key: &str| {
            of_cluster.values().contains_key(key) && topic.explicit_defaults.contains(key)
        };
        let different = entries.filter(|(entry, default)| entry != *default || overrides(entry.0));
        v1::TopicSpec {
            name: topic.name.as_str().to_owned(),
            partitions: Some(topic.partition_count()),
            replication_factor: Some(topic.replication_factor),
            config: different
                .map(|((key, value), _)| (key.to_owned(), value))
                .chain(topic.optional_settings())
                .collect(),
            schema: topic.schemas.last().map(|latest| latest.text.to_string()),
        }
    };
    let subscriptions = state
        .work()
        .of_kind(WorkKind::Subscription)
        .map(|(id, work)| write_subscription(id, work));
    let connectors = state.work().of_kind(WorkKind::Connector);
    Ok(v1::Manifest {
        topics: state.public_topics().map(spec).collect(),
        // They depend on the rights of the caller.
        quotas: None,
        rules: None,
        subscriptions: Some(v1::SubscriptionSpecs {
            subscriptions: subscriptions.collect::<Result<_, _>>()?,
        }),
        connectors: Some(v1::ConnectorSpecs {
            connectors: connectors
                .filter(|(_, work)| !is_deleted(work))
                .map(|(id, work)| write_connector(id, work))
                .collect(),
        }),
    })
}

fn write_subscription(id: &WorkId, work: &Work) -> Result<v1::SubscriptionSpec, ApiError> {
    let (source, config) = read_work(work)?;
    let changed = hide(config).changed_entries().into_iter();
    Ok(v1::SubscriptionSpec {
        name: id.name.to_string(),
        topic: source.topic.to_string(),
        config: changed
            .map(|(key, value)| (key.to_owned(), value))
            .collect(),
    })
}

/// Secrets are hidden. Applying a hidden secret keeps the stored one.
fn write_connector(id: &WorkId, work: &Work) -> v1::ConnectorSpec {
    let config = Config::read(work);
    let properties = config.properties.iter();
    v1::ConnectorSpec {
        name: id.name.to_string(),
        properties: properties
            .map(|(property, value)| (property.clone(), shown(property, value).to_owned()))
            .collect(),
        paused: config.activity.is_paused().then_some(true),
    }
}

pub(super) fn write_plan(plan: Plan, versions: Versions) -> v1::ApplyManifestResponse {
    let protected = plan.protected.iter().map(TopicName::to_string);
    let mut subscription_changes = Vec::new();
    let mut connector_changes = Vec::new();
    for WorkChange { id, kind, fields } in plan.work_changes {
        let (name, kind) = (id.name.to_string(), write_kind(kind).into());
        let fields = fields.into_iter().map(write_field).collect();
        match id.kind {
            WorkKind::Subscription => subscription_changes.push(v1::SubscriptionChange {
                subscription: name,
                kind,
                fields,
            }),
            WorkKind::Connector => connector_changes.push(v1::ConnectorChange {
                connector: name,
                kind,
                fields,
            }),
        }
    }
    v1::ApplyManifestResponse {
        etag: versions.to_etag(),
        unchanged: plan.unchanged,
        protected: protected.collect(),
        changes: plan.changes.into_iter().map(write_change).collect(),
        subscription_changes,
        unchanged_subscriptions: Some(plan.unchanged_subscriptions),
        connector_changes,
        unchanged_connectors: plan.unchanged_connectors,
        quota_changes: plan
            .quotas
            .changes
            .iter()
            .map(QuotaChange::to_message)
            .collect(),
        unchanged_quotas: Some(plan.quotas.unchanged),
        rule_changes: plan.access_rules.as_ref().map(RulePlan::to_message),
    }
}

fn write_change(change: Change) -> v1::TopicChange {
    v1::TopicChange {
        topic: change.topic.to_string(),
        kind: write_kind(change.kind).into(),
        fields: change.fields.into_iter().map(write_field).collect(),
    }
}

fn write_kind(kind: ChangeKind) -> Kind {
    match kind {
        ChangeKind::Create => Kind::Create,
        ChangeKind::Update => Kind::Update,
        ChangeKind::Delete => Kind::Delete,
    }
}

fn write_field(field: Field) -> v1::FieldChange {
    v1::FieldChange {
        name: field.name.into_owned(),
        before: field.before,
        after: field.after,
    }
}
