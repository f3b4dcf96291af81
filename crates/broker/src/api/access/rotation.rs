//! Gives an API key a new secret. Its name stays, and with it its rules, its quotas and its work.

use flotilla_identity::{ApiKey, ApiKeyId, ScramKey};
use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, AccessKey, KeyHash, OldSecret, Resource, ScramDigests};
use flotilla_state::metadata::{MetadataCommand, MetadataRejection};
use flotilla_types::{KeyName, Timestamp};

use super::AccessService;
use crate::core::audit::Change;
use crate::core::auth::BOOTSTRAP;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

impl Call for v1::RotateKeyRequest {
    type Service = AccessService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Access)
    }

    fn audit(&self) -> Audit {
        let change = Change::new("RotateKey", Resource::Access).with("name", &self.name);
        Audit::Entry(change.with("overlap_ms", self.overlap_ms.unwrap_or(DAY_MS)))
    }
}

impl LocalCall for v1::RotateKeyRequest {
    async fn handle(
        self,
        service: &AccessService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let before = find_key(service.node(), &origin, &self.name).await?;
        let overlap_ms = self.overlap_ms.unwrap_or(DAY_MS);
        let (secret, after) = rotate(&before, overlap_ms, service.node().now())?;
        let overlap_ends_at_ms = after
            .old_secret
            .as_ref()
            .map(|old| old.expires_at.as_millis());
        service.change(&replacement(before, after)).await?;
        tracing::info!(name = %self.name, overlap_ms, "API key rotated");
        Ok(v1::RotateKeyResponse {
            key: secret.reveal().to_owned(),
            overlap_ends_at_ms,
        })
    }
}

impl Call for v1::EndKeyOverlapRequest {
    type Service = AccessService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Access)
    }

    fn audit(&self) -> Audit {
        let change = Change::new("EndKeyOverlap", Resource::Access).with("name", &self.name);
        Audit::Entry(change.with("cancel", self.cancel))
    }
}

impl LocalCall for v1::EndKeyOverlapRequest {
    async fn handle(
        self,
        service: &AccessService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let before = find_key(service.node(), &origin, &self.name).await?;
        let after = if self.cancel {
            cancel(&before, service.node().now())?
        } else {
            AccessKey {
                old_secret: None,
                ..before.clone()
            }
        };
        service.change(&replacement(before, after)).await?;
        tracing::info!(name = %self.name, cancel = self.cancel, "overlap of an API key ended");
        Ok(v1::EndKeyOverlapResponse {})
    }
}

/// The current state of a key that the caller can rotate.
async fn find_key(node: &Node, origin: &Origin, name: &str) -> Result<AccessKey, ApiError> {
    let name = KeyName::parse_user(name)?;
    node.allow_credentials_for(origin, &name)?;
    node.require_key_rotation().await?;
    node.catch_up().await?;
    let state = node.state();
    match state.access_keys().named(&name) {
        Some(key) if key.passwords.is_empty() => Ok(key.clone()),
        Some(_) => Err(errors::invalid(format!(
            "{name} is a user with a password, not an API key: change the password with Kafka's tools"
        ))),
        None if name.as_str() == BOOTSTRAP => Err(errors::invalid(
            "the bootstrap key is a setting: replace auth.bootstrap_key_file on each node, and restart it",
        )),
        None => Err(errors::from_metadata_rejection(
            &MetadataRejection::UnknownKey { name },
        )),
    }
}

fn rotate(
    key: &AccessKey,
    overlap_ms: u64,
    now: Timestamp,
) -> Result<(ApiKey, AccessKey), ApiError> {
    // Only the operator knows which of the two secrets is in use.
    if overlap_ms > 0 && key.overlap(now).is_some() {
        let name = &key.name;
        return Err(errors::invalid(format!(
            "the key {name} has two secrets already: keep the new one with `flotilla key rotate {name} --finish`, or the old \
             one with `flotilla key rotate {name} --cancel`"
        )));
    }
    let id =
        ApiKeyId::parse(key.id.as_str()).map_err(|error| errors::invalid(error.to_string()))?;
    let (secret, hash) = ApiKey::generate_with_id(&id);
    let old = OldSecret {
        hash: key.hash,
        scram: key.scram.clone(),
        expires_at: Timestamp::from_millis(now.as_millis().saturating_add_unsigned(overlap_ms)),
    };
    let rotated = AccessKey {
        hash: KeyHash::new(*hash.as_bytes()),
        scram: Some(ScramDigests::new(&ScramKey::of(&secret).digests())),
        old_secret: (overlap_ms > 0).then(|| Box::new(old)),
        ..key.clone()
    };
    Ok((secret, rotated))
}

/// A secret that has expired never comes back.
fn cancel(key: &AccessKey, now: Timestamp) -> Result<AccessKey, ApiError> {
    let Some(old) = key.overlap(now) else {
        return Err(errors::invalid(format!(
            "the key {} has only one secret, so there is nothing to cancel: rotate it to get a new one",
            key.name
        )));
    };
    Ok(AccessKey {
        hash: old.hash,
        scram: old.scram.clone(),
        old_secret: None,
        ..key.clone()
    })
}

fn replacement(before: AccessKey, after: AccessKey) -> MetadataCommand {
    MetadataCommand::ReplaceKey {
        before: Box::new(before),
        after: Box::new(after),
    }
}
