//! The data of each topic in the metadata group.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flotilla_config::{
    KafkaSetting, LocalRetention, SchemaValidation, TopicConfig, TopicConfigError, TopicDefaults,
    TopicSubjects, ValidationLevel,
};
use flotilla_types::{
    NodeId, PartitionIndex, Principal, RaftGroupId, SubjectName, Timestamp, TopicId, TopicName,
};
use minicbor::{Decode, Encode};

use super::{FormatLevel, SubjectCommand};
use crate::limits::{SCHEMA_VERSIONS_MAX, TOPIC_KAFKA_SETTINGS_BYTES_MAX};

/// Nodes of an earlier level do not keep [`Topic::explicit_defaults`], and must have the same state as the others.
const EXPLICIT_DEFAULTS_FROM: FormatLevel = FormatLevel::new(1);

/// A topic and its placement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    pub id: TopicId,
    pub name: TopicName,
    pub config: TopicConfig,
    /// The keys of `config` that were set to the value of their default in this cluster, instead of being left out.
    pub explicit_defaults: BTreeSet<String>,
    /// The values of [`KafkaSetting`] by their stored keys. They include the [`LocalRetention`].
    pub kafka_settings: BTreeMap<String, String>,
    pub replication_factor: u32,
    /// Whether a user has chosen the replication factor, so that it does not grow with the cluster. This is recorded from
    /// format level 2 on, and only where it makes a difference.
    pub is_factor_chosen: bool,
    /// Sorted by index, from 0, without gaps.
    pub partitions: Vec<Partition>,
    /// The schema versions from 1 on, without gaps. Records must match the last one.
    pub schemas: Vec<SchemaVersion>,
    /// What is checked against the schema registry. From format level 3 on.
    pub validation: SchemaValidation,
    /// The subjects of its keys and values. From format level 4 on.
    pub subjects: TopicSubjects,
    /// The nodes keep their own records in it. Lists, patterns and exports leave it out.
    pub is_internal: bool,
    /// The principal that created it, without scopes and claims. This is recorded from format level 2 on, and not for
    /// administrators.
    pub creator: Option<Principal>,
    /// The deleted topics with this name that it was restored from, oldest first. This is recorded from format level 3 on.
    pub predecessors: Vec<Predecessor>,
    /// When partitions were about to be added, oldest first. This is recorded from format level 4 on.
    pub partitions_added_at: Vec<Timestamp>,
}

/// A deleted topic whose records a restored one has, at the same offsets.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Predecessor {
    #[n(0)]
    pub id: u64,
    /// By partition. Records from these offsets on are not those of the predecessor.
    #[n(1)]
    pub ends: Vec<u64>,
    /// The ends of its partitions after each recovery before it was saved, by the number of that recovery.
    #[n(2)]
    pub recoveries: BTreeMap<u32, Vec<u64>>,
}

/// One version of the schema of a topic. It was validated before it was proposed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaVersion {
    /// JSON.
    pub text: Arc<str>,
    pub created_at: Timestamp,
}

/// The placement of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    pub raft_group: RaftGroupId,
    /// Distinct nodes, at least one. The first one is the preferred leader.
    pub replicas: Vec<NodeId>,
    /// The target of a move, in the same form. It never contains exactly the same nodes as `replicas`. The members
    /// of the group change step by step. The move is complete when they equal the target.
    pub moving_to: Option<Vec<NodeId>>,
}

impl Topic {
    /// From this format level on, a topic has [`Self::kafka_settings`].
    pub const KAFKA_SETTINGS_LEVEL: FormatLevel = FormatLevel::new(2);
    /// From this format level on, a schema can have more than 100 versions.
    pub const MANY_SCHEMAS_LEVEL: FormatLevel = FormatLevel::new(4);
    /// From this format level on, a topic has [`Self::subjects`], and a restore brings subjects that are named after records.
    pub const SUBJECTS_LEVEL: FormatLevel = FormatLevel::new(4);

    /// The limit is applied with the commands, so all nodes must have the same.
    pub fn schema_versions_max(level: FormatLevel) -> usize {
        if level >= Self::MANY_SCHEMAS_LEVEL {
            SCHEMA_VERSIONS_MAX
        } else {
            100
        }
    }

