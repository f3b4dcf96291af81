//! Features that nodes of an earlier release do not support. They cannot be used until all nodes are upgraded.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_config::{
    DeliveryOptions, KafkaSetting, LocalRetention, SchemaValidation, SubscriptionSettings,
    TopicConfig, TopicProfile, TopicSubjects,
};
use flotilla_filter::Filter;
use flotilla_protocol::ApiError;
use flotilla_state::access::{AccessRule, ResourceKind};
use flotilla_state::metadata::{
    FormatLevel, KafkaAdminCommand, MetadataCommand, ReplicaCommand, SubjectCommand, Topic,
    WorkCommand, WorkKind,
};
use flotilla_types::ErrorCode;
use tokio::time::timeout;

use crate::core::node::Node;

/// The format level of the features that do not name their own.
const LEVEL: FormatLevel = FormatLevel::new(1);
/// From this format level on, owners are stored, and rules can name connectors, secrets and transactional ids.
pub(crate) const OWNERS_LEVEL: FormatLevel = FormatLevel::new(2);
/// From this format level on, subscriptions can have the later keys, and their messages have unique ids.
pub(crate) const PUSH_OPTIONS_LEVEL: FormatLevel = FormatLevel::new(2);
/// From this format level on, a subscription can be a queue.
const QUEUES_LEVEL: FormatLevel = FormatLevel::new(3);
/// From this format level on, a key can get another secret.
const KEY_ROTATION_LEVEL: FormatLevel = FormatLevel::new(4);
/// From this format level on, a subscription can decode its records.
const DECODING_LEVEL: FormatLevel = FormatLevel::new(3);
/// From this format level on, a queue can have `max_in_flight` and `save_expiring_unused`.
const QUEUE_OPTIONS_LEVEL: FormatLevel = FormatLevel::new(4);
/// From this format level on, a subscription can have `on_filter_error`, and a filter can convert numbers and read the type.
const FILTER_ERRORS_LEVEL: FormatLevel = FormatLevel::new(4);
/// From this format level on, ACLs can be stored as they were written, and users can have the names that they have in Kafka.
const KAFKA_SECURITY_LEVEL: FormatLevel = FormatLevel::new(4);
/// Maximum time for a cluster to detect that all of its nodes support the same format level.
const FINDING_TIMEOUT: Duration = Duration::from_secs(2);
/// The same while a node of an earlier release responds. The refusal must reach a client before its attempt times out.
const MIXED_FINDING_TIMEOUT: Duration = Duration::from_millis(500);

impl Node {
    /// Fails if some nodes cannot parse the filter. An invalid filter passes: its own check gives the reason.
    pub(crate) async fn require_level_of_filter(&self, filter: &str) -> Result<(), ApiError> {
        if self.state().format_level() >= FILTER_ERRORS_LEVEL {
            return Ok(());
        }
        let Ok(Some(name)) = Filter::parse(filter).map(|filter| filter.level_4_name()) else {
            return Ok(());
        };
        let feature = format!("{name} in filters");
        self.require_level_without_retry(FILTER_ERRORS_LEVEL, &feature)
            .await
    }

    /// The format level of the cluster. In a cluster that has just started, waits briefly until it is raised.
    pub(crate) async fn settled_format_level(&self) -> FormatLevel {
        self.await_format_level(LEVEL).await
    }

    /// The format level of the cluster. If it is below `wanted`, waits briefly until it is raised.
    pub(crate) async fn await_format_level(&self, wanted: FormatLevel) -> FormatLevel {
        let level = self.state().format_level();
        if level >= wanted {
            return level;
        }
        let is_mixed = self
            .raft
            .responsive_peers()
            .into_iter()
            .filter_map(|peer| self.raft.format_level(peer))
            .any(|supported| supported < wanted);
        let wait = if is_mixed {
            MIXED_FINDING_TIMEOUT
        } else {
            FINDING_TIMEOUT
        };
        let mut state = self.watch_state();
        let raised = state.wait_for(|state| state.format_level() >= wanted);
        // A node of an earlier release may remain in the cluster for a long time.
        let _ = timeout(wait, raised).await;
        self.state().format_level()
    }

    /// Refuses a feature of format level 1, such as "scheduled messages", while some nodes do not support it.
    pub(crate) async fn require_support(&self, feature: &str) -> Result<(), ApiError> {
        self.require_level(LEVEL, feature).await
    }

    /// Refuses a feature until the cluster has the format level that it needs.
    pub(crate) async fn require_level(
        &self,
        level: FormatLevel,
        feature: &str,
    ) -> Result<(), ApiError> {
        if self.await_format_level(level).await >= level {
            return Ok(());
        }
        let message = format!(
            "not all nodes support {feature} yet: upgrade the nodes of the earlier release, and start those that have never run"
        );
        Err(ApiError::new(ErrorCode::Overloaded, message))
    }

