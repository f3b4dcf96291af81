//! API keys, changes of access rules, and tests of access.

use flotilla_client::{AccessAnswer, ChangedRules, KeySummary};
use serde::Serialize;
use utoipa::ToSchema;

/// The numbers of the rules that were added and removed.
#[derive(Debug, Serialize, ToSchema)]
pub struct ChangedRulesBody {
    #[schema(minimum = 0)]
    granted: u32,
    #[schema(minimum = 0)]
    revoked: u32,
}

#[derive(Debug, Serialize, ToSchema)]
pub struct KeysBody {
    keys: Vec<KeyBody>,
}

#[derive(Debug, Serialize, ToSchema)]
struct KeyBody {
    name: String,
    /// The public part of the key.
    id: String,
    created_at_ms: i64,
}

#[derive(Debug, Serialize, ToSchema)]
pub struct AccessAnswerBody {
    principal: String,
    allowed: bool,
    /// The rule that allows the action.
    rule: Option<String>,
    reason: String,
}

impl From<ChangedRules> for ChangedRulesBody {
    fn from(changed: ChangedRules) -> Self {
        Self {
            granted: changed.granted,
            revoked: changed.revoked,
        }
    }
}

impl KeysBody {
    pub fn new(keys: &[KeySummary]) -> Self {
        let keys = keys.iter().map(|key| KeyBody {
            name: key.name.clone(),
            id: key.id.clone(),
            created_at_ms: key.created_at.as_millis(),
        });
        Self {
            keys: keys.collect(),
        }
    }
}

impl From<&AccessAnswer> for AccessAnswerBody {
    fn from(access: &AccessAnswer) -> Self {
        Self {
            principal: access.principal.clone(),
            allowed: access.allowed,
            rule: access.rule.clone(),
            reason: access.reason.clone(),
        }
    }
}