    /// The size of all versions of its schema.
    pub fn schema_bytes(&self) -> usize {
        self.schemas.iter().map(|schema| schema.text.len()).sum()
    }

    /// Whether this is the topic with that id, or was restored from it.
    pub fn continues(&self, id: TopicId) -> bool {
        self.id == id
            || self
                .predecessors
                .iter()
                .any(|earlier| earlier.id == id.get())
    }

    pub fn partition(&self, index: PartitionIndex) -> Option<&Partition> {
        self.partitions.get(usize::try_from(index.get()).ok()?)
    }

    pub fn partition_count(&self) -> u32 {
        u32::try_from(self.partitions.len())
            .expect("invariant: a topic has at most TOPIC_PARTITIONS_MAX partitions")
    }

    /// The number of the latest schema version, or 0 if there is none.
    pub fn schema_version(&self) -> u32 {
        u32::try_from(self.schemas.len())
            .expect("invariant: a topic has at most SCHEMA_VERSIONS_MAX schemas")
    }

    /// How much of each partition stays on disk. `None` if the topic is not tiered.
    pub fn local_retention(&self) -> Option<LocalRetention> {
        LocalRetention::of(&self.kafka_settings)
    }

    /// Those of the [optional settings](flotilla_config::optional_settings) that are in effect.
    pub fn optional_settings(&self) -> BTreeMap<String, String> {
        let mut settings = LocalRetention::entries(&self.kafka_settings);
        settings.extend(self.validation.entries());
        settings.extend(self.subjects.entries());
        settings
    }

    /// Whether it checks its keys or its values with this subject.
    pub fn validates_with(&self, subject: &SubjectName) -> bool {
        let checks_keys = self.validation.key != ValidationLevel::None;
        let checks_values = self.validation.value != ValidationLevel::None;
        (checks_keys && self.subjects.of_keys(&self.name).contains(subject))
            || (checks_values && self.subjects.of_values(&self.name).contains(subject))
    }

