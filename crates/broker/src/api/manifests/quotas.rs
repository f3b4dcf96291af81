//! The quotas of a manifest.

use flotilla_config::{QuotaKind, QuotaLimits, QuotaSubject};
use flotilla_protocol::v1::topic_change::Kind;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{MetadataCommand, MetadataState, QuotaTable, QuotaUpdate};

use super::ManifestService;
use super::plan::{Plan, rehearse};
use super::wanted::Wanted;
use crate::api::quotas::{Idle, write_quota};
use crate::core::call::ApiService;
use crate::core::compute::compute;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::quotas::partitions;

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct QuotaPlan {
    pub(super) changes: Vec<QuotaChange>,
    /// Number of quotas that the manifest names and that are unchanged.
    pub(super) unchanged: u32,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct QuotaChange {
    subject: QuotaSubject,
    before: QuotaLimits,
    after: QuotaLimits,
    idle: Option<Idle>,
}

impl Plan {
    pub(super) fn match_quotas(
        &mut self,
        wanted: &Wanted,
        prune: bool,
        rehearsal: &mut MetadataState,
    ) -> Result<(), ApiError> {
        let Some(named) = &wanted.quotas else {
            return Ok(());
        };
        let present = rehearsal.quotas();
        let pruned = present
            .iter()
            .filter(|(subject, _)| prune && !named.contains_key(subject));
        let pruned = pruned.map(|(subject, _)| (subject, QuotaLimits::default()));
        for (subject, after) in named
            .iter()
            .map(|(subject, limits)| (subject, *limits))
            .chain(pruned)
        {
            let before = present.get(subject);
            if before == after {
                self.quotas.unchanged += 1;
                continue;
            }
            self.quotas.changes.push(QuotaChange {
                subject: subject.clone(),
                before,
                after,
                idle: None,
            });
        }
        if !self.quotas.changes.is_empty() {
            let updates = self.quotas.changes.iter().map(QuotaChange::to_update);
            let command = MetadataCommand::Quotas(updates.collect());
            rehearse(std::slice::from_ref(&command), rehearsal)?;
            self.commands.push(command);
        }
        Ok(())
    }
}

impl ManifestService {
    /// Checks the rights for the quotas of a plan, and adds warnings. A dry run also fails if a quota would refuse the plan.
    pub(super) async fn check_quotas(
        &self,
        plan: &mut Plan,
        wanted: &Wanted,
        dry_run: bool,
        origin: &Origin,
    ) -> Result<(), ApiError> {
        let node = self.node();
        let has_changes = !plan.quotas.changes.is_empty();
        if has_changes && !dry_run {
            node.allow(origin, AccessAction::Alter, Resource::Access)?;
        } else if wanted.quotas.is_some() {
            node.allow_reading_settings(origin, Resource::Access)?;
        }
        if has_changes {
            node.require_level(QuotaTable::LEVEL, "quotas").await?;
        }
        for change in &mut plan.quotas.changes {
            change.idle = Idle::of(node, &change.subject, change.after);
        }
        let state = node.state();
        let can_refuse =
            dry_run && !state.quotas().is_empty() && state.topics_version() == plan.before.topics;
        match can_refuse
            .then(|| partitions::marked(node, &plan.command()))
            .flatten()
        {
            Some(command) => {
                let work = move || rehearse(&[command], &mut MetadataState::clone(&state));
                compute(&origin.share(), work).await
            }
            None => Ok(()),
        }
    }
}

/// `None` without quotas, so that the command line of an earlier release can apply the export.
pub(super) fn export(
    node: &Node,
    origin: &Origin,
    state: &MetadataState,
) -> Option<v1::QuotaSpecs> {
    let is_shown = !state.quotas().is_empty() && node.sees_settings(origin, Resource::Access);
    let quotas = state.quotas().iter();
    let quotas = quotas.map(|(subject, limits)| write_quota(node, subject, limits));
    is_shown.then(|| v1::QuotaSpecs {
        quotas: quotas.collect(),
    })
}

impl QuotaChange {
    pub(super) fn to_message(&self) -> v1::QuotaChange {
        let kind = match (self.before.is_empty(), self.after.is_empty()) {
            (true, _) => Kind::Create,
            (_, true) => Kind::Delete,
            _ => Kind::Update,
        };
        let fields = QuotaKind::ALL.iter().map(|kind| v1::FieldChange {
            name: kind.to_string(),
            before: self.before.get(*kind).map(|value| value.to_string()),
            after: self.after.get(*kind).map(|value| value.to_string()),
        });
        v1::QuotaChange {
            principal: self.subject.to_string(),
            kind: kind.into(),
            fields: fields.filter(|field| field.before != field.after).collect(),
            warning: self.idle.map(|idle| idle.to_string()),
        }
    }

    fn to_update(&self) -> QuotaUpdate {
        QuotaUpdate {
            subject: self.subject.clone(),
            set: self.after,
            unset: QuotaKind::ALL.to_vec(),
        }
    }
}
