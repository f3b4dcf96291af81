//! The `Access` service.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_identity::{ApiKey, Finding, Outcome, ScramKey};
use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{
    AccessAction, AccessKey, AccessRule, Explanation, KeyHash, KeyId, Resource, ScramDigests,
};
use flotilla_state::metadata::{FormatLevel, MetadataCommand};
use flotilla_types::{CallerCredentials, ErrorCode, KeyName, Principal, RaftGroupId};
use tokio::time::Instant;

use crate::core::audit::Change;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::metadata::Accepted;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::{internal_access, majority};

/// Timeout for a decision of the metadata group.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);
/// From this format level on, all nodes keep what SCRAM needs.
const SCRAM_LEVEL: FormatLevel = FormatLevel::new(1);

pub(crate) struct AccessService {
    node: Arc<Node>,
}

impl AccessService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { node }
    }

    /// Proposes a change and waits until this node has applied it. Other nodes may apply it slightly later.
    pub(super) async fn change(&self, command: &MetadataCommand) -> Result<Accepted, ApiError> {
        self.node.refuse_when_stopping()?;
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        let proposed = self.node.propose(command, deadline).await?;
        if let Err(error) = self.node.wait_for_version(proposed.version, deadline).await {
            tracing::warn!(%error, "access rules or keys were changed, but this node has not applied the change yet");
        }
        Ok(proposed.accepted)
    }

    fn test(&self, request: v1::TestAccessRequest, origin: &Origin) -> Result<Tested, ApiError> {
        let caller = origin.caller();
        let principal = match &request.principal {
            None => caller.clone(),
            Some(text) => read_principal(text)?.with_facts(request.scopes, request.claims),
        };
        let action = AccessAction::parse(&request.action);
        let action = action.ok_or_else(|| {
            invalid(
                "unknown action: use an action of an access rule, for example publish or consume",
            )
        })?;
        let resource =
            Resource::parse(&request.resource).map_err(|error| invalid(&error.to_string()))?;
        // Only administrators can change a connector, so rules cannot contain these actions.
        let is_for_connector = matches!(resource, Resource::Job(_))
            && matches!(
                action,
                AccessAction::Create | AccessAction::Alter | AccessAction::Delete
            );
        if action == AccessAction::All || !(resource.kind().takes(action) || is_for_connector) {
            let message = format!("the action {action} does not apply to {resource}");
            return Err(invalid(&message));
        }
        self.node.require_current_rules(origin)?;
        Ok(self.judge(principal, action, resource, origin))
    }

    fn judge(
        &self,
        principal: Principal,
        action: AccessAction,
        resource: Resource<'_>,
        origin: &Origin,
    ) -> Tested {
        let allowed = self.node.may(&principal, action, resource);
        let state = self.node.state();
        let mut explanation = state.access_rules().explain(&principal, action, resource);
        if let Explanation::Denied { nearest } = &mut explanation
            && !self.node.sees(origin, Resource::Access)
        {
            nearest.retain(|near| near.rule.principal().matches(origin.caller()));
        }
        let (rule, reason) = match (&self.node.authenticator, &explanation) {
            (None, _) => (
                None,
                "auth.enabled is off: everything is allowed".to_owned(),
            ),
            _ if let Some(reason) =
                internal_access::refusal(&self.node, &principal, action, resource) =>
            {
                (None, reason.to_owned())
            }
            _ if self.node.may_everything(&principal) => (
                None,
                "it is an administrator in the nodes' configuration".to_owned(),
            ),
            (_, Explanation::Forbidden(_)) => {
                (None, self.node.denial_reason(&principal, action, resource))
            }
            (_, Explanation::Allowed(rule)) if allowed => {
                (Some(rule.to_string()), "a rule allows it".to_owned())
            }
            _ if self.node.is_shown_as_job(&principal, action, resource) => {
                (None, "it may describe the job with this name".to_owned())
            }
            _ if let Some(topic) = self
                .node
                .allowed_topic_of_subject(&principal, action, resource) =>
            {
                (
                    None,
                    format!("it may {action} topic:{topic}, to which the subject belongs"),
                )
            }
            _ if let Some(service) = self.node.owned_service(&principal, action, resource) => (
                None,
                format!("it may own service:{service}, whose instances need this"),
            ),
            _ if allowed
                && let Some(service) =
                    self.node.deletable_service(&principal, action, resource) =>
            {
                (
                    None,
                    format!("it may delete service:{service} with its messages"),
                )
            }
            _ if allowed && resource.is_internal() => (
                None,
                "it may describe the cluster, to which this belongs".to_owned(),
            ),
            (_, Explanation::Denied { nearest })
                if !nearest.is_empty() && !resource.is_internal() =>
            {
                let near: Vec<_> = nearest.iter().map(|near| near.rule.to_string()).collect();
                let reason = format!("no rule allows it; similar rules: {}", near.join(", "));
                (None, reason)
            }
            _ => (None, self.node.denial_reason(&principal, action, resource)),
        };
        Tested {
            principal,
            allowed,
            rule,
            reason,
        }
    }

    async fn create_key(&self, origin: &Origin, name: &str) -> Result<ApiKey, ApiError> {
        let name = KeyName::parse(name)?;
        self.node.allow_credentials_for(origin, &name)?;
        let (key, hash) = ApiKey::generate();
        let id = KeyId::parse(key.id().as_str());
        let id = id.expect("invariant: the id of a key that was made here is one");
        let keeps_scram = self.node.settled_format_level().await >= SCRAM_LEVEL;
        let command = MetadataCommand::AddKey {
            key: AccessKey {
                name: name.clone(),
                id,
                hash: KeyHash::new(*hash.as_bytes()),
                scram: keeps_scram.then(|| ScramDigests::new(&ScramKey::of(&key).digests())),
                passwords: BTreeMap::new(),
                created_at: self.node.now(),
                old_secret: None,
            },
        };
        self.change(&command).await?;
        tracing::info!(%name, "API key created");
        Ok(key)
    }

    async fn explain(&self, token: &str) -> Result<v1::ExplainTokenResponse, ApiError> {
        let Some(authenticator) = &self.node.authenticator else {
            return Err(ApiError::new(
                ErrorCode::InvalidArgument,
                "auth.enabled is off: this node does not check tokens",
            ));
        };
        let credentials = CallerCredentials {
            token: Some(token),
            certificate: None,
        };
        let identified = authenticator.identify(credentials).await;
        let findings = match authenticator.explain(token).await {
            Some(findings) => findings.into_iter().map(finding_message).collect(),
            None => vec![v1::TokenFinding {
                check: "API key".to_owned(),
                passed: identified.is_ok(),
                seen: match &identified {
                    Ok(_) => "valid".to_owned(),
                    Err(error) => error.message.clone(),
                },
            }],
        };
        let principal = identified.ok().map(|(principal, _)| principal);
        Ok(v1::ExplainTokenResponse {
            findings,
            scopes: scopes(principal.as_ref()),
            claims: claims(principal.as_ref()),
            principal: principal.map(|principal| principal.to_string()),
        })
    }
}