    /// The keys of `config` that were set and not reset since.
    pub fn explicit_keys(&self, defaults: &TopicDefaults) -> impl Iterator<Item = &'static str> {
        let defaults = self.default_config(defaults).entries();
        let entries = self.config.entries().into_iter();
        entries
            .filter(move |entry| {
                !defaults.contains(entry) || self.explicit_defaults.contains(entry.0)
            })
            .map(|(key, _)| key)
    }

    /// Changes the configuration, and returns whether it differs from before. After an error nothing has changed.
    pub(super) fn configure(
        &mut self,
        set: &[(String, String)],
        unset: &[String],
        defaults: &TopicDefaults,
        level: FormatLevel,
    ) -> Result<bool, TopicConfigError> {
        let defaults = self.default_config(defaults).entries();
        let mut config = self.config;
        let is_kafkas = |key: &str| {
            level >= Self::KAFKA_SETTINGS_LEVEL
                && (key.starts_with(KafkaSetting::PREFIX) || LocalRetention::is_key(key))
        };
        let is_in_config = |key: &str| {
            let is_validation = level >= SubjectCommand::LEVEL && SchemaValidation::is_key(key);
            let is_subjects = level >= Self::SUBJECTS_LEVEL && TopicSubjects::is_key(key);
            !is_kafkas(key) && !is_validation && !is_subjects
        };
        for key in unset.iter().filter(|key| is_in_config(key)) {
            let default = defaults.iter().find(|(name, _)| name == key);
            let (name, value) =
                default.ok_or_else(|| TopicConfigError::UnknownKey { key: key.clone() })?;
            config.set(name, value)?;
        }
        for (key, value) in set.iter().filter(|(key, _)| is_in_config(key)) {
            config.set(key, value)?;
        }
        let config = config.verify()?;
        let kafka_settings = self.kafka_settings_after(set, unset)?;
        if LocalRetention::of(&kafka_settings).is_some() {
            self.check_tiering(&config)?;
        }
        let validation = self.validation.changed(set, unset)?;
        self.check_validation(validation)?;
        let subjects = self.subjects.changed(set, unset)?;
        subjects.check(&self.name)?;
        let is_explicit = |key: &&str| {
            let stays =
                self.explicit_defaults.contains(*key) && !unset.iter().any(|one| one == key);
            level >= EXPLICIT_DEFAULTS_FROM && (stays || set.iter().any(|(one, _)| one == key))
        };
        let entries = config.entries().into_iter();
        let at_default = entries.filter(|entry| defaults.contains(entry));
        let explicit = at_default.map(|(key, _)| key).filter(is_explicit);
        let explicit = explicit.map(str::to_owned).collect();
        let is_changed = config != self.config
            || explicit != self.explicit_defaults
            || kafka_settings != self.kafka_settings
            || validation != self.validation
            || subjects != self.subjects;
        self.subjects = subjects;
        self.validation = validation;
        self.kafka_settings = kafka_settings;
        (self.config, self.explicit_defaults) = (config, explicit);
        Ok(is_changed)
    }

    fn check_validation(&self, validation: SchemaValidation) -> Result<(), TopicConfigError> {
        if self.is_internal && validation.is_on() {
            return Err(TopicConfigError::Value {
                key: "validation",
                value: "on".to_owned(),
                expected: "none, because the cluster writes the records of its internal topics",
            });
        }
        Self::refuse_two_schemas(validation, !self.schemas.is_empty())
    }

    /// No value could satisfy both the registry and the topic's own schema.
    pub(super) fn refuse_two_schemas(
        validation: SchemaValidation,
        has_own_schema: bool,
    ) -> Result<(), TopicConfigError> {
        if validation.value == ValidationLevel::None || !has_own_schema {
            return Ok(());
        }
        Err(TopicConfigError::Value {
            key: "value_validation",
            value: validation.value.as_str().to_owned(),
            expected: "none, because a topic checks its values either with its own JSON Schema or with the schema registry",
        })
    }

    fn check_tiering(&self, config: &TopicConfig) -> Result<(), TopicConfigError> {
        if self.is_internal {
            return Err(TopicConfigError::Value {
                key: "tiered storage",
                value: "on".to_owned(),
                expected: "no local retention, because the cluster needs all records of its internal topics on disk",
            });
        }
        if config.cleanup_policy.compacts() {
            return Err(TopicConfigError::Value {
                key: "cleanup_policy",
                value: config.cleanup_policy.as_str().to_owned(),
                expected: "delete, because a topic cannot be both compacted and tiered (local_retention_ms, \
                           local_retention_bytes or Kafka's remote.storage.enable)",
            });
        }
        Ok(())
    }

    /// The values were validated before they were proposed. A change of a counterpart removes Kafka's form of its value.
    fn kafka_settings_after(
        &self,
        set: &[(String, String)],
        unset: &[String],
    ) -> Result<BTreeMap<String, String>, TopicConfigError> {
        let mut settings = self.kafka_settings.clone();
        for key in set.iter().map(|(key, _)| key).chain(unset) {
            let outdated = KafkaSetting::with_counterpart(key).map(KafkaSetting::stored_key);
            settings.remove(outdated.as_ref().unwrap_or(key));
        }
        let added = set
            .iter()
            .filter(|(key, _)| key.starts_with(KafkaSetting::PREFIX));
        settings.extend(added.cloned());
        LocalRetention::change(&mut settings, set, unset)?;
        let sizes = settings.iter().map(|(key, value)| key.len() + value.len());
        let bytes: usize = sizes.sum();
        if bytes > TOPIC_KAFKA_SETTINGS_BYTES_MAX {
            return Err(TopicConfigError::Value {
                key: "Kafka's settings",
                value: format!("{bytes} bytes"),
                expected: "at most 16 KiB in all",
            });
        }
        Ok(settings)
    }

    pub fn raft_groups(&self) -> impl Iterator<Item = RaftGroupId> {
        self.partitions.iter().map(|partition| partition.raft_group)
    }
}

impl Partition {
    pub(super) fn new(raft_group: RaftGroupId, replicas: Vec<NodeId>) -> Self {
        Self {
            raft_group,
            replicas,
            moving_to: None,
        }
    }

