//! Finds the rules through which a principal shares a resource with others.

use std::collections::BTreeMap;

use flotilla_types::Principal;
use flotilla_types::kafka_acl::WILDCARD;

use super::principal_pattern::Subject;
use super::{AccessAction, AccessRule, AccessRules, Resource, ResourceKind, acl_table};

/// The rules that allow something, from the view of one principal.
pub struct Sharing<'a> {
    principal: &'a Principal,
    /// Rules for a single resource, by its kind and name.
    literal: BTreeMap<(ResourceKind, &'a str), Vec<&'a AccessRule>>,
    open: Vec<&'a AccessRule>,
}

impl<'a> Sharing<'a> {
    pub fn new(rules: &'a AccessRules, principal: &'a Principal) -> Self {
        let mut sharing = Self {
            principal,
            literal: BTreeMap::new(),
            open: Vec::new(),
        };
        for rule in rules.iter().filter(|rule| !rule.is_denial()) {
            let Some(kind) = rule.resource_kind() else {
                continue;
            };
            let literal = match rule {
                AccessRule::Native(rule) => rule.resource().literal(),
                AccessRule::Kafka(acl) => acl.is_for_one_name().then(|| acl.name()),
            };
            match literal {
                Some(name) => sharing.literal.entry((kind, name)).or_default().push(rule),
                None => sharing.open.push(rule),
            }
        }
        sharing
    }

    /// The rules that allow the action to other principals.
    ///
    /// A rule for `topic:*` is that of a tool or an operator. It does not count if the topic is assigned to the principal: if that
    /// is its owner, or has a narrower rule.
    pub fn rules_of_others(
        &self,
        action: AccessAction,
        resource: Resource<'a>,
        is_owner: bool,
    ) -> Vec<&'a AccessRule> {
        let literal = self.literal.get(&(resource.kind(), resource.name()));
        let mut rules: Vec<_> = literal
            .into_iter()
            .flatten()
            .chain(&self.open)
            .copied()
            .collect();
        rules.retain(|rule| self.is_about(rule, action, resource));
        let is_narrow = |rule: &AccessRule| match rule {
            AccessRule::Native(rule) => !rule.resource().matches_everything(),
            AccessRule::Kafka(acl) => !acl.is_for_all_names(),
        };
        let is_assigned = is_owner
            || rules
                .iter()
                .any(|rule| is_narrow(rule) && rule.applies_to(self.principal));
        let ignores_tools = is_assigned && resource.kind() == ResourceKind::Topic;
        rules.retain(|rule| self.is_for_others(rule) && (is_narrow(rule) || !ignores_tools));
        rules
    }

    fn is_about(&self, rule: &AccessRule, action: AccessAction, resource: Resource<'_>) -> bool {
        match rule {
            AccessRule::Native(rule) => {
                rule.action().covers(action) && rule.resource().matches(resource, self.principal)
            }
            AccessRule::Kafka(acl) => {
                let mut operations = acl_table::usual(action).on_resource.iter();
                rule.resource_kind() == Some(resource.kind())
                    && acl.matches_name(resource.name())
                    && operations.any(|operation| acl.covers(*operation))
            }
        }
    }

    fn is_for_others(&self, rule: &AccessRule) -> bool {
        let rule = match rule {
            AccessRule::Native(rule) => rule,
            AccessRule::Kafka(acl) => {
                return acl.user() == Some(WILDCARD) || !rule.applies_to(self.principal);
            }
        };
        // Such a rule gives each caller resources of its own.
        if rule.resource().depends_on_caller() {
            return false;
        }
        match rule.principal().0 {
            Subject::Named(..) | Subject::Anonymous => !rule.applies_to(self.principal),
            Subject::Proven | Subject::Kind(_) | Subject::Scope(_) => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_is_shared_through_the_rules_that_name_it_for_others() {
        let rules = [
            "key:shop all topic:shop.*",
            "key:shop publish topic:company.events",
            "key:pay publish topic:company.events",
            "key:pay publish topic:shop.payments",
            "key:pay consume topic:shop.*",
            "key:* publish topic:inbox.{name}",
            "key:* publish topic:logs",
            "key:ops all topic:*",
        ];
        let rules: AccessRules = rules
            .map(|rule| AccessRule::parse(rule).unwrap())
            .into_iter()
            .collect();
        for (principal, topic, is_owner, expected) in [
            ("key:shop", "shop.orders", false, vec![]),
            ("key:shop", "inbox.shop", false, vec![]),
            ("key:shop", "shop.payments", true, vec!["key:pay"]),
            ("key:shop", "company.events", false, vec!["key:pay"]),
            ("key:shop", "logs", false, vec!["key:*"]),
            ("key:ops", "shop.orders", false, vec!["key:shop"]),
            ("key:ops", "other", false, vec![]),
        ] {
            let principal = Principal::parse(principal).unwrap();
            let sharing = Sharing::new(&rules, &principal);
            let others =
                sharing.rules_of_others(AccessAction::Publish, Resource::Topic(topic), is_owner);
            let others = Vec::from_iter(
                others
                    .iter()
                    .map(|rule| rule.native().unwrap().principal().to_string()),
            );
            assert_eq!(others, expected, "{principal} {topic}");
        }
    }
}
