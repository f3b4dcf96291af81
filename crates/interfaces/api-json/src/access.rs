//! API keys, changes of access rules, and tests of access.

use flotilla_client::admin::AccessPreview;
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
    /// Subscriptions and connectors that lose a right that they need. Present if there are any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    stops: Vec<StoppedWorkBody>,
    /// Other effects that may not be intended, such as a rule for a secret that does not exist. Present if there are any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    warnings: Vec<String>,
}

/// What a change of rules or keys would do to subscriptions and connectors.
#[derive(Debug, Serialize, ToSchema)]
pub struct AccessPreviewBody {
    /// Those that would lose a right that they need.
    stops: Vec<StoppedWorkBody>,
    /// Other effects that may not be intended.
    warnings: Vec<String>,
}

#[derive(Debug, Serialize, ToSchema)]
struct StoppedWorkBody {
    /// `subscription` or `connector`.
    kind: String,
    name: String,
    owner: String,
    reason: String,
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

impl ChangedRulesBody {
    /// `preview` was taken before the change.
    pub fn new(changed: ChangedRules, preview: AccessPreview) -> Self {
        let AccessPreviewBody { stops, warnings } = preview.into();
        Self {
            granted: changed.granted,
            revoked: changed.revoked,
            stops,
            warnings,
        }
    }
}

impl From<AccessPreview> for AccessPreviewBody {
    fn from(preview: AccessPreview) -> Self {
        let stops = preview.stops.into_iter().map(|work| StoppedWorkBody {
            kind: work.kind,
            name: work.name,
            owner: work.owner,
            reason: work.reason,
        });
        Self {
            stops: stops.collect(),
            warnings: preview.warnings,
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