impl ApiService for AccessService {
    fn node(&self) -> &Node {
        &self.node
    }
}

fn finding_message(finding: Finding) -> v1::TokenFinding {
    v1::TokenFinding {
        check: finding.check.to_string(),
        passed: finding.outcome == Outcome::Passed,
        seen: finding.seen,
    }
}

struct Tested {
    principal: Principal,
    allowed: bool,
    rule: Option<String>,
    reason: String,
}

impl Call for v1::ListRulesRequest {
    type Service = AccessService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Describe, Resource::Access)
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::ListRulesRequest {
    async fn handle(
        self,
        service: &AccessService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        majority::note_if_missing(&service.node, RaftGroupId::METADATA, &origin);
        let state = service.node.state();
        let rules = state.access_rules().iter().map(ToString::to_string);
        Ok(v1::ListRulesResponse {
            rules: rules.collect(),
        })
    }
}

impl Call for v1::ChangeRulesRequest {
    type Service = AccessService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Access)
    }

    fn audit(&self) -> Audit {
        Audit::Entry(
            Change::new("ChangeRules", Resource::Access)
                .with_list("grant", &self.grant)
                .with_list("revoke", &self.revoke),
        )
    }
}

impl LocalCall for v1::ChangeRulesRequest {
    async fn handle(
        self,
        service: &AccessService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let command = MetadataCommand::ChangeAccess {
            grant: read_rules(&self.grant)?,
            revoke: read_rules(&self.revoke)?,
        };
        let Accepted::Access { granted, revoked } = service.change(&command).await? else {
            return Err(unexpected());
        };
        let by = origin.caller();
        tracing::info!(%by, granted = ?self.grant, revoked = ?self.revoke, "access rules changed");
        Ok(v1::ChangeRulesResponse { granted, revoked })
    }
}

