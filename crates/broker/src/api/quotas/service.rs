//! The calls that list and change quotas.

use std::sync::Arc;

use flotilla_config::QuotaSubject;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{MetadataCommand, QuotaTable};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::messages::{Idle, read_updates, write_quota};
use crate::api::work::{CHANGE_TIMEOUT, wait_until_applied};
use crate::core::audit::Change;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::quotas::update_limits;
use crate::core::{errors, majority};

/// No quota limits these calls, so further ones wait.
const DESCRIPTIONS_MAX: usize = 2;

pub(crate) struct QuotaService {
    pub(super) node: Arc<Node>,
    /// Permits to ask all nodes for the use of a principal. Administrators need none.
    pub(super) describing: Semaphore,
}

impl QuotaService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self {
            node,
            describing: Semaphore::new(DESCRIPTIONS_MAX),
        }
    }
}

impl ApiService for QuotaService {
    fn node(&self) -> &Node {
        &self.node
    }
}

impl Call for v1::ListQuotasRequest {
    type Service = QuotaService;
    type Route = Local;

    const COUNTS_AS_REQUEST: bool = false;

    /// Without `Describe` on access, the response has only the quotas that apply to the caller.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::ListQuotasRequest {
    async fn handle(
        self,
        service: &QuotaService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        majority::catch_up_to_read(node, &origin).await?;
        let (state, own) = (node.state(), QuotaSubject::all_of(origin.caller()));
        let sees_all = node.sees_settings(&origin, Resource::Access);
        let seen = state.quotas().iter();
        let seen = seen.filter(|(subject, _)| sees_all || own.contains(subject));
        let quotas = seen.map(|(subject, limits)| write_quota(node, subject, limits));
        Ok(v1::ListQuotasResponse {
            quotas: quotas.collect(),
        })
    }
}

impl Call for v1::ChangeQuotasRequest {
    type Service = QuotaService;
    type Route = Local;

    const COUNTS_AS_REQUEST: bool = false;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Access)
    }

    fn audit(&self) -> Audit {
        let details = self.updates.iter().map(|update| {
            let set = update
                .set
                .iter()
                .map(|(key, value)| format!("{key}={value}"));
            let unset = update.unset.iter().map(|key| format!("{key} removed"));
            (
                &update.principal,
                set.chain(unset).collect::<Vec<_>>().join(", "),
            )
        });
        let change = || Change::new("ChangeQuotas", Resource::Access).with_all(details);
        (!self.dry_run).then(change).into()
    }
}

impl LocalCall for v1::ChangeQuotasRequest {
    async fn handle(
        self,
        service: &QuotaService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        let updates = read_updates(self.updates)?;
        if updates.is_empty() {
            return Err(errors::invalid(
                "the request changes nothing: name a principal",
            ));
        }
        node.refuse_when_stopping()?;
        node.require_level(QuotaTable::LEVEL, "quotas").await?;
        // A key may have been created through another node a moment ago.
        node.catch_up().await?;
        let before = Arc::clone(node.state().quotas());
        let mut quotas = Vec::with_capacity(updates.len());
        for update in &updates {
            let idle = Idle::of(node, &update.subject, update.set).filter(|_| !self.force);
            if let Some(refusal) = idle.and_then(|idle| idle.refusal(&update.subject)) {
                return Err(refusal);
            }
            let after = update.applied_to(before.get(&update.subject));
            quotas.push(write_quota(node, &update.subject, after));
        }
        if !self.dry_run {
            let command = MetadataCommand::Quotas(updates);
            let proposed = node
                .propose(&command, Instant::now() + CHANGE_TIMEOUT)
                .await?;
            wait_until_applied(node, &proposed).await;
            // The caller's next request to this node must already meet the new limits.
            update_limits(node);
            tracing::info!(by = %origin.caller(), count = quotas.len(), "quotas changed");
        }
        Ok(v1::ChangeQuotasResponse { quotas })
    }
}
