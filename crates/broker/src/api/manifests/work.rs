//! Changes of subscriptions and connectors, which a plan makes together with those of their topics.

use std::collections::BTreeSet;

use flotilla_protocol::ApiError;
use flotilla_state::metadata::{MetadataCommand, MetadataState, WorkCommand, WorkId, WorkKind};
use flotilla_types::WorkName;

use super::plan::{ChangeKind, Field, Plan, Spared, rehearse};
use super::wanted::Wanted;
use crate::api::owners::{WrittenSecrets, authorize};
use crate::api::{connectors, subscriptions};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;

/// The changes to one subscription or connector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct WorkChange {
    pub(super) id: WorkId,
    pub(super) kind: ChangeKind,
    /// Sorted by name.
    pub(super) fields: Vec<Field>,
}

/// What becomes of a subscription or a connector, and the commands for it.
pub(super) struct WorkStep {
    pub(super) kind: ChangeKind,
    pub(super) fields: Vec<Field>,
    pub(super) commands: Vec<MetadataCommand>,
}

impl Plan {
    /// Deletes the subscriptions and connectors that the manifest does not name. Without a list of one kind, all of this
    /// kind are kept.
    pub(super) fn prune_work(
        &mut self,
        wanted: &Wanted,
        spared: &Spared,
        rehearsal: &mut MetadataState,
    ) -> Result<(), ApiError> {
        for kind in [WorkKind::Subscription, WorkKind::Connector] {
            let Some(named) = wanted.names_of(kind) else {
                continue;
            };
            let present = rehearsal.work().of_kind(kind).map(|(id, _)| id);
            let gone = present.filter(|id| !named.contains(&id.name) && !spared.work.contains(id));
            for id in gone.cloned().collect::<Vec<_>>() {
                let topics = match kind {
                    WorkKind::Subscription => subscriptions::topics::to_delete(rehearsal, &id.name),
                    WorkKind::Connector => connectors::topics::to_delete(rehearsal, &id.name),
                };
                let delete = MetadataCommand::Work(WorkCommand::Delete { id: id.clone() });
                let step = WorkStep {
                    kind: ChangeKind::Delete,
                    fields: Vec::new(),
                    commands: [delete].into_iter().chain(topics).collect(),
                };
                self.take_work(id, step, rehearsal)?;
            }
        }
        Ok(())
    }

    pub(super) fn take_work(
        &mut self,
        id: WorkId,
        step: WorkStep,
        rehearsal: &mut MetadataState,
    ) -> Result<(), ApiError> {
        let WorkStep {
            kind,
            mut fields,
            commands,
        } = step;
        rehearse(&commands, rehearsal).map_err(|error| about(&id, &error))?;
        fields.sort_by(|a, b| a.name.cmp(&b.name));
        self.commands.extend(commands);
        self.work_changes.push(WorkChange { id, kind, fields });
        Ok(())
    }

    /// Checks new and redirected work against the caller, who becomes its owner. `state` is the one before the plan.
    pub(super) fn assign_owners(
        &mut self,
        node: &Node,
        state: &MetadataState,
        wanted: &Wanted,
        origin: &Origin,
    ) -> Result<(), ApiError> {
        for command in &mut self.commands {
            let MetadataCommand::Work(command) = command else {
                continue;
            };
            let id = match &*command {
                WorkCommand::Create { id, .. } | WorkCommand::Configure { id, .. } => id.clone(),
                _ => continue,
            };
            let written = wanted.secrets_of(&id, state).unwrap_or_default();
            authorize(node, state, origin, command, &written)
                .map_err(|error| about(&id, &error))?;
        }
        Ok(())
    }

    /// The connectors that the plan deletes.
    pub(super) fn deleted_connectors(&self) -> impl Iterator<Item = &WorkName> {
        let changes = self.work_changes.iter();
        let deleted = changes.filter(|change| {
            (change.id.kind, change.kind) == (WorkKind::Connector, ChangeKind::Delete)
        });
        deleted.map(|change| &change.id.name)
    }
}

impl Wanted {
    fn secrets_of(&self, id: &WorkId, state: &MetadataState) -> Option<WrittenSecrets> {
        Some(match id.kind {
            WorkKind::Subscription => {
                WrittenSecrets::of_subscription(&self.subscriptions.as_ref()?.get(&id.name)?.config)
            }
            WorkKind::Connector => {
                let connector = self.connectors.as_ref()?.get(&id.name)?;
                WrittenSecrets::of_connector(&connector.properties, state.work().get(id))
            }
        })
    }

    /// `None` if the manifest has no list of this kind.
    fn names_of(&self, kind: WorkKind) -> Option<BTreeSet<&WorkName>> {
        match kind {
            WorkKind::Subscription => Some(self.subscriptions.as_ref()?.keys().collect()),
            WorkKind::Connector => Some(self.connectors.as_ref()?.keys().collect()),
        }
    }
}

/// Adds the affected subscription or connector to an error.
pub(super) fn about(id: &WorkId, error: &ApiError) -> ApiError {
    let message = format!("{} {}: {}", id.kind, id.name, error.message);
    ApiError::new(error.code, errors::shortened(&message))
}
