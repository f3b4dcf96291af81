//! Authorization of calls.

use flotilla_protocol::ApiError;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::{ErrorCode, Principal, PrincipalKind, ServiceType};
use tonic::Request;

use crate::audit;
use crate::node::Node;
use crate::origin::Origin;
use crate::services::owner_of;

impl Node {
    /// Fails if no rule allows the operation, or if the caller's credentials are no longer valid.
    pub(crate) fn allow(
        &self,
        origin: &Origin,
        action: AccessAction,
        resource: Resource<'_>,
    ) -> Result<(), ApiError> {
        let caller = origin.caller();
        self.require_proof(origin)?;
        if self.may(caller, action, resource) {
            return Ok(());
        }
        let why = self.why_not(caller, action, resource);
        let message = format!("{caller} is not allowed to {action} {resource}: {why}");
        Err(ApiError::new(ErrorCode::PermissionDenied, message))
    }

    /// A rule for all topics must not allow anyone to add entries to the audit log, or to remove them.
    /// Returns the reason if the caller may not do this to the audit log, whatever the rules for topics say.
    pub(super) fn audit_log_refusal(
        &self,
        caller: &Principal,
        action: AccessAction,
        resource: Resource<'_>,
    ) -> Option<&'static str> {
        let is_log = matches!(resource, Resource::Topic(audit::TOPIC));
        if !is_log || self.authenticator.is_none() || caller.kind() == PrincipalKind::Node {
            return None;
        }
        match action {
            AccessAction::Consume | AccessAction::Describe => None,
            AccessAction::Publish => Some("only nodes can publish to the audit log"),
            _ if self.may(caller, AccessAction::Alter, Resource::Access) => None,
            _ => Some("changing the audit log needs the right to alter access"),
        }
    }

    /// A call may last longer than the token, certificate or API key with which it was started.
    fn require_proof(&self, origin: &Origin) -> Result<(), ApiError> {
        let Some(authenticator) = &self.authenticator else {
            return Ok(());
        };
        origin.valid_until().check(self.now())?;
        // The node that authenticated the caller decides. Other nodes may not know a new key yet.
        if !origin.is_node() && authenticator.has_lost_key(origin.caller()) {
            Err(ApiError::new(
                ErrorCode::Unauthenticated,
                "the API key was deleted: use another one",
            ))
        } else {
            Ok(())
        }
    }

    /// Returns the caller of a request, or fails if the operation is not allowed.
    pub(crate) fn admit<T>(
        &self,
        request: &Request<T>,
        action: AccessAction,
        resource: Resource<'_>,
    ) -> Result<Origin, ApiError> {
        let origin = Origin::of(request, self.peers.cluster())?;
        self.allow(&origin, action, resource)?;
        Ok(origin)
    }

    /// Whether the caller may perform an operation. Everything is allowed if authentication is off.
    pub(crate) fn may(
        &self,
        caller: &Principal,
        action: AccessAction,
        resource: Resource<'_>,
    ) -> bool {
        if self.audit_log_refusal(caller, action, resource).is_some() {
            return false;
        }
        self.may_everything(caller)
            || (self.missing_scope(caller, action).is_none()
                && self.state().access_rules().allows(caller, action, resource))
            || self.owned_service(caller, action, resource).is_some()
    }

    /// Fails unless the caller may act as an instance of the service.
    pub(crate) fn allow_own(&self, origin: &Origin, service: &ServiceType) -> Result<(), ApiError> {
        self.allow(
            origin,
            AccessAction::Own,
            Resource::Service(service.as_str()),
        )
    }

    /// The caller's own service, if its instances need this access for their inbox.
    pub(super) fn owned_service<'a>(
        &self,
        caller: &Principal,
        action: AccessAction,
        resource: Resource<'a>,
    ) -> Option<&'a str> {
        let may_own = |service: &&str| {
            self.state().access_rules().allows(
                caller,
                AccessAction::Own,
                Resource::Service(service),
            )
        };
        owner_of(action, resource).filter(may_own)
    }

    /// Whether lists include this resource for the caller.
    pub(crate) fn sees(&self, origin: &Origin, resource: Resource<'_>) -> bool {
        self.may(origin.caller(), AccessAction::Describe, resource)
    }

    /// Whether the caller has full access, independent of the rules.
    pub(super) fn may_everything(&self, caller: &Principal) -> bool {
        let Some(authenticator) = &self.authenticator else {
            return true;
        };
        let mut administrators = authenticator.config.administrators.iter();
        caller.kind() == PrincipalKind::Node
            || administrators.any(|one| one.kind() == caller.kind() && one.name() == caller.name())
    }

    pub(super) fn why_not(
        &self,
        caller: &Principal,
        action: AccessAction,
        resource: Resource<'_>,
    ) -> String {
        if let Some(reason) = self.audit_log_refusal(caller, action, resource) {
            return reason.to_owned();
        }
        match self.missing_scope(caller, action) {
            Some(scope) => format!("its token does not have the scope {scope}"),
            None if !resource.kind().takes(action) => {
                "only an administrator can do that".to_owned()
            }
            None => "no access rule allows it".to_owned(),
        }
    }

    /// The scope that is required to publish, if the token of the caller does not have it.
    fn missing_scope(&self, caller: &Principal, action: AccessAction) -> Option<&str> {
        let scope = self
            .authenticator
            .as_ref()?
            .config
            .publish_scope
            .as_deref()?;
        let is_asked = caller.kind() == PrincipalKind::Token && action == AccessAction::Publish;
        (is_asked && !caller.has_scope(scope)).then_some(scope)
    }
}