    /// Like [`Self::require_level`], with an error that clients do not retry until their deadline.
    pub(crate) async fn require_level_without_retry(
        &self,
        level: FormatLevel,
        feature: &str,
    ) -> Result<(), ApiError> {
        let required = self.require_level(level, feature).await;
        required.map_err(|error| ApiError::new(ErrorCode::ConfigInvalid, error.message))
    }

    /// The same for [`OWNERS_LEVEL`].
    pub(crate) async fn require_owners(&self, feature: &str) -> Result<(), ApiError> {
        self.require_level_without_retry(OWNERS_LEVEL, feature)
            .await
    }

    /// The same for [`KEY_ROTATION_LEVEL`].
    pub(crate) async fn require_key_rotation(&self) -> Result<(), ApiError> {
        self.require_level_without_retry(KEY_ROTATION_LEVEL, "the rotation of keys")
            .await
    }

    /// The same for [`QUEUES_LEVEL`].
    pub(crate) async fn require_queues(&self) -> Result<(), ApiError> {
        self.require_level_without_retry(QUEUES_LEVEL, "queues and share groups")
            .await
    }

    /// The same for [`KAFKA_SECURITY_LEVEL`].
    pub(crate) async fn require_kafka_security(&self) -> Result<(), ApiError> {
        self.require_level_without_retry(
            KAFKA_SECURITY_LEVEL,
            "the ACLs and users of auth.kafka_acls",
        )
        .await
    }

    /// The same for the level of the schema registry.
    pub(crate) async fn require_subjects(&self) -> Result<(), ApiError> {
        self.require_level_without_retry(SubjectCommand::LEVEL, "the schema registry")
            .await
    }

    /// The same for the features of the registry that format level 4 has added.
    pub(crate) async fn require_later_subjects(&self, feature: &str) -> Result<(), ApiError> {
        let level = Topic::SUBJECTS_LEVEL.max(SubjectCommand::METADATA_LEVEL);
        self.require_level_without_retry(level, feature).await
    }

    /// Leaves settings out of the configurations of topics that come from a profile and that some nodes do not know
    /// yet, so that topics of this profile can be created during an upgrade.
    pub(crate) async fn leave_out_later_settings<'a>(
        &self,
        topics: impl IntoIterator<Item = (&'a str, &'a mut BTreeMap<String, String>)>,
    ) {
        let topics = topics.into_iter();
        let later: Vec<_> = topics
            .map(|(topic, config)| (topic, TopicProfile::later_settings(config), config))
            .filter(|(_, later, _)| !later.is_empty())
            .collect();
        if later.is_empty() || self.settled_format_level().await >= LEVEL {
            return;
        }
        for (topic, later, config) in later {
            for (key, value) in later {
                config.remove(key);
                tracing::warn!(
                    topic,
                    "{key}={value} of the topic's profile is left out, because not all nodes know this setting yet: \
                     set it after the upgrade"
                );
            }
        }
    }

    /// Leaves Kafka's settings out of a change while some nodes cannot store them. The previous release accepts and ignores
    /// them, and applications that set them must still start during an upgrade.
    pub(crate) async fn leave_out_kafka_settings(
        &self,
        topic: &str,
        set: &mut BTreeMap<String, String>,
        reset: &mut Vec<String>,
    ) {
        let is_kafkas = |key: &String| key.starts_with(KafkaSetting::PREFIX);
        let keys: Vec<_> = set.keys().filter(|key| is_kafkas(key)).cloned().collect();
        if !keys.is_empty() {
            self.await_format_level(Topic::KAFKA_SETTINGS_LEVEL).await;
        }
        if self.state().format_level() >= Topic::KAFKA_SETTINGS_LEVEL {
            return;
        }
        reset.retain(|key| !is_kafkas(key) && !LocalRetention::is_key(key));
        for key in keys {
            set.remove(&key);
            tracing::warn!(
                topic,
                "{key} is not stored, because not all nodes know this setting yet: set it after the upgrade"
            );
        }
    }

    /// Refuses a command with a setting that some nodes do not support. These nodes would refuse it when they
    /// apply it, and then have different topics than the others.
    pub(crate) async fn refuse_later_settings(
        &self,
        command: &MetadataCommand,
    ) -> Result<(), ApiError> {
        if has_rules_for_owners(command) {
            self.require_owners("rules for connectors, secrets and transactions")
                .await?;
        }
        if uses_subjects(command) {
            self.require_subjects().await?;
        }
        if let Some(feature) = later_feature_of_subjects(command) {
            self.require_later_subjects(feature).await?;
        }
        if uses_kafka_security(command) {
            self.require_kafka_security().await?;
        }
        if has_denials(command) {
            self.require_owners("rules that deny").await?;
        }
        if subscription_key(command, |key| key == DeliveryOptions::MODE_KEY).is_some() {
            self.require_queues().await?;
        }
        if subscription_key(command, |key| key == DeliveryOptions::DECODE_KEY).is_some() {
            self.require_level_without_retry(DECODING_LEVEL, "decode of subscriptions")
                .await?;
        }
        if subscription_key(command, |key| {
            key == DeliveryOptions::STORED_IN_FLIGHT_KEY
                || key == DeliveryOptions::SAVE_EXPIRING_UNUSED_KEY
        })
        .is_some()
        {
            self.require_level_without_retry(
                QUEUE_OPTIONS_LEVEL,
                "max_in_flight and save_expiring_unused of queues",
            )
            .await?;
        }
        if subscription_key(command, |key| key == DeliveryOptions::ON_FILTER_ERROR_KEY).is_some() {
            self.require_level_without_retry(
                FILTER_ERRORS_LEVEL,
                "on_filter_error of subscriptions",
            )
            .await?;
        }
        for config in subscription_configs(command) {
            if let Some(filter) = config.get("filter") {
                self.require_level_of_filter(filter).await?;
            }
        }
        if let Some(key) = subscription_key(command, SubscriptionSettings::is_later) {
            let feature = format!("{key} of subscriptions");
            self.require_level_without_retry(PUSH_OPTIONS_LEVEL, &feature)
                .await?;
        }
        let Some(key) = later_key(command) else {
            return Ok(());
        };
        if self.settled_format_level().await >= LEVEL {
            return Ok(());
        }
        let message = format!(
            "not all nodes support {key} yet: upgrade the nodes of the earlier release, or remove this key"
        );
        Err(ApiError::new(ErrorCode::ConfigInvalid, message))
    }
}

