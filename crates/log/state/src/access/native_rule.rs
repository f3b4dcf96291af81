//! An access rule with Flotilla's own principals, actions and resources.

use std::fmt;

use flotilla_types::Principal;

use super::principal_pattern::Subject;
use super::{AccessAction, AccessRuleError, PrincipalPattern, Resource, ResourcePattern};
use crate::limits::ACCESS_RULE_BYTES_MAX;

/// Begins the action of a rule that denies. Earlier releases know no such action, so they cannot take the rule for one
/// that allows.
const DENY: &str = "deny-";

/// An access rule: allows or denies principals an action on resources. Its text consists of these three words, and rules are
/// stored as text. Future releases must therefore accept every rule that was ever valid.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NativeRule {
    principal: PrincipalPattern,
    /// From format level 2 on.
    is_denial: bool,
    action: AccessAction,
    resource: ResourcePattern,
}

impl NativeRule {
    pub fn new(
        principal: PrincipalPattern,
        action: AccessAction,
        resource: ResourcePattern,
    ) -> Result<Self, AccessRuleError> {
        let kind = resource.kind();
        if !kind.takes(action) {
            return Err(AccessRuleError::WrongAction { action, kind });
        }
        let rule = Self {
            principal,
            is_denial: false,
            action,
            resource,
        };
        refuse_long(&rule.to_string())?;
        Ok(rule)
    }

    /// Parses the output of [`Display`](fmt::Display).
    pub fn parse(text: &str) -> Result<Self, AccessRuleError> {
        refuse_long(text)?;
        let words: Vec<_> = text.split_whitespace().collect();
        let [principal, action, resource] = words[..] else {
            return Err(AccessRuleError::Words);
        };
        let principal = PrincipalPattern::parse(principal)?;
        let denied = action.strip_prefix(DENY);
        let action = denied.unwrap_or(action);
        let action = AccessAction::parse(action).ok_or_else(|| AccessRuleError::UnknownAction {
            found: action.to_owned(),
        })?;
        Ok(Self {
            is_denial: denied.is_some(),
            ..Self::new(principal, action, ResourcePattern::parse(resource)?)?
        })
    }

    /// Whether the rule denies its action.
    pub fn is_denial(&self) -> bool {
        self.is_denial
    }

    /// Whether the rule is about this principal. A denial for `*` includes anonymous callers: otherwise a caller could
    /// evade it by leaving out its credentials. A denial for a user of Kafka includes every caller that it may mean.
    pub fn applies_to(&self, principal: &Principal) -> bool {
        self.principal.matches(principal)
            || (self.is_denial
                && (self.principal.0 == Subject::Proven || self.principal.may_mean(principal)))
    }

    pub fn principal(&self) -> &PrincipalPattern {
        &self.principal
    }

    pub fn action(&self) -> AccessAction {
        self.action
    }

    pub fn resource(&self) -> &ResourcePattern {
        &self.resource
    }

    /// Whether this rule alone allows the action.
    pub fn allows(
        &self,
        principal: &Principal,
        action: AccessAction,
        resource: Resource<'_>,
    ) -> bool {
        !self.is_denial
            && resource.kind().takes(action)
            && self.action.covers(action)
            && self.principal.matches(principal)
            && self.resource.matches(resource, principal)
    }

    /// Whether this rule denies the action. It denies only the action that it names, and its wildcards also match
    /// internal names.
    pub fn denies(
        &self,
        principal: &Principal,
        action: AccessAction,
        resource: Resource<'_>,
    ) -> bool {
        self.is_denial
            && (self.action == action || self.action == AccessAction::All)
            && self.applies_to(principal)
            && (self.resource.spells(resource, principal)
                || self.spells_unescaped(resource, principal))
    }

    /// An id of a Kafka client with other characters is stored in an escaped form, in which `_` is escaped, too. Such a
    /// character must not take the id out of a denied prefix.
    fn spells_unescaped(&self, resource: Resource<'_>, principal: &Principal) -> bool {
        let (Resource::Group(id) | Resource::Transaction(id) | Resource::Subject(id)) = resource
        else {
            return false;
        };
        let id = id.replace("_5F", "_");
        self.resource
            .spells(Resource::new(resource.kind(), &id), principal)
    }
}

fn refuse_long(text: &str) -> Result<(), AccessRuleError> {
    if text.len() > ACCESS_RULE_BYTES_MAX {
        return Err(AccessRuleError::TooLong { bytes: text.len() });
    }
    Ok(())
}

impl fmt::Display for NativeRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let effect = if self.is_denial { DENY } else { "" };
        write!(
            f,
            "{} {effect}{} {}",
            self.principal, self.action, self.resource
        )
    }
}

impl fmt::Debug for NativeRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
