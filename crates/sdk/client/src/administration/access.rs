//! Access rules, API keys, and checks of permissions and tokens.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_protocol::{ApiError, v1};
use flotilla_types::{ErrorCode, Timestamp};
use tonic::{Code, Status};

use super::Admin;
use crate::ClientError;
use crate::core::{Call, Repeat};

/// The number of access rules that a change has added and removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChangedRules {
    pub granted: u32,
    pub revoked: u32,
}

/// An operation whose permission is tested.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccessQuestion {
    /// A single principal in the form of a rule, for example `token:weather`. `None` means the caller.
    pub principal: Option<String>,
    /// The scopes that the principal's token would have.
    pub scopes: Vec<String>,
    pub claims: BTreeMap<String, String>,
    /// In the form of a rule, for example `publish`.
    pub action: String,
    /// A single resource in the form of a rule, for example `topic:orders`.
    pub resource: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessAnswer {
    pub principal: String,
    pub allowed: bool,
    /// The rule that allows the operation.
    pub rule: Option<String>,
    /// Human-readable reason for the result.
    pub reason: String,
}

/// The result of checking a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenExplanation {
    /// In the order of the checks.
    pub findings: Vec<TokenFinding>,
    /// The principal, if all checks passed.
    pub principal: Option<String>,
    pub scopes: Vec<String>,
    pub claims: BTreeMap<String, String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenFinding {
    pub check: String,
    pub passed: bool,
    /// Human-readable description of the value that was checked. It never contains the token.
    pub seen: String,
}

/// An API key of the cluster, without its secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeySummary {
    pub name: String,
    /// The public part of the key.
    pub id: String,
    pub created_at: Timestamp,
}

impl Admin {
    /// Lists the access rules, each as `PRINCIPAL ACTION RESOURCE`.
    pub async fn list_access_rules(&self) -> Result<Vec<String>, ClientError> {
        let request = v1::ListRulesRequest {};
        let response = self.core.call(Repeat::ReadOnly, request).await?;
        Ok(response.rules)
    }

    /// Adds and removes access rules atomically. Adding an existing rule or removing a missing one is not an
    /// error.
    pub async fn change_access_rules(
        &self,
        grant: Vec<String>,
        revoke: Vec<String>,
    ) -> Result<ChangedRules, ClientError> {
        let request = v1::ChangeRulesRequest { grant, revoke };
        let call = Call::new(&request).map_error(explain_unknown_denial);
        let response = self.core.call(Repeat::Always, call).await?;
        Ok(ChangedRules {
            granted: response.granted,
            revoked: response.revoked,
        })
    }

    /// Tests whether a principal may perform an operation. Changes nothing.
    pub async fn test_access(&self, question: AccessQuestion) -> Result<AccessAnswer, ClientError> {
        let request = v1::TestAccessRequest {
            principal: question.principal,
            scopes: question.scopes,
            claims: question.claims,
            action: question.action,
            resource: question.resource,
        };
        let response = self.core.call(Repeat::ReadOnly, request).await?;
        Ok(AccessAnswer {
            principal: response.principal,
            allowed: response.allowed,
            rule: response.rule,
            reason: response.reason,
        })
    }

    /// Whether the caller may perform an action on a resource, both in the form of a rule.
    pub(crate) async fn may(&self, action: &str, resource: &str) -> Result<bool, ClientError> {
        let question = AccessQuestion {
            action: action.to_owned(),
            resource: resource.to_owned(),
            ..AccessQuestion::default()
        };
        Ok(self.test_access(question).await?.allowed)
    }

    /// Reports which checks a token passes on the node that responds.
    pub async fn explain_token(&self, token: &str) -> Result<TokenExplanation, ClientError> {
        let request = v1::ExplainTokenRequest {
            token: token.to_owned(),
        };
        let response = self.core.call(Repeat::ReadOnly, request).await?;
        let findings = response.findings.into_iter().map(|finding| TokenFinding {
            check: finding.check,
            passed: finding.passed,
            seen: finding.seen,
        });
        Ok(TokenExplanation {
            findings: findings.collect(),
            principal: response.principal,
            scopes: response.scopes,
            claims: response.claims,
        })
    }

