//! Configuration of authentication.

use flotilla_identity::{ApiKey, ApiKeyHash, ApiKeyId, IssuerConfig, ScramKey};
use flotilla_types::Principal;

/// Which credentials a node accepts, and who the administrators are.
#[derive(Clone, Debug)]
pub struct AuthConfig {
    /// Trusted token issuers.
    pub issuers: Vec<IssuerConfig>,
    /// A scope that a token must have to publish to any topic, in addition to the access rules.
    pub publish_scope: Option<String>,
    /// Whether callers without credentials are accepted as `anonymous`, with the access that the rules allow.
    /// Otherwise they are refused.
    pub anonymous: bool,
    /// Principals that may perform every operation, independent of the rules. At least one is needed to create
    /// the first rule.
    pub administrators: Vec<Principal>,
    /// An API key that all nodes accept from the first start. Its principal is `key:bootstrap`.
    pub bootstrap_key: Option<BootstrapKey>,
    /// Whether callers have the names that they have in Kafka, and those without other rules only the rights of their ACLs.
    pub kafka_acls: bool,
}

/// What a node needs to check the API key in its configuration.
#[derive(Clone, Debug)]
pub struct BootstrapKey {
    pub(super) id: ApiKeyId,
    pub(super) hash: ApiKeyHash,
    pub(super) scram: ScramKey,
}

impl BootstrapKey {
    pub(crate) const fn id(&self) -> &ApiKeyId {
        &self.id
    }

    pub fn of(key: &ApiKey) -> Self {
        Self {
            id: key.id(),
            hash: key.hash(),
            scram: ScramKey::of(key),
        }
    }
}
