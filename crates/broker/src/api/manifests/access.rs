//! A manifest shows and does only what its caller could see and do with one call for each thing.

use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{MetadataCommand, MetadataState, WorkId, WorkKind};
use flotilla_types::{TopicName, WorkName};

use super::plan::{ChangeKind, Plan, Spared};
use super::wanted::Wanted;
use crate::api::subscriptions::work_id;
use crate::core::node::Node;
use crate::core::origin::Origin;

/// Removes what the caller may not describe. Returns whether there was anything.
pub(super) fn retain_visible(node: &Node, origin: &Origin, manifest: &mut v1::Manifest) -> bool {
    let mut is_partial = false;
    let mut keeps = |resource: Resource<'_>| {
        let sees = node.sees_settings(origin, resource);
        is_partial |= !sees;
        sees
    };
    manifest
        .topics
        .retain(|topic| keeps(Resource::Topic(&topic.name)));
    if let Some(list) = &mut manifest.subscriptions {
        list.subscriptions
            .retain(|one| keeps(resource_of(WorkKind::Subscription, &one.name)));
    }
    if let Some(list) = &mut manifest.connectors {
        list.connectors
            .retain(|one| keeps(resource_of(WorkKind::Connector, &one.name)));
    }
    is_partial
}

/// Comes before any comparison, because its changes and its errors show the present state. Invalid names are refused later.
pub(super) fn allow_names(
    node: &Node,
    origin: &Origin,
    manifest: &v1::Manifest,
) -> Result<(), ApiError> {
    node.require_some_rule(origin)?;
    let describe = |resource| node.allow(origin, AccessAction::Describe, resource);
    if manifest.rules.is_some() {
        describe(Resource::Access)?;
    }
    for topic in &manifest.topics {
        if TopicName::parse(&topic.name).is_ok() {
            node.allow_reading_settings(origin, Resource::Topic(&topic.name))?;
        }
    }
    let state = node.state();
    for one in manifest
        .subscriptions
        .iter()
        .flat_map(|list| &list.subscriptions)
    {
        let Ok(name) = WorkName::parse(&one.name) else {
            continue;
        };
        node.allow_reading_settings(origin, resource_of(WorkKind::Subscription, &one.name))?;
        // An existing subscription shows its topic anyway.
        if state.work().get(&work_id(name)).is_none() && TopicName::parse(&one.topic).is_ok() {
            describe(Resource::Topic(&one.topic))?;
        }
    }
    for one in manifest.connectors.iter().flat_map(|list| &list.connectors) {
        if WorkName::parse(&one.name).is_ok() {
            describe(resource_of(WorkKind::Connector, &one.name))?;
        }
    }
    Ok(())
}

/// Requires for each change of a topic what its own call requires.
pub(super) fn allow_topic_changes(
    node: &Node,
    origin: &Origin,
    plan: &Plan,
) -> Result<(), ApiError> {
    for change in &plan.changes {
        let action = match change.kind {
            ChangeKind::Create => AccessAction::Create,
            ChangeKind::Update => AccessAction::Alter,
            ChangeKind::Delete => AccessAction::Delete,
        };
        node.allow(origin, action, Resource::Topic(change.topic.as_str()))?;
    }
    for command in &plan.commands {
        node.allow_topic_settings(origin, command)?;
        if let MetadataCommand::RegisterSchema { name, .. } = command {
            node.allow(origin, AccessAction::Alter, Resource::Topic(name.as_str()))?;
        }
    }
    Ok(())
}

/// What `prune` leaves alone: everything that the caller may not delete, such as the topics of other teams that it reads.
///
/// A caller that may delete nothing gets all that it may describe instead. Its dry run then shows what another caller would
/// delete, and a real run is refused, not skipped in silence.
pub(super) fn spared(
    node: &Node,
    origin: &Origin,
    state: &MetadataState,
    wanted: &Wanted,
) -> Spared {
    let may = |action, resource| node.may(origin.caller(), action, resource);
    let topics = || state.public_topics().map(|topic| &topic.name);
    let work = || {
        let kinds = [WorkKind::Subscription, WorkKind::Connector].into_iter();
        kinds
            .flat_map(|kind| state.work().of_kind(kind))
            .map(|(id, _)| id)
    };
    let deletes_some = topics()
        .chain(wanted.topics.keys())
        .map(|name| Resource::Topic(name.as_str()))
        .chain(work().map(resource_of_id))
        .any(|resource| may(AccessAction::Delete, resource));
    let needed = if deletes_some {
        AccessAction::Delete
    } else {
        AccessAction::Describe
    };
    let topics = topics().filter(|name| !may(needed, Resource::Topic(name.as_str())));
    let work = work().filter(|id| !may(needed, resource_of_id(id)));
    Spared {
        topics: topics.cloned().collect(),
        work: work.cloned().collect(),
    }
}

fn resource_of_id(id: &WorkId) -> Resource<'_> {
    resource_of(id.kind, id.name.as_str())
}

fn resource_of(kind: WorkKind, name: &str) -> Resource<'_> {
    match kind {
        WorkKind::Subscription => Resource::Group(name),
        WorkKind::Connector => Resource::Connector(name),
    }
}
