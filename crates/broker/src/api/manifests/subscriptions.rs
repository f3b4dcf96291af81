//! Computes the changes from the current subscriptions to those in a manifest.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_config::SubscriptionSettings;
use flotilla_protocol::{ApiError, dead_letter_topic, schedule_dead_letter_topic};
use flotilla_state::metadata::{
    FormatLevel, MetadataCommand, MetadataState, Work, WorkCommand, WorkKind,
};
use flotilla_types::{TopicName, WorkName};

use super::plan::{ChangeKind, Plan, Rules, field};
use super::wanted::{Wanted, WantedSubscription, invalid};
use super::work::{WorkStep, about};
use crate::api::subscriptions::{Source, hide, read_work, seal, topics, work_id, write_work};
use crate::core::errors;
use crate::core::metadata::leave_out_default_in_flight;

/// The end offset of each partition of a topic, for subscriptions that start there.
pub(super) type TopicEnds = BTreeMap<TopicName, BTreeMap<u32, u64>>;

impl Plan {
    /// Creates and changes subscriptions. Their topics are already in `rehearsal`.
    pub(super) fn match_subscriptions(
        &mut self,
        before: &MetadataState,
        wanted: &Wanted,
        rules: &Rules<'_>,
        rehearsal: &mut MetadataState,
    ) -> Result<(), ApiError> {
        for (name, subscription) in wanted.subscriptions.iter().flatten() {
            let id = work_id(name.clone());
            let step = match rehearsal.work().get(&id) {
                None => create(name, subscription, rules, rehearsal).map(Some),
                Some(present) => update(name, present, subscription, rules, before.format_level())
                    .and_then(|step| {
                        refuse_pruned_topic(&subscription.topic, before, rehearsal)?;
                        Ok(step)
                    }),
            };
            match step.map_err(|error| about(&id, &error))? {
                Some(step) => self.take_work(id, step, rehearsal)?,
                None => self.unchanged_subscriptions += 1,
            }
        }
        Ok(())
    }
}

fn create(
    name: &WorkName,
    wanted: &WantedSubscription,
    rules: &Rules<'_>,
    state: &MetadataState,
) -> Result<WorkStep, ApiError> {
    let source = Source {
        topic: wanted.topic.clone(),
        // A topic that the manifest creates is delivered from its beginning.
        start_offsets: rules.ends.get(&wanted.topic).cloned().unwrap_or_default(),
    };
    let config = leave_out_default_in_flight(wanted.config.clone(), state.format_level());
    let config = seal(name, config, None, rules.secret_keys)?;
    let mut commands = vec![MetadataCommand::Work(WorkCommand::Create {
        id: work_id(name.clone()),
        config: write_work(&source, &config),
        creator: rules.creator.to_owned(),
        now: rules.now,
        owner: None,
    })];
    let replication_factor = rules.default_replication_factor;
    commands.extend(topics::to_create(
        state,
        name,
        &wanted.topic,
        replication_factor,
    )?);
    let config = hide(config).entries().into_iter();
    let named = config.filter(|(key, _)| wanted.named_keys.contains(*key));
    let mut fields: Vec<_> = named
        .map(|(key, value)| field(key, None, Some(value)))
        .collect();
    fields.push(field("topic", None, Some(wanted.topic.to_string())));
    Ok(WorkStep {
        kind: ChangeKind::Create,
        fields,
        commands,
    })
}

/// A manifest must not delete the topic of a subscription that it keeps. If the topic was deleted earlier, the subscription
/// is in every export, which must remain valid.
fn refuse_pruned_topic(
    topic: &TopicName,
    before: &MetadataState,
    after: &MetadataState,
) -> Result<(), ApiError> {
    if before.topic_named(topic).is_some() && after.topic_named(topic).is_none() {
        return Err(errors::unknown_topic(topic));
    }
    Ok(())
}

/// `None` if the subscription already matches.
fn update(
    name: &WorkName,
    present: &Work,
    wanted: &WantedSubscription,
    rules: &Rules<'_>,
    level: FormatLevel,
) -> Result<Option<WorkStep>, ApiError> {
    let (source, before) = read_work(present)?;
    let (topic, other) = (&source.topic, &wanted.topic);
    if topic != other {
        return Err(invalid(&format!(
            "the manifest specifies topic {other}, but the subscription has {topic}, which cannot be \
             changed: specify {topic}, or create a new subscription"
        )));
    }
    let mut after = leave_out_default_in_flight(wanted.config.clone(), level);
    if !wanted.named_keys.contains("paused") {
        after.config.is_paused = before.config.is_paused;
    }
    let after = seal(name, after, Some(&before), rules.secret_keys)?;
    let shown = |config: &SubscriptionSettings| hide(config.clone()).entries();
    let pairs = before.entries().into_iter().zip(after.entries());
    let shown_pairs = shown(&before).into_iter().zip(shown(&after));
    let different = pairs.zip(shown_pairs);
    let different = different.filter(|(((_, before), (_, after)), _)| before != after);
    let fields: Vec<_> = different
        .map(|(_, ((key, before), (_, after)))| field(key, Some(before), Some(after)))
        .collect();
    let command = MetadataCommand::Work(WorkCommand::Configure {
        id: work_id(name.clone()),
        version: present.version,
        config: write_work(&source, &after),
        owner: None,
    });
    let is_different = !fields.is_empty();
    Ok(is_different.then(|| WorkStep {
        kind: ChangeKind::Update,
        fields,
        commands: vec![command],
    }))
}

/// The dead-letter topics of the subscriptions that remain. They are not pruned.
pub(super) fn kept_dead_letter_topics(
    wanted: &Wanted,
    rehearsal: &MetadataState,
) -> BTreeSet<TopicName> {
    let present = rehearsal
        .work()
        .of_kind(WorkKind::Subscription)
        .map(|(id, _)| &id.name);
    let named = wanted.subscriptions.iter().flat_map(BTreeMap::keys);
    let topics = present.chain(named).map(dead_letter_topic);
    topics.chain([schedule_dead_letter_topic()]).collect()
}
