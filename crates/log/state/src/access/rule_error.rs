//! Errors in the text of an access rule, with advice on how to correct it.

use flotilla_types::PrincipalError;
use flotilla_types::kafka_acl::AclError;
use flotilla_types::limits::PRINCIPAL_CLAIM_BYTES_MAX;

use super::{AccessAction, ResourceKind};
use crate::limits::ACCESS_RULE_BYTES_MAX;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AccessRuleError {
    #[error(transparent)]
    Acl(#[from] AclError),
    #[error("the access rule has {bytes} bytes; the maximum is {ACCESS_RULE_BYTES_MAX}")]
    TooLong { bytes: usize },
    #[error(
        "an access rule consists of three words, PRINCIPAL ACTION RESOURCE, for example \
         \"token:weather publish topic:orders\""
    )]
    Words,
    #[error(
        "unknown principal {found:?}: write token:NAME, key:NAME or certificate:NAME, one of them with * \
         as the name, scope:SCOPE, anonymous, or * for every authenticated principal"
    )]
    UnknownPrincipal { found: String },
    #[error("nodes have full access without a rule: remove this rule")]
    Node,
    #[error(transparent)]
    PrincipalName(#[from] PrincipalError),
    #[error(
        "{found:?} contains a *, which is not a wildcard here: write a complete name or scope, or only * \
         for all principals of this kind"
    )]
    PrincipalWildcard { found: String },
    #[error(
        "a scope has 1 to {PRINCIPAL_CLAIM_BYTES_MAX} bytes without spaces and control characters"
    )]
    Scope,
    #[error("unknown action {found:?}: write {}", words(AccessAction::EVERY))]
    UnknownAction { found: String },
    #[error("the action {action} is not possible for {kind}: write {} or all", words(kind.actions()))]
    WrongAction {
        action: AccessAction,
        kind: ResourceKind,
    },
    #[error(
        "unknown resource {found:?}: write topic:NAME, group:NAME, job:NAME, service:TYPE, connector:NAME, \
         secret:NAME, transaction:ID, subject:NAME, cluster or access"
    )]
    UnknownKind { found: String },
    #[error("the name of the {kind} is missing: write {kind}:NAME, or {kind}:* for all")]
    NameMissing { kind: ResourceKind },
    #[error("{kind} has no name: write only {kind}")]
    NameTooMuch { kind: ResourceKind },
    #[error(
        "invalid character {found:?}: use A-Z, a-z, 0-9, '.', '_' and '-', * for any characters, and \
         {{name}} or {{claim:NAME}}"
    )]
    Character { found: char },
    #[error(
        "unknown template {found:?}: write {{name}} for the name of the principal, or {{claim:NAME}} for a \
         claim of its token"
    )]
    Template { found: String },
}

fn words(actions: &[AccessAction]) -> String {
    let words: Vec<_> = actions.iter().map(|action| action.as_str()).collect();
    words.join(", ")
}
