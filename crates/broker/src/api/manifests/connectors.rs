//! Computes the changes from the current connectors to those in a manifest.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_cdc_config::{Generation, Properties, TopicPatterns, shown};
use flotilla_protocol::ApiError;
use flotilla_state::metadata::{MetadataCommand, MetadataState, Work, WorkKind};
use flotilla_types::WorkName;

use super::plan::{ChangeKind, Field, Plan, Rules, field};
use super::wanted::{Wanted, WantedConnector};
use super::work::{WorkStep, about};
use crate::api::connectors::{
    Activity, Config, NewConnector, check_change, check_level, creation, seal, topics, work_id,
};
use crate::api::stored_work::{generation_of, is_deleted};

impl Plan {
    /// Creates and changes connectors.
    pub(super) fn match_connectors(
        &mut self,
        wanted: &Wanted,
        rules: &Rules<'_>,
        rehearsal: &mut MetadataState,
    ) -> Result<(), ApiError> {
        for (name, connector) in wanted.connectors.iter().flatten() {
            let id = work_id(name.clone());
            let step = match rehearsal.work().get(&id).filter(|work| !is_deleted(work)) {
                None => create(name, connector, rules, rehearsal).map(Some),
                Some(present) => update(name, present, connector, rules),
            };
            match step.map_err(|error| about(&id, &error))? {
                Some(step) => self.take_work(id, step, rehearsal)?,
                None => self.unchanged_connectors += 1,
            }
        }
        Ok(())
    }
}

fn create(
    name: &WorkName,
    wanted: &WantedConnector,
    rules: &Rules<'_>,
    state: &MetadataState,
) -> Result<WorkStep, ApiError> {
    wanted.refusal.clone().map_or(Ok(()), Err)?;
    check_level(name, &wanted.properties, rules.format_level)?;
    let properties = wanted.properties.clone();
    let properties = seal(rules.secret_keys, name, properties, &Properties::new())?;
    let mut fields = changed_fields(&Properties::new(), &properties);
    let paused = wanted.is_paused.map(|is_paused| is_paused.to_string());
    fields.extend(paused.map(|paused| field("paused", None, Some(paused))));
    let new = NewConnector {
        properties,
        activity: with_pause(Activity::Running, wanted),
        creator: rules.creator,
        now: rules.now,
        level: rules.format_level,
    };
    let commands = creation(state, name, new)?.into_iter();
    let mut commands: Vec<_> = commands.map(MetadataCommand::Work).collect();
    commands.extend(topics::to_create(
        state,
        name,
        rules.default_replication_factor,
    )?);
    Ok(WorkStep {
        kind: ChangeKind::Create,
        fields,
        commands,
    })
}

/// `None` if the connector already matches.
fn update(
    name: &WorkName,
    present: &Work,
    wanted: &WantedConnector,
    rules: &Rules<'_>,
) -> Result<Option<WorkStep>, ApiError> {
    let before = Config::read(present);
    let properties = wanted.properties.clone();
    let properties = seal(rules.secret_keys, name, properties, &before.properties)?;
    if properties != before.properties {
        wanted.refusal.clone().map_or(Ok(()), Err)?;
        check_level(name, &wanted.properties, rules.format_level)?;
        check_change(name, &before, &properties, rules.secret_keys)?;
    }
    let mut after = before.with_properties(properties, rules.format_level);
    after.activity = with_pause(before.activity, wanted);
    if before == after {
        return Ok(None);
    }
    let mut fields = changed_fields(&before.properties, &after.properties);
    if before.activity != after.activity {
        let [before, after] = [&before, &after].map(|one| one.activity.is_paused().to_string());
        fields.push(field("paused", Some(before), Some(after)));
    }
    Ok(Some(WorkStep {
        kind: ChangeKind::Update,
        fields,
        commands: vec![MetadataCommand::Work(after.replacing(name, present))],
    }))
}

/// A stopped connector counts as paused.
fn with_pause(present: Activity, wanted: &WantedConnector) -> Activity {
    match wanted.is_paused {
        Some(false) => Activity::Running,
        Some(true) if present == Activity::Running => Activity::Paused,
        Some(true) | None => present,
    }
}

/// The properties with other values than before. Secrets are hidden.
fn changed_fields(before: &Properties, after: &Properties) -> Vec<Field> {
    let names: BTreeSet<_> = before.keys().chain(after.keys()).collect();
    let changed = names
        .into_iter()
        .filter(|name| before.get(*name) != after.get(*name));
    let shown_in = |properties: &Properties, name: &str| {
        let value = properties.get(name);
        value.map(|value| shown(name, value).to_owned())
    };
    changed
        .map(|name| field(name.clone(), shown_in(before, name), shown_in(after, name)))
        .collect()
}

/// The topics of the connectors that remain. They are not pruned.
pub(super) fn kept_topics(wanted: &Wanted, rehearsal: &MetadataState) -> Vec<TopicPatterns> {
    let present = rehearsal.work().of_kind(WorkKind::Connector);
    let present = present.map(|(id, work)| (&id.name, Config::read(work).properties));
    let mut connectors: BTreeMap<_, _> = present.collect();
    let named = wanted.connectors.iter().flatten();
    connectors.extend(named.map(|(name, connector)| (name, connector.properties.clone())));
    let generation = |name: &WorkName| {
        let present = rehearsal.work().get(&work_id(name.clone()));
        present.map_or(Generation::Current, generation_of)
    };
    let parsed = connectors
        .iter()
        .take_while(|_| !flotilla_compute::is_abandoned())
        .filter_map(|(name, properties)| generation(name).parse(name.as_str(), properties).ok());
    parsed
        .map(|parsed| TopicPatterns::with_dead_letters(&parsed.settings))
        .collect()
}
