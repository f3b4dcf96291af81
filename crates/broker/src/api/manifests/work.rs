//! Changes of subscriptions and connectors, which a plan makes together with those of their topics.

use std::collections::BTreeSet;

use flotilla_protocol::ApiError;
use flotilla_state::metadata::{MetadataCommand, MetadataState, WorkCommand, WorkId, WorkKind};
use flotilla_types::WorkName;

use super::plan::{ChangeKind, Field, Plan, Rules, rehearse};
use super::wanted::Wanted;
use crate::api::owners::{WrittenSecrets, authorize};
use crate::api::stored_work::{is_deleted, is_implicit_queue};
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
    /// kind are kept. So are the queues that share consumers have created, like the offsets of other groups.
    pub(super) fn prune_work(
        &mut self,
        wanted: &Wanted,
        rules: &Rules<'_>,
        rehearsal: &mut MetadataState,
    ) -> Result<(), ApiError> {
        for kind in [WorkKind::Subscription, WorkKind::Connector] {
            let Some(named) = wanted.names_of(kind) else {
                continue;
            };
            let gone = rehearsal.work().of_kind(kind).filter(|(id, work)| {
                !named.contains(&id.name)
                    && !rules.spared.work.contains(id)
                    && !is_deleted(work)
                    && !is_implicit_queue(id, work)
            });
            let gone: Vec<_> = gone.map(|(id, work)| (id.clone(), work.clone())).collect();
            for (id, work) in gone {
                let delete = WorkCommand::Delete { id: id.clone() };
                let (delete, topics) = match kind {
                    WorkKind::Subscription => (
                        delete,
                        subscriptions::topics::to_delete(rehearsal, &id.name),
                    ),
                    WorkKind::Connector => {
                        match connectors::keeping(&id.name, &work, rules.format_level)? {
                            Some(keeping) => (keeping, Vec::new()),
                            None => (delete, connectors::topics::to_delete(rehearsal, &id.name)),
                        }
                    }
                };
                let delete = MetadataCommand::Work(delete);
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

    /// The connectors that the plan deletes together with their slots.
    pub(super) fn deleted_connectors(&self) -> impl Iterator<Item = &WorkName> {
        self.commands.iter().filter_map(|command| match command {
            MetadataCommand::Work(WorkCommand::Delete { id }) if id.kind == WorkKind::Connector => {
                Some(&id.name)
            }
            _ => None,
        })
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
