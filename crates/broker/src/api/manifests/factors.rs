//! The replication factors of existing topics that a manifest changes.

use std::collections::BTreeMap;

use flotilla_protocol::ApiError;
use flotilla_state::metadata::{
    Availability, MetadataCommand, MetadataState, ReplicaCommand, ReplicaGoal,
};
use flotilla_types::TopicName;

use super::wanted::{Wanted, invalid};
use crate::core::errors;

/// The factors that differ from those of the existing topics.
pub(super) fn changed_factors(state: &MetadataState, wanted: &Wanted) -> BTreeMap<TopicName, u32> {
    let changed = wanted.topics.iter().filter_map(|(name, topic)| {
        let (before, after) = (state.topic_named(name)?, topic.replication_factor?);
        (before.replication_factor != after).then(|| (name.clone(), after))
    });
    changed.collect()
}

/// One command for all topics, so that their replicas are distributed together. `None` if no factor changes.
pub(super) fn change_factors(
    state: &MetadataState,
    wanted: &Wanted,
    nodes: &Availability,
) -> Result<Option<MetadataCommand>, ApiError> {
    let factors = changed_factors(state, wanted);
    let Some((name, factor)) = factors.first_key_value() else {
        return Ok(None);
    };
    if state.format_level() < ReplicaCommand::LEVEL {
        let message = format!(
            "its replication factor cannot change to {factor} until all nodes support that: upgrade the nodes of \
             the earlier release"
        );
        return Err(errors::about(name, invalid(&message)));
    }
    for (name, factor) in &factors {
        let checked = state.check_factor(*factor);
        checked.map_err(|error| errors::about(name, errors::from_plan(&error)))?;
    }
    let plan = state.plan_replicas(&ReplicaGoal::Factors(factors), nodes);
    let plan = plan.map_err(|error| errors::from_plan(&error))?;
    Ok(Some(plan.command()))
}