/// The previous release accepts the default `max_in_flight` of endpoints for a queue, and ignores it. Topics files that have it
/// must still apply during an upgrade.
pub(crate) fn leave_out_default_in_flight(
    mut settings: SubscriptionSettings,
    level: FormatLevel,
) -> SubscriptionSettings {
    let default = SubscriptionSettings::default().config.max_in_flight;
    if level == QUEUES_LEVEL && settings.delivery.max_in_flight == Some(default) {
        settings.delivery.max_in_flight = None;
        tracing::warn!(
            "max_in_flight={default} of a queue is not stored, because not all nodes support it yet: set it after the upgrade"
        );
    }
    settings
}

/// The commands directly inside this one.
fn nested(command: &MetadataCommand) -> &[MetadataCommand] {
    match command {
        MetadataCommand::Together { commands, .. } => commands,
        MetadataCommand::Part(part) => &part.commands,
        MetadataCommand::OnBehalf(request) => std::slice::from_ref(&request.command),
        _ => &[],
    }
}

/// Earlier releases cannot read such a rule, even if it is revoked.
fn has_rules_for_owners(command: &MetadataCommand) -> bool {
    let MetadataCommand::ChangeAccess { grant, revoke } = command else {
        return nested(command).iter().any(has_rules_for_owners);
    };
    let mut kinds = grant
        .iter()
        .chain(revoke)
        .filter_map(AccessRule::resource_kind);
    kinds.any(|kind| {
        matches!(
            kind,
            ResourceKind::Connector | ResourceKind::Secret | ResourceKind::Transaction
        )
    })
}

/// Whether the command needs the schema registry, or has a setting or a rule for it.
fn uses_subjects(command: &MetadataCommand) -> bool {
    let validates =
        |set: &[(String, String)]| set.iter().any(|(key, _)| SchemaValidation::is_key(key));
    match command {
        MetadataCommand::Subjects(_) => true,
        MetadataCommand::CreateTopic { config, .. }
        | MetadataCommand::Replicas(ReplicaCommand::CreateTopic { config, .. }) => {
            validates(config)
        }
        MetadataCommand::AlterTopic { set, unset, .. } => {
            validates(set) || unset.iter().any(|key| SchemaValidation::is_key(key))
        }
        MetadataCommand::ChangeAccess { grant, revoke } => {
            let mut rules = grant.iter().chain(revoke);
            rules.any(|rule| rule.resource_kind() == Some(ResourceKind::Subject))
        }
        _ => nested(command).iter().any(uses_subjects),
    }
}

