//! The `Owners` service.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::v1::set_owner_request::Work as NamedWork;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{MetadataCommand, Work, WorkCommand, WorkId, WorkKind};
use flotilla_types::limits::{
    PRINCIPAL_CLAIM_BYTES_MAX, PRINCIPAL_CLAIMS_MAX, PRINCIPAL_SCOPES_MAX,
};
use flotilla_types::{ErrorCode, KeyName, Principal, PrincipalKind, WorkName};
use tokio::time::Instant;

use super::change::{caller_as_owner, find, successor};
use super::needs::needs;
use super::preview::AccessChange;
use super::rights::Rights;
use super::status::{has_lost_key, owner_message};
use crate::api::access::read_rules;
use crate::core::audit::Change;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::compute::compute;
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;

/// Timeout for a decision of the metadata group.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);

pub(crate) struct OwnerService {
    node: Arc<Node>,
}

impl OwnerService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { node }
    }

    async fn set_owner(
        &self,
        request: v1::SetOwnerRequest,
        origin: &Origin,
    ) -> Result<v1::WorkOwner, ApiError> {
        let node = &*self.node;
        let id = read_id(&request)?;
        node.refuse_when_stopping()?;
        node.require_owners("changes of owners").await?;
        node.catch_up().await?;
        let principal = read_owner(node, request, origin)?;
        let state = node.state();
        let present = find(&state, &id)?;
        let owner = successor(present, principal.clone());
        let draft = Work {
            owner: Some(owner.clone()),
            ..present.clone()
        };
        Rights::of(node, &principal).require(needs(node, &state, &id, &draft))?;
        let transfer = WorkCommand::Transfer {
            id: id.clone(),
            version: present.version,
            owner,
            request: None,
        };
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        let proposed = node
            .propose(&MetadataCommand::Work(transfer), deadline)
            .await?;
        if let Err(error) = node.wait_for_version(proposed.version, deadline).await {
            tracing::warn!(%error, "the owner has changed, but this node does not see it yet");
        }
        tracing::info!(kind = %id.kind, name = %id.name, owner = %principal, by = %origin.caller(), "owner changed");
        Ok(owner_message(node, &state, &id, &draft, false))
    }
}

impl ApiService for OwnerService {
    fn node(&self) -> &Node {
        &self.node
    }
}

impl Call for v1::SetOwnerRequest {
    type Service = OwnerService;
    type Route = Local;

    /// To name an owner is to act with its rights, which only those may do who can grant rights.
    fn access(&self) -> Access<'_> {
        let work = (AccessAction::Alter, resource(self));
        let access = (self.owner.as_ref()).map(|_| (AccessAction::Alter, Resource::Access));
        Access::NeedsAll([work].into_iter().chain(access).collect())
    }

    fn audit(&self) -> Audit {
        Audit::Entry(
            Change::new("SetOwner", resource(self))
                .with_some("owner", self.owner.as_ref())
                .with_list("scopes", &self.scopes)
                .with_list("claims", self.claims.keys()),
        )
    }

    fn validate(&self, _: &Node) -> Result<(), ApiError> {
        read_id(self).map(drop)
    }
}

impl LocalCall for v1::SetOwnerRequest {
    async fn handle(
        self,
        service: &OwnerService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let owner = Some(service.set_owner(self, &origin).await?);
        Ok(v1::SetOwnerResponse { owner })
    }
}

impl Call for v1::PreviewAccessChangeRequest {
    type Service = OwnerService;
    type Route = Local;

    /// The response names the work of all teams, and tells which secrets exist.
    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Access)
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::PreviewAccessChangeRequest {
    async fn handle(
        self,
        service: &OwnerService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let change = AccessChange {
            grant: read_rules(&self.grant)?,
            revoke: read_rules(&self.revoke)?,
            create_key: self.create_key.as_deref().map(KeyName::parse).transpose()?,
            delete_key: self
                .delete_key
                .as_deref()
                .map(KeyName::parse_user)
                .transpose()?,
        };
        let node = Arc::clone(&service.node);
        node.catch_up().await?;
        compute(&origin.share(), move || Ok(change.preview(&node))).await
    }
}

/// A request without work is refused before its access is checked.
fn resource(request: &v1::SetOwnerRequest) -> Resource<'_> {
    match &request.work {
        Some(NamedWork::Subscription(name)) => Resource::Group(name),
        Some(NamedWork::Connector(name)) => Resource::Connector(name),
        None => Resource::Access,
    }
}

fn read_id(request: &v1::SetOwnerRequest) -> Result<WorkId, ApiError> {
    let (kind, name) = match &request.work {
        Some(NamedWork::Subscription(name)) => (WorkKind::Subscription, name),
        Some(NamedWork::Connector(name)) => (WorkKind::Connector, name),
        None => {
            return Err(errors::invalid(
                "the request must name a subscription or a connector",
            ));
        }
    };
    let name = WorkName::parse(name)?;
    Ok(WorkId { kind, name })
}

fn read_owner(
    node: &Node,
    request: v1::SetOwnerRequest,
    origin: &Origin,
) -> Result<Principal, ApiError> {
    let named = request.owner.as_deref().map(read_principal).transpose()?;
    let is_token = (named.as_ref()).is_some_and(|named| named.kind() == PrincipalKind::Token);
    let (scopes, claims) = (request.scopes, request.claims);
    if !(is_token || scopes.is_empty() && claims.is_empty()) {
        return Err(errors::invalid(
            "scopes and claims need an owner of the form token:NAME",
        ));
    }
    let Some(named) = named else {
        return Ok(caller_as_owner(node, origin));
    };
    let caller = origin.caller();
    if node.may_everything(&named) && !node.may_everything(caller) {
        let message = format!(
            "{caller} is not allowed to give work to an administrator: only an administrator can do that"
        );
        return Err(ApiError::new(ErrorCode::PermissionDenied, message));
    }
    if has_lost_key(node, &named) {
        let name = named.name();
        return Err(errors::invalid(format!(
            "there is no API key {name}: `key list` shows the keys"
        )));
    }
    let owner = named.with_facts(scopes.clone(), claims.clone());
    if !scopes.iter().all(|scope| owner.has_scope(scope)) || owner.claims().count() < claims.len() {
        return Err(errors::invalid(format!(
            "an owner can have up to {PRINCIPAL_SCOPES_MAX} scopes and {PRINCIPAL_CLAIMS_MAX} claims, each of 1 to \
             {PRINCIPAL_CLAIM_BYTES_MAX} bytes"
        )));
    }
    Ok(owner)
}

fn read_principal(text: &str) -> Result<Principal, ApiError> {
    if text == Principal::ADMINISTRATORS {
        return Ok(Principal::node());
    }
    let principal = Principal::parse(text)
        .ok()
        .filter(|principal| principal.name() != "*");
    principal.ok_or_else(|| {
        errors::invalid("invalid owner: write key:NAME, token:NAME, certificate:NAME, anonymous or administrators")
    })
}
