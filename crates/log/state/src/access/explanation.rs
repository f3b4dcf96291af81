//! Explains why an action is allowed or denied.

use flotilla_types::{Principal, PrincipalKind};

use super::{AccessAction, AccessRule, AccessRules, AclVerdict, NativeRule, Resource};
use crate::limits::NEAREST_ACCESS_RULES_MAX;

/// The result of an access check, with its reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Explanation<'a> {
    /// A node of the cluster needs no rule.
    Node,
    /// This rule allows the action. Other rules may allow it, too.
    Allowed(&'a AccessRule),
    /// This rule denies the action, whatever other rules allow.
    Forbidden(&'a AccessRule),
    /// No rule allows the action. `nearest` contains the rules that differ in one word only, the best match first.
    /// It may be empty.
    Denied { nearest: Vec<NearRule<'a>> },
}

/// A rule that would allow the action if one of its words were different.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NearRule<'a> {
    pub rule: &'a NativeRule,
    pub miss: Miss,
}

/// The word of a rule that does not match, from the best match to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Miss {
    Action,
    /// The resource is of the same kind, but has a different name.
    Resource,
    Principal,
}

impl Explanation<'_> {
    pub fn is_allowed(&self) -> bool {
        match self {
            Self::Node | Self::Allowed(_) => true,
            Self::Forbidden(_) | Self::Denied { .. } => false,
        }
    }
}

impl AccessRules {
    /// Returns the same result as [`allows`](Self::allows), with its reason. It checks every rule, so it is slower
    /// and only meant for diagnosis.
    pub fn explain(
        &self,
        principal: &Principal,
        action: AccessAction,
        resource: Resource<'_>,
    ) -> Explanation<'_> {
        if principal.kind() == PrincipalKind::Node {
            return Explanation::Node;
        }
        if let Some(rule) = self.denial(principal, action, resource) {
            return Explanation::Forbidden(rule);
        }
        if let AclVerdict::Allowed(rule) = self.acls().check(principal, action, resource) {
            return Explanation::Allowed(rule);
        }
        let allows = |rule: &NativeRule| rule.allows(principal, action, resource);
        if let Some(rule) = self.iter().find(|rule| rule.native().is_some_and(allows)) {
            return Explanation::Allowed(rule);
        }
        let near = |rule| miss_of(rule, principal, action, resource);
        let near = self.iter().filter_map(|rule| {
            let rule = rule.native()?;
            let miss = near(rule)?;
            Some(NearRule { rule, miss })
        });
        let mut nearest: Vec<_> = near.collect();
        nearest.sort_by_key(|near| near.miss);
        nearest.truncate(NEAREST_ACCESS_RULES_MAX);
        Explanation::Denied { nearest }
    }
}

/// The word for which a rule does not allow the action, if it is only one.
fn miss_of(
    rule: &NativeRule,
    principal: &Principal,
    action: AccessAction,
    resource: Resource<'_>,
) -> Option<Miss> {
    let kind = resource.kind();
    if rule.is_denial() || rule.resource().kind() != kind || !kind.takes(action) {
        return None;
    }
    let fits = (
        rule.principal().matches(principal),
        rule.action().covers(action),
        rule.resource().matches(resource, principal),
    );
    match fits {
        (true, false, true) => Some(Miss::Action),
        (true, true, false) => Some(Miss::Resource),
        (false, true, true) => Some(Miss::Principal),
        _ => None,
    }
}