    /// Creates an API key, whose principal is `key:NAME`. The key is returned only once.
    pub async fn create_key(&self, name: &str) -> Result<String, ClientError> {
        let request = v1::CreateKeyRequest {
            name: name.to_owned(),
        };
        let response = self.core.call(Repeat::IfDefinite, request).await?;
        Ok(response.key)
    }

    /// Lists the keys, sorted by name.
    pub async fn list_keys(&self) -> Result<Vec<KeySummary>, ClientError> {
        let keys = self.list_keys_with_overlaps().await?;
        Ok(keys.into_iter().map(|(key, _)| key).collect())
    }

    /// Like [`list_keys`](Self::list_keys), with the end of the overlap for each key that has two secrets.
    pub async fn list_keys_with_overlaps(
        &self,
    ) -> Result<Vec<(KeySummary, Option<Timestamp>)>, ClientError> {
        let request = v1::ListKeysRequest {};
        let response = self.core.call(Repeat::ReadOnly, request).await?;
        let keys = response.keys.into_iter().map(|key| {
            let summary = KeySummary {
                name: key.name,
                id: key.id,
                created_at: Timestamp::from_millis(key.created_at_ms),
            };
            (summary, key.overlap_ends_at_ms.map(Timestamp::from_millis))
        });
        Ok(keys.collect())
    }

    /// Gives a key a new secret. Returns it, only this once, and the time until which the old one is accepted. During an overlap,
    /// this fails unless `overlap` is zero, which stops all earlier secrets.
    pub async fn rotate_key(
        &self,
        name: &str,
        overlap: Duration,
    ) -> Result<(String, Option<Timestamp>), ClientError> {
        let request = v1::RotateKeyRequest {
            name: name.to_owned(),
            overlap_ms: Some(u64::try_from(overlap.as_millis()).unwrap_or(u64::MAX)),
        };
        let call = Call::new(&request).map_error(explain_unknown_rotation);
        let response = self.core.call(Repeat::IfDefinite, call).await?;
        Ok((
            response.key,
            response.overlap_ends_at_ms.map(Timestamp::from_millis),
        ))
    }

    /// Ends the overlap of a key, if it has one. Only the new secret is accepted afterwards.
    pub async fn finish_key_rotation(&self, name: &str) -> Result<(), ClientError> {
        self.end_key_overlap(name, false).await
    }

    /// Undoes a rotation during its overlap, for example because the new secret was lost.
    pub async fn cancel_key_rotation(&self, name: &str) -> Result<(), ClientError> {
        self.end_key_overlap(name, true).await
    }

    async fn end_key_overlap(&self, name: &str, cancel: bool) -> Result<(), ClientError> {
        let request = v1::EndKeyOverlapRequest {
            name: name.to_owned(),
            cancel,
        };
        let call = Call::new(&request).map_error(explain_unknown_rotation);
        self.core.call(Repeat::IfDefinite, call).await?;
        Ok(())
    }

    /// Deletes a key, so that it is no longer accepted.
    pub async fn delete_key(&self, name: &str) -> Result<(), ClientError> {
        let request = v1::DeleteKeyRequest {
            name: name.to_owned(),
        };
        self.core.call(Repeat::IfDefinite, request).await?;
        Ok(())
    }
}

/// A node of an earlier release takes `deny-` for a part of the action.
fn explain_unknown_denial(status: Status) -> Status {
    if !status.message().contains("unknown action \"deny-") {
        return status;
    }
    let mut error = ApiError::from_status(&status);
    error.message =
        "a node runs an earlier release, which has no rules that deny: upgrade all nodes"
            .to_owned();
    error.into()
}

fn explain_unknown_rotation(status: Status) -> Status {
    if status.code() != Code::Unimplemented {
        return status;
    }
    let message = "a node runs an earlier release, which cannot rotate keys: upgrade all nodes";
    ApiError::new(ErrorCode::ConfigInvalid, message).into()
}
