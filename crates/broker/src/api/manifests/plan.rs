//! Computes the changes from the current topics to those in a manifest, and combines them with the changes of
//! subscriptions and connectors.

use std::borrow::Cow;
use std::collections::BTreeSet;

use flotilla_cdc_config::TopicPatterns;
use flotilla_config::{TopicDefaults, optional_settings};
use flotilla_protocol::ApiError;
use flotilla_secrets::SecretKeys;
use flotilla_state::metadata::{
    Availability, FormatLevel, MetadataCommand, MetadataOutcome, MetadataState, Topic, WorkId,
};
use flotilla_types::{Timestamp, TopicName};

use super::access_rules::RulePlan;
use super::connectors::kept_topics;
use super::factors::change_factors;
use super::messages::Versions;
use super::quotas::QuotaPlan;
use super::subscriptions::{TopicEnds, kept_dead_letter_topics};
use super::wanted::{Wanted, WantedTopic, invalid};
use super::work::WorkChange;
use crate::api::schemas::judge;
use crate::api::subscriptions::refuse_compacted_dead_letters;
use crate::api::topics::refuse_compacted_internal;
use crate::core::errors;
use crate::core::metadata::with_chosen_factor;

/// The commands and the changes that they make.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Plan {
    /// The state that the plan was computed from. It is invalid for any other version of the topics.
    pub(super) before: Versions,
    /// The state after the plan was applied. The whole plan counts as one change of the topics.
    pub(super) after: Versions,
    /// Topics are deleted first, to make room for new ones.
    pub(super) commands: Vec<MetadataCommand>,
    /// Sorted by topic name.
    pub(super) changes: Vec<Change>,
    /// Number of topics that the manifest names and that are unchanged.
    pub(super) unchanged: u32,
    /// Names of topics that are not pruned because they are protected, sorted.
    pub(super) protected: Vec<TopicName>,
    /// Subscriptions and connectors, sorted by kind and name.
    pub(super) work_changes: Vec<WorkChange>,
    /// Number of subscriptions that the manifest names and that are unchanged.
    pub(super) unchanged_subscriptions: u32,
    /// Number of connectors that the manifest names and that are unchanged.
    pub(super) unchanged_connectors: u32,
    pub(super) quotas: QuotaPlan,
    /// `None` if the manifest has no list of access rules.
    pub(super) access_rules: Option<RulePlan>,
}

/// Options for applying a manifest.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rules<'a> {
    pub(super) prune: bool,
    pub(super) spared: &'a Spared,
    pub(super) default_replication_factor: u32,
    /// For replication factors that change.
    pub(super) nodes: &'a Availability,
    pub(super) now: Timestamp,
    pub(super) format_level: FormatLevel,
    /// The principal that creates subscriptions and connectors.
    pub(super) creator: &'a str,
    /// Encrypt the secrets of subscriptions and connectors.
    pub(super) secret_keys: Option<&'a SecretKeys>,
    /// For each existing topic that gets a new subscription.
    pub(super) ends: &'a TopicEnds,
}

/// What is not pruned, because it belongs to others.
#[derive(Debug, Default)]
pub(super) struct Spared {
    pub(super) topics: BTreeSet<TopicName>,
    pub(super) work: BTreeSet<WorkId>,
}

