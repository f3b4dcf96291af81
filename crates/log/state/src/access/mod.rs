//! Authorization: the access rules and API keys of a cluster, as stored by the metadata group.
//!
//! Nothing is allowed without a rule. A rule that denies overrides all that allow, so the order of rules does not
//! matter. Kafka's ACLs are a second form of rules, and a denial in either form overrides both.
//!
//! This module is independent of the method of authentication: it receives a
//! [`Principal`](flotilla_types::Principal). It contains only the hash of a key, and no text for users shows the
//! hash.

mod acl_table;
mod acls;
mod action;
mod escaped_ids;
mod explanation;
mod keys;
mod name_pattern;
mod native_rule;
mod principal_pattern;
mod resource;
mod rule;
mod rule_error;
mod rules;
mod sharing;

#[cfg(test)]
mod acls_test;
#[cfg(test)]
mod model_test;
#[cfg(test)]
mod rule_test;
#[cfg(test)]
mod rules_test;

pub use acls::{AclVerdict, Acls};
pub use action::AccessAction;
pub use explanation::{Explanation, Miss, NearRule};
pub use keys::{AccessKey, AccessKeys, KeyHash, KeyId, KeyIdError, OldSecret, ScramDigests};
pub use name_pattern::NamePattern;
pub use native_rule::NativeRule;
pub use principal_pattern::PrincipalPattern;
pub use resource::{Resource, ResourceError, ResourceKind, ResourcePattern};
pub use rule::AccessRule;
pub use rule_error::AccessRuleError;
pub use rules::AccessRules;
pub use sharing::Sharing;