    /// The nodes that must have a replica now. During a move, these are the old and the new ones.
    pub fn hosts(&self) -> impl Iterator<Item = NodeId> + '_ {
        let replicas = self.replicas.iter();
        let added = self
            .moving_to
            .iter()
            .flatten()
            .filter(|node| !self.replicas.contains(node));
        replicas.chain(added).copied()
    }

    pub fn is_hosted_by(&self, node: NodeId) -> bool {
        self.hosts().any(|host| host == node)
    }

    /// The replicas after the current move, if there is one.
    pub fn wanted(&self) -> &[NodeId] {
        self.moving_to.as_deref().unwrap_or(&self.replicas)
    }

    /// The preferred leader. During a move, it is a node that remains, so that leadership need not move again.
    pub fn preferred_leader(&self) -> NodeId {
        let mut wanted = self.wanted().iter();
        let staying = wanted.find(|node| self.replicas.contains(node));
        *staying
            .or_else(|| self.replicas.first())
            .expect("invariant: a partition has a replica")
    }

    /// Starts a move to these replicas. If only the order changes, no replica moves.
    pub(super) fn move_to(&mut self, wanted: &[NodeId]) {
        if is_same_set(wanted, &self.replicas) {
            self.replicas = wanted.to_vec();
            self.moving_to = None;
        } else {
            self.moving_to = Some(wanted.to_vec());
        }
    }

    /// Completes the move if `members`, the current members of the group, are its target. Returns whether it is
    /// complete.
    pub(super) fn finish_move(&mut self, members: &[NodeId]) -> bool {
        let finished = self.moving_to.take_if(|to| is_same_set(to, members));
        let is_finished = finished.is_some();
        self.replicas = finished.unwrap_or_else(|| std::mem::take(&mut self.replicas));
        is_finished
    }
}

pub(super) fn is_same_set(left: &[NodeId], right: &[NodeId]) -> bool {
    let set = |nodes: &[NodeId]| nodes.iter().copied().collect::<BTreeSet<_>>();
    left.len() == right.len() && set(left) == set(right)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIERED: (&str, &str) = ("local_retention_ms", "0");
    const COMPACTED: (&str, &str) = ("cleanup_policy", "compact,delete");

    fn orders() -> Topic {
        Topic {
            id: TopicId::new(1),
            name: TopicName::parse("orders").unwrap(),
            config: TopicConfig::default(),
            explicit_defaults: BTreeSet::new(),
            kafka_settings: BTreeMap::new(),
            replication_factor: 1,
            is_factor_chosen: false,
            partitions: Vec::new(),
            schemas: Vec::new(),
            validation: SchemaValidation::default(),
            subjects: TopicSubjects::default(),
            is_internal: false,
            creator: None,
            predecessors: Vec::new(),
            partitions_added_at: Vec::new(),
        }
    }

    fn set(topic: &mut Topic, setting: (&str, &str)) -> Result<bool, TopicConfigError> {
        let (key, value) = setting;
        topic.configure(
            &[(key.to_owned(), value.to_owned())],
            &[],
            &TopicDefaults::default(),
            FormatLevel::CURRENT,
        )
    }

    #[test]
    fn tiering_and_compaction_exclude_each_other() {
        let kafkas = ("kafka.remote.storage.enable", "true");
        for (first, second) in [
            (TIERED, COMPACTED),
            (COMPACTED, TIERED),
            (COMPACTED, kafkas),
        ] {
            let mut topic = orders();
            assert_eq!(set(&mut topic, first), Ok(true));
            let before = topic.clone();
            assert!(set(&mut topic, second).is_err());
            assert_eq!(topic, before);
        }
    }

    #[test]
    fn kafkas_switch_turns_tiering_off() {
        let mut topic = orders();
        set(&mut topic, TIERED).unwrap();
        assert_eq!(topic.local_retention().unwrap().ms, Some(0));
        set(&mut topic, ("kafka.remote.storage.enable", "false")).unwrap();
        assert_eq!(topic.local_retention(), None);
    }

    #[test]
    fn tiering_is_refused_for_internal_topics_and_at_level_1() {
        let mut internal = Topic {
            is_internal: true,
            ..orders()
        };
        assert!(set(&mut internal, TIERED).is_err());
        let tiered = [(TIERED.0.to_owned(), TIERED.1.to_owned())];
        assert!(
            orders()
                .configure(&tiered, &[], &TopicDefaults::default(), FormatLevel::new(1))
                .is_err()
        );
    }
}