/// The changes to one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) topic: TopicName,
    pub(super) kind: ChangeKind,
    /// Sorted by name.
    pub(super) fields: Vec<Field>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ChangeKind {
    Create,
    Update,
    Delete,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Field {
    pub(super) name: Cow<'static, str>,
    pub(super) before: Option<String>,
    pub(super) after: Option<String>,
}

/// A change, and the commands that make it.
struct Step {
    change: Change,
    commands: Vec<MetadataCommand>,
}

impl Plan {
    pub(super) fn make(
        state: &MetadataState,
        wanted: &Wanted,
        rules: &Rules<'_>,
    ) -> Result<Self, ApiError> {
        let before = match wanted.access_rules {
            Some(_) => Versions::with_access(state),
            None => Versions::of(state),
        };
        let mut plan = Self {
            before,
            after: before,
            commands: Vec::new(),
            changes: Vec::new(),
            unchanged: 0,
            protected: Vec::new(),
            work_changes: Vec::new(),
            unchanged_subscriptions: 0,
            unchanged_connectors: 0,
            quotas: QuotaPlan::default(),
            access_rules: None,
        };
        let mut rehearsal = state.clone();
        if rules.prune {
            plan.prune_work(wanted, rules, &mut rehearsal)?;
            let is_named = |topic: &&Topic| wanted.topics.contains_key(&topic.name);
            let of_subscriptions = kept_dead_letter_topics(wanted, &rehearsal);
            let of_connectors = kept_topics(wanted, &rehearsal);
            let may_go = |topic: &&Topic| {
                let is_kept = |names: &TopicPatterns| names.matches(topic.name.as_str());
                !is_named(topic)
                    && !rules.spared.topics.contains(&topic.name)
                    && !of_subscriptions.contains(&topic.name)
                    && !of_connectors.iter().any(is_kept)
            };
            for topic in state.public_topics().filter(may_go) {
                if topic.config.is_protected {
                    plan.protected.push(topic.name.clone())
                } else {
                    plan.take(delete(topic), &mut rehearsal)?
                }
            }
        }
        // Partitions that are added get the new factor at once.
        if let Some(command) = change_factors(&rehearsal, wanted, rules.nodes)? {
            rehearse(std::slice::from_ref(&command), &mut rehearsal)?;
            plan.commands.push(command);
        }
        for (name, topic) in &wanted.topics {
            let step = match state.topic_named(name) {
                None => create(name, topic, rules).map(Some),
                Some(present) => update(present, state.topic_defaults(), topic, rules),
            };
            match step.map_err(|error| errors::about(name, error))? {
                Some(step) => plan.take(step, &mut rehearsal)?,
                None => plan.unchanged += 1,
            }
        }
        plan.changes.sort_by(|a, b| a.topic.cmp(&b.topic));
        plan.match_subscriptions(state, wanted, rules, &mut rehearsal)?;
        refuse_compacted_dead_letters(&rehearsal)?;
        plan.match_connectors(wanted, rules, &mut rehearsal)?;
        plan.work_changes.sort_by(|a, b| a.id.cmp(&b.id));
        plan.match_quotas(wanted, rules.prune, &mut rehearsal)?;
        if let Some(named) = &wanted.access_rules {
            let changes = RulePlan::make(state.access_rules(), named, rules.prune);
            let commands = changes.commands();
            rehearse(&commands, &mut rehearsal)?;
            plan.commands.extend(commands);
            plan.access_rules = Some(changes);
        }
        let concerns_topics = |command: &MetadataCommand| {
            !matches!(
                command,
                MetadataCommand::Work(_)
                    | MetadataCommand::Quotas(_)
                    | MetadataCommand::ChangeAccess { .. }
            )
        };
        plan.after = Versions {
            topics: before.topics + u64::from(plan.commands.iter().any(concerns_topics)),
            access: before
                .access
                .map(|version| version + u64::from(rehearsal.access_version() != version)),
            ..Versions::of(&rehearsal)
        };
        Ok(plan)
    }

    /// All changes as one command.
    pub(super) fn command(&self) -> MetadataCommand {
        MetadataCommand::Together {
            topics_version: self.before.topics,
            commands: self.commands.clone(),
        }
    }

    /// Adds a step, or fails if the metadata group would refuse it after the previous steps.
    fn take(&mut self, step: Step, rehearsal: &mut MetadataState) -> Result<(), ApiError> {
        let rehearsed = rehearse(&step.commands, rehearsal);
        rehearsed.map_err(|error| errors::about(&step.change.topic, error))?;
        self.commands.extend(step.commands);
        self.changes.push(step.change);
        Ok(())
    }
}

/// Applies commands to a copy of the metadata, until the metadata group would refuse one.
pub(super) fn rehearse(
    commands: &[MetadataCommand],
    rehearsal: &mut MetadataState,
) -> Result<(), ApiError> {
    for command in commands {
        if let MetadataOutcome::Rejected(rejection) = rehearsal.apply(command).outcome {
            return Err(errors::from_metadata_rejection(&rejection));
        }
    }
    Ok(())
}

impl Step {
    fn new(
        topic: &TopicName,
        kind: ChangeKind,
        mut fields: Vec<Field>,
        commands: Vec<MetadataCommand>,
    ) -> Self {
        fields.sort_by(|a, b| a.name.cmp(&b.name));
        let topic = topic.clone();
        Self {
            change: Change {
                topic,
                kind,
                fields,
            },
            commands,
        }
    }
}

fn delete(topic: &Topic) -> Step {
    let name = topic.name.clone();
    let command = MetadataCommand::DeleteTopic { name };
    Step::new(&topic.name, ChangeKind::Delete, Vec::new(), vec![command])
}

/// Lists only the values in the manifest, not the defaults.
fn create(name: &TopicName, wanted: &WantedTopic, rules: &Rules<'_>) -> Result<Step, ApiError> {
    let config = wanted
        .config
        .entries()
        .into_iter()
        .filter(|(key, _)| wanted.named_keys.contains(*key))
        .map(|(key, value)| (key.to_owned(), value));
    let config: Vec<_> = config.chain(wanted.optional_settings.clone()).collect();
    let mut fields: Vec<_> = config
        .iter()
        .map(|(key, value)| field(key.clone(), None, Some(value.clone())))
        .collect();
    let partitions = wanted.partitions.iter();
    fields.extend(partitions.map(|count| field("partitions", None, Some(count.to_string()))));
    let replicas = wanted.replication_factor.iter();
    fields.extend(replicas.map(|count| field("replication_factor", None, Some(count.to_string()))));
    let command = MetadataCommand::CreateTopic {
        name: name.clone(),
        partitions: wanted.partitions.unwrap_or(1),
        replication_factor: wanted
            .replication_factor
            .unwrap_or(rules.default_replication_factor),
        config,
        is_internal: false,
    };
    let mut commands = vec![match wanted.replication_factor {
        Some(_) => with_chosen_factor(command, rules.format_level),
        None => command,
    }];
    if let Some(schema) = &wanted.schema {
        let judgement = judge(&[], &wanted.config, rules.format_level, schema)?;
        fields.push(field("schema", None, Some(version_text(judgement.version))));
        commands.push(MetadataCommand::RegisterSchema {
            name: name.clone(),
            latest_version: 0,
            schema: schema.clone(),
            now: rules.now,
        });
    }
    Ok(Step::new(name, ChangeKind::Create, fields, commands))
}

/// `None` if the topic already matches.
fn update(
    topic: &Topic,
    defaults: &TopicDefaults,
    wanted: &WantedTopic,
    rules: &Rules<'_>,
) -> Result<Option<Step>, ApiError> {
    refuse_compacted_internal(topic, wanted.config.cleanup_policy)?;
    let mut fields = Vec::new();
    let before = topic.replication_factor;
    // Its command is made for all topics together.
    if let Some(after) = wanted.replication_factor.filter(|after| *after != before) {
        let (before, after) = (Some(before.to_string()), Some(after.to_string()));
        fields.push(field("replication_factor", before, after));
    }
    let mut commands = Vec::new();
    let mut config = changed_config(topic, defaults, wanted);
    config.extend(changed_optional_settings(topic, wanted));
    if !config.is_empty() {
        let (unset, set): (Vec<_>, Vec<_>) = config
            .iter()
            .partition(|field| field.after.is_none() || wanted.follows_default(&field.name));
        let set = set
            .iter()
            .filter_map(|field| Some((field.name.to_string(), field.after.clone()?)));
        commands.push(MetadataCommand::AlterTopic {
            name: topic.name.clone(),
            set: set.collect(),
            unset: unset.iter().map(|field| field.name.to_string()).collect(),
        });
        fields.extend(config);
    }
    if let Some((before, after)) = more_partitions(topic, wanted)? {
        fields.push(field(
            "partitions",
            Some(before.to_string()),
            Some(after.to_string()),
        ));
        commands.push(MetadataCommand::AddPartitions {
            name: topic.name.clone(),
            total: after,
        });
    }
    if let Some(schema) = &wanted.schema {
        // The compatibility setting of the manifest applies, so that it can be changed together with the
        // schema.
        let judgement = judge(&topic.schemas, &wanted.config, rules.format_level, schema)?;
        if judgement.is_new {
            let latest_version = topic.schema_version();
            let before = (latest_version > 0).then(|| version_text(latest_version));
            let after = Some(version_text(judgement.version));
            fields.push(field("schema", before, after));
            commands.push(MetadataCommand::RegisterSchema {
                name: topic.name.clone(),
                latest_version,
                schema: schema.clone(),
                now: rules.now,
            });
        }
    }
    let is_different = !fields.is_empty();
    Ok(is_different.then(|| Step::new(&topic.name, ChangeKind::Update, fields, commands)))
}

/// How many there are and how many there shall be, if that is more.
fn more_partitions(topic: &Topic, wanted: &WantedTopic) -> Result<Option<(u32, u32)>, ApiError> {
    let current = topic.partition_count();
    match wanted.partitions {
        Some(fewer) if fewer < current => Err(invalid(&format!(
            "the manifest specifies {fewer} partitions, but the topic has {current}, which cannot be \
             reduced: specify {current} or more, or create a new topic"
        ))),
        Some(more) if more > current => Ok(Some((current, more))),
        Some(_) | None => Ok(None),
    }
}

fn changed_config(topic: &Topic, defaults: &TopicDefaults, wanted: &WantedTopic) -> Vec<Field> {
    let own: Vec<_> = topic.explicit_keys(defaults).collect();
    let inherited = topic.default_config(defaults).entries();
    let targets = wanted.config.entries().into_iter().zip(inherited);
    let mut fields = Vec::new();
    for ((key, before), ((_, written), (_, default))) in
        topic.config.entries().into_iter().zip(targets)
    {
        let follows = wanted.follows_default(key);
        let after = if follows { default } else { written };
        if before != after {
            fields.push(field(key, Some(before), Some(after)));
        } else if !follows && !own.contains(&key) && defaults.values().contains_key(key) {
            // The value becomes the topic's own, so that it stays when the default changes.
            let before = format!("{before} (default of the cluster)");
            fields.push(field(key, Some(before), Some(after)));
        }
    }
    fields
}

fn changed_optional_settings(topic: &Topic, wanted: &WantedTopic) -> impl Iterator<Item = Field> {
    let mut before = topic.optional_settings();
    let fields = optional_settings::keys().map(move |key| {
        field(
            key,
            before.remove(key),
            wanted.optional_settings.get(key).cloned(),
        )
    });
    fields.filter(|field| field.before != field.after)
}

fn version_text(version: u32) -> String {
    format!("version {version}")
}

pub(super) fn field(
    name: impl Into<Cow<'static, str>>,
    before: Option<String>,
    after: Option<String>,
) -> Field {
    Field {
        name: name.into(),
        before,
        after,
    }
}