/// Earlier releases would drop the metadata, and refuse the settings.
fn later_feature_of_subjects(command: &MetadataCommand) -> Option<&'static str> {
    const SETTINGS: &str = "key_subjects and value_subjects";
    let lists = |set: &[(String, String)]| set.iter().any(|(key, _)| TopicSubjects::is_key(key));
    match command {
        MetadataCommand::Subjects(command) => {
            command.has_metadata().then_some("the metadata of schemas")
        }
        MetadataCommand::CreateTopic { config, .. }
        | MetadataCommand::Replicas(ReplicaCommand::CreateTopic { config, .. }) => {
            lists(config).then_some(SETTINGS)
        }
        MetadataCommand::AlterTopic { set, unset, .. } => {
            (lists(set) || unset.iter().any(|key| TopicSubjects::is_key(key))).then_some(SETTINGS)
        }
        _ => nested(command).iter().find_map(later_feature_of_subjects),
    }
}

fn uses_kafka_security(command: &MetadataCommand) -> bool {
    match command {
        MetadataCommand::ChangeAccess { grant, revoke } => {
            grant.iter().chain(revoke).any(|rule| rule.acl().is_some())
        }
        MetadataCommand::KafkaAdmin(KafkaAdminCommand::SetPasswords { user }) => {
            user.name.is_only_for_users()
        }
        MetadataCommand::RemoveKey { name } => name.is_only_for_users(),
        _ => nested(command).iter().any(uses_kafka_security),
    }
}

fn has_denials(command: &MetadataCommand) -> bool {
    if nested(command).iter().any(has_denials) {
        return true;
    }
    matches!(command, MetadataCommand::ChangeAccess { grant, revoke }
        if grant.iter().chain(revoke).any(AccessRule::is_denial))
}

/// The first key of a subscription that `is_later` selects. Earlier releases cannot read a subscription with such a key.
fn subscription_key(command: &MetadataCommand, is_later: fn(&str) -> bool) -> Option<&str> {
    let configs = subscription_configs(command).into_iter();
    let mut keys = configs.flat_map(BTreeMap::keys).map(String::as_str);
    keys.find(|key| is_later(key))
}

fn subscription_configs(command: &MetadataCommand) -> Vec<&BTreeMap<String, String>> {
    match command {
        MetadataCommand::Work(
            WorkCommand::Create { id, config, .. } | WorkCommand::Configure { id, config, .. },
        ) if id.kind == WorkKind::Subscription => vec![config],
        MetadataCommand::Together { commands, .. } => {
            commands.iter().flat_map(subscription_configs).collect()
        }
        _ => Vec::new(),
    }
}

/// The first thing in the command that only later releases know.
fn later_key(command: &MetadataCommand) -> Option<&str> {
    let is_later = |key: &&str| TopicConfig::LATER_KEYS.contains(key);
    match command {
        MetadataCommand::Work(_) => Some("subscriptions and connectors"),
        MetadataCommand::CreateTopic { config, .. } => {
            let mut keys = config.iter().map(|(key, _)| key.as_str());
            keys.find(is_later)
        }
        MetadataCommand::AlterTopic { set, unset, .. } => {
            let set = set.iter().map(|(key, _)| key.as_str());
            let mut keys = set.chain(unset.iter().map(String::as_str));
            keys.find(is_later)
        }
        MetadataCommand::ChangeAccess { grant, revoke } => {
            let mut rules = grant.iter().chain(revoke);
            let is_later = rules.any(|rule| rule.resource_kind() == Some(ResourceKind::Service));
            is_later.then_some("rules for services")
        }
        MetadataCommand::Together { commands, .. } => commands.iter().find_map(later_key),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use flotilla_types::TopicName;

    use super::*;

    #[test]
    fn rules_are_found_inside_other_commands() {
        let grant = vec![AccessRule::parse("key:a deny-use secret:b").unwrap()];
        let commands = vec![MetadataCommand::ChangeAccess {
            grant,
            revoke: Vec::new(),
        }];
        let together = MetadataCommand::Together {
            topics_version: 0,
            commands,
        };
        assert!(has_denials(&together));
        assert!(has_rules_for_owners(&together));
        assert!(!uses_kafka_security(&together));
    }

    #[test]
    fn later_settings_are_found_in_every_command() {
        let name = TopicName::parse("orders").unwrap();
        let create = |key: &str| MetadataCommand::CreateTopic {
            name: name.clone(),
            partitions: 1,
            replication_factor: 1,
            config: vec![(key.to_owned(), "false".to_owned())],
            is_internal: false,
        };
        let alter = MetadataCommand::AlterTopic {
            name: name.clone(),
            set: Vec::new(),
            unset: vec!["schema_references".to_owned()],
        };
        let together = MetadataCommand::Together {
            topics_version: 1,
            commands: vec![create("protected"), create("schema_references")],
        };
        for command in [create("schema_references"), alter, together] {
            assert_eq!(later_key(&command), Some("schema_references"));
        }
        assert_eq!(later_key(&create("protected")), None);
    }
}
