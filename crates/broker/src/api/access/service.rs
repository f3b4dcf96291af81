//! The `Access` service.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_identity::{ApiKey, Finding, Outcome, ScramKey};
use flotilla_protocol::v1::access_server::Access;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{
    AccessAction, AccessKey, AccessRule, Explanation, KeyHash, KeyId, Resource, ScramDigests,
};
use flotilla_state::metadata::{FormatLevel, MetadataCommand};
use flotilla_types::{CallerCredentials, ErrorCode, KeyName, Principal};
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use crate::audit;
use crate::metadata::Accepted;
use crate::node::Node;
use crate::origin::Origin;

/// Time limit for a decision of the metadata group.
const CHANGE_LIMIT: Duration = Duration::from_secs(15);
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
    async fn change(&self, command: &MetadataCommand) -> Result<Accepted, ApiError> {
        self.node.refuse_when_stopping()?;
        let deadline = Instant::now() + CHANGE_LIMIT;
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
        if request.principal.is_some() {
            let node = &self.node;
            node.allow(origin, AccessAction::Describe, Resource::Access)?;
        }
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
        Ok(self.judge(principal, action, resource))
    }

    fn judge(&self, principal: Principal, action: AccessAction, resource: Resource<'_>) -> Tested {
        let allowed = self.node.may(&principal, action, resource);
        let state = self.node.state();
        let explanation = state.access_rules().explain(&principal, action, resource);
        let (rule, reason) = match (&self.node.authenticator, &explanation) {
            (None, _) => (
                None,
                "auth.enabled is off: everything is allowed".to_owned(),
            ),
            _ if let Some(reason) = self.node.audit_log_refusal(&principal, action, resource) => {
                (None, reason.to_owned())
            }
            _ if self.node.may_everything(&principal) => (
                None,
                "it is an administrator in the nodes' configuration".to_owned(),
            ),
            (_, Explanation::Allowed(rule)) if allowed => {
                (Some(rule.to_string()), "a rule allows it".to_owned())
            }
            _ if let Some(service) = self.node.owned_service(&principal, action, resource) => (
                None,
                format!("it may own service:{service}, whose instances need this"),
            ),
            (_, Explanation::Denied { nearest }) if !nearest.is_empty() => {
                let near: Vec<_> = nearest.iter().map(|near| near.rule.to_string()).collect();
                let reason = format!("no rule allows it; similar rules: {}", near.join(", "));
                (None, reason)
            }
            _ => (None, self.node.why_not(&principal, action, resource)),
        };
        Tested {
            principal,
            allowed,
            rule,
            reason,
        }
    }

    async fn create_key(&self, name: &str) -> Result<ApiKey, ApiError> {
        let name = KeyName::parse(name)?;
        let (key, hash) = ApiKey::generate();
        let id = KeyId::parse(key.id().as_str());
        let id = id.expect("invariant: the id of a key that was made here is one");
        let keeps_scram = self.node.settled_format_level().await >= SCRAM_LEVEL;
        let command = MetadataCommand::AddKey {
            key: AccessKey {
                name: name.clone(),
                id,
                hash: KeyHash::new(*hash.as_bytes()),
                scram: keeps_scram.then(|| ScramDigests::new(ScramKey::of(&key).digests())),
                created_at: self.node.now(),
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

#[tonic::async_trait]
impl Access for AccessService {
    async fn list_rules(
        &self,
        request: Request<v1::ListRulesRequest>,
    ) -> Result<Response<v1::ListRulesResponse>, Status> {
        let node = &self.node;
        node.admit(&request, AccessAction::Describe, Resource::Access)?;
        let state = node.state();
        let rules = state.access_rules().iter().map(ToString::to_string);
        Ok(Response::new(v1::ListRulesResponse {
            rules: rules.collect(),
        }))
    }

    async fn change_rules(
        &self,
        request: Request<v1::ChangeRulesRequest>,
    ) -> Result<Response<v1::ChangeRulesResponse>, Status> {
        audit::note(&request);
        let node = &self.node;
        let origin = node.admit(&request, AccessAction::Alter, Resource::Access)?;
        let request = request.into_inner();
        let command = MetadataCommand::ChangeAccess {
            grant: read_rules(&request.grant)?,
            revoke: read_rules(&request.revoke)?,
        };
        let Accepted::Access { granted, revoked } = self.change(&command).await? else {
            return Err(unexpected().into());
        };
        let by = origin.caller();
        tracing::info!(%by, granted = ?request.grant, revoked = ?request.revoke, "access rules changed");
        Ok(Response::new(v1::ChangeRulesResponse { granted, revoked }))
    }

    async fn test_access(
        &self,
        request: Request<v1::TestAccessRequest>,
    ) -> Result<Response<v1::TestAccessResponse>, Status> {
        let origin = Origin::of(&request, self.node.peers.cluster())?;
        let tested = self.test(request.into_inner(), &origin)?;
        Ok(Response::new(v1::TestAccessResponse {
            allowed: tested.allowed,
            rule: tested.rule,
            reason: tested.reason,
            principal: tested.principal.to_string(),
        }))
    }

    async fn explain_token(
        &self,
        request: Request<v1::ExplainTokenRequest>,
    ) -> Result<Response<v1::ExplainTokenResponse>, Status> {
        let explained = self.explain(&request.into_inner().token).await?;
        Ok(Response::new(explained))
    }

    async fn create_key(
        &self,
        request: Request<v1::CreateKeyRequest>,
    ) -> Result<Response<v1::CreateKeyResponse>, Status> {
        audit::note(&request);
        let node = &self.node;
        node.admit(&request, AccessAction::Alter, Resource::Access)?;
        let key = self.create_key(&request.into_inner().name).await?;
        Ok(Response::new(v1::CreateKeyResponse {
            key: key.reveal().to_owned(),
        }))
    }

    async fn list_keys(
        &self,
        request: Request<v1::ListKeysRequest>,
    ) -> Result<Response<v1::ListKeysResponse>, Status> {
        let node = &self.node;
        node.admit(&request, AccessAction::Describe, Resource::Access)?;
        let state = node.state();
        let keys = state.access_keys().iter().map(|key| v1::AccessKey {
            name: key.name.to_string(),
            id: key.id.to_string(),
            created_at_ms: key.created_at.as_millis(),
        });
        Ok(Response::new(v1::ListKeysResponse {
            keys: keys.collect(),
        }))
    }

    async fn delete_key(
        &self,
        request: Request<v1::DeleteKeyRequest>,
    ) -> Result<Response<v1::DeleteKeyResponse>, Status> {
        audit::note(&request);
        let node = &self.node;
        node.admit(&request, AccessAction::Alter, Resource::Access)?;
        let name = KeyName::parse(&request.into_inner().name).map_err(ApiError::from)?;
        self.change(&MetadataCommand::RemoveKey { name }).await?;
        Ok(Response::new(v1::DeleteKeyResponse {}))
    }
}

fn read_rules(texts: &[String]) -> Result<Vec<AccessRule>, ApiError> {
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