impl Call for v1::TestAccessRequest {
    type Service = AccessService;
    type Route = Local;

    /// Every caller may test its own access.
    fn access(&self) -> Access<'_> {
        match self.principal {
            Some(_) => Access::Needs(AccessAction::Describe, Resource::Access),
            None => Access::Anyone,
        }
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }

    fn validate(&self, _: &Node) -> Result<(), ApiError> {
        self.principal.as_deref().map(read_principal).transpose()?;
        Ok(())
    }
}

impl LocalCall for v1::TestAccessRequest {
    async fn handle(
        self,
        service: &AccessService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let tested = service.test(self, &origin)?;
        Ok(v1::TestAccessResponse {
            allowed: tested.allowed,
            rule: tested.rule,
            reason: tested.reason,
            principal: tested.principal.to_string(),
        })
    }
}

impl Call for v1::ExplainTokenRequest {
    type Service = AccessService;
    type Route = Local;

    const CHECKS_CLUSTER: bool = false;

    /// The authentication layer also lets this call pass without credentials.
    fn access(&self) -> Access<'_> {
        Access::Anyone
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::ExplainTokenRequest {
    async fn handle(self, service: &AccessService, _: Origin) -> Result<Self::Response, ApiError> {
        service.explain(&self.token).await
    }
}

impl Call for v1::CreateKeyRequest {
    type Service = AccessService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Access)
    }

    fn audit(&self) -> Audit {
        Audit::Entry(Change::new("CreateKey", Resource::Access).with("name", &self.name))
    }
}

impl LocalCall for v1::CreateKeyRequest {
    async fn handle(
        self,
        service: &AccessService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let key = service.create_key(&origin, &self.name).await?;
        Ok(v1::CreateKeyResponse {
            key: key.reveal().to_owned(),
        })
    }
}

impl Call for v1::ListKeysRequest {
    type Service = AccessService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Describe, Resource::Access)
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::ListKeysRequest {
    async fn handle(
        self,
        service: &AccessService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        majority::note_if_missing(&service.node, RaftGroupId::METADATA, &origin);
        let state = service.node.state();
        let now = service.node.now();
        let keys = state.access_keys().iter().map(|key| v1::AccessKey {
            name: key.name.to_string(),
            id: key.id.to_string(),
            created_at_ms: key.created_at.as_millis(),
            overlap_ends_at_ms: key.overlap(now).map(|old| old.expires_at.as_millis()),
        });
        Ok(v1::ListKeysResponse {
            keys: keys.collect(),
        })
    }
}

impl Call for v1::DeleteKeyRequest {
    type Service = AccessService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Access)
    }

    fn audit(&self) -> Audit {
        Audit::Entry(Change::new("DeleteKey", Resource::Access).with("name", &self.name))
    }
}

impl LocalCall for v1::DeleteKeyRequest {
    async fn handle(
        self,
        service: &AccessService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let name = KeyName::parse_user(&self.name)?;
        service.node.allow_credentials_for(&origin, &name)?;
        service.change(&MetadataCommand::RemoveKey { name }).await?;
        Ok(v1::DeleteKeyResponse {})
    }
}

pub(crate) fn read_rules(texts: &[String]) -> Result<Vec<AccessRule>, ApiError> {
    let read = |text: &String| {
        AccessRule::parse(text).map_err(|error| invalid(&format!("{text:?}: {error}")))
    };
    texts.iter().map(read).collect()
}

fn read_principal(text: &str) -> Result<Principal, ApiError> {
    let principal = Principal::parse(text).map_err(|error| invalid(&error.to_string()))?;
    Ok(principal)
}

fn scopes(principal: Option<&Principal>) -> Vec<String> {
    let scopes = principal.into_iter().flat_map(Principal::scopes);
    scopes.map(str::to_owned).collect()
}

fn claims(principal: Option<&Principal>) -> BTreeMap<String, String> {
    let claims = principal.into_iter().flat_map(Principal::claims);
    claims
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

fn invalid(message: &str) -> ApiError {
    ApiError::new(ErrorCode::InvalidArgument, message)
}

fn unexpected() -> ApiError {
    ApiError::new(
        ErrorCode::Internal,
        "unexpected response of the metadata group",
    )
}
