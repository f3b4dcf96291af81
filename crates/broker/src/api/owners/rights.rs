//! Compares the rights of a principal with the needs of work.

use flotilla_protocol::{ApiError, InternalUse};
use flotilla_state::access::{AccessAction, AccessRule, AccessRules, Resource};
use flotilla_state::metadata::Work;
use flotilla_types::{ErrorCode, Principal};

use super::needs::Need;
use crate::core::node::Node;

#[derive(Clone, Copy)]
pub(super) struct Rights<'a> {
    node: &'a Node,
    principal: &'a Principal,
    /// The rules after a change that is not made yet.
    revised: Option<&'a AccessRules>,
}

impl<'a> Rights<'a> {
    pub(super) fn of(node: &'a Node, principal: &'a Principal) -> Self {
        Self {
            node,
            principal,
            revised: None,
        }
    }

    /// The present rights that would remain with these rules.
    pub(super) fn remaining(self, rules: &'a AccessRules) -> Self {
        Self {
            revised: Some(rules),
            ..self
        }
    }

    pub(super) fn cover(self, need: &Need) -> bool {
        if self.node.may_everything(self.principal) {
            return true;
        }
        if matches!(
            need,
            Need::OwnDeadLetters(..) | Need::ImplicitDeadLetters(..)
        ) {
            return !self.are_denied(need);
        }
        let Need::Targets(prefixes) = need else {
            return need
                .access()
                .is_some_and(|(action, resource)| self.allow(action, resource));
        };
        let state = self.node.state();
        let rules = self.revised.unwrap_or_else(|| state.access_rules());
        if self.are_restricted_by_host(need) {
            return false;
        }
        let mut prefixes = prefixes.iter();
        prefixes.any(|prefix| {
            rules.allows_topic_with_prefix(self.principal, AccessAction::Publish, prefix)
        })
    }

    /// A connector checks each topic when it first uses it, and the host of its creator is then no longer known.
    fn are_restricted_by_host(self, need: &Need) -> bool {
        let state = self.node.state();
        let acls = state.access_rules().acls();
        matches!(need, Need::Targets(prefixes) if prefixes.iter().any(|prefix| acls.restrict_writing_by_host(self.principal, prefix)))
    }

    /// Whether the work runs as far as this need goes. Work without a stored owner needs only what earlier releases have checked.
    pub(super) fn let_run(self, work: &Work, need: &Need) -> bool {
        let is_excused = || !matches!(need, Need::Source(_)) || self.cover_by_wildcard(need);
        self.cover(need) || (work.owner.is_none() && !self.are_denied(need) && is_excused())
    }

    /// Whether a rule denies the need.
    pub(super) fn are_denied(self, need: &Need) -> bool {
        let state = self.node.state();
        let rules = self.revised.unwrap_or_else(|| state.access_rules());
        need.access().is_some_and(|(action, resource)| match need {
            Need::ImplicitDeadLetters(..) => rules
                .native_denial(self.principal, action, resource)
                .is_some(),
            _ => rules.denial(self.principal, action, resource).is_some(),
        })
    }

    /// In earlier releases, wildcards matched internal topics. This keeps those that a rule can still name.
    pub(super) fn cover_by_wildcard(self, need: &Need) -> bool {
        let Need::Source(topic) = need else {
            return false;
        };
        let state = self.node.state();
        let rules = self.revised.unwrap_or_else(|| state.access_rules());
        let used = InternalUse::of(topic);
        matches!(used, Some(InternalUse::AuditLog | InternalUse::Service(_)))
            && !self.are_denied(need)
            && rules.iter().filter_map(AccessRule::native).any(|rule| {
                !rule.is_denial()
                    && rule.action().covers(AccessAction::Consume)
                    && rule.principal().matches(self.principal)
                    && rule
                        .resource()
                        .spells(Resource::Topic(topic), self.principal)
            })
    }

    /// Fails with the first need that the rights do not cover.
    pub(super) fn require(self, needs: impl IntoIterator<Item = Need>) -> Result<(), ApiError> {
        let Some(need) = needs.into_iter().find(|need| !self.cover(need)) else {
            return Ok(());
        };
        let why = match (&need, need.access()) {
            (_, Some((action, resource))) => {
                self.node.denial_reason(self.principal, action, resource)
            }
            _ if self.are_restricted_by_host(&need) => {
                "its ACLs close some of these topics to this host".to_owned()
            }
            (Need::Targets(_), None) => {
                "no access rule allows it; topic.prefix and topic.name.template choose other names"
                    .to_owned()
            }
            (_, None) => "only an administrator can do that".to_owned(),
        };
        let message = format!("{} is not allowed to {need}: {why}", self.principal);
        Err(ApiError::new(ErrorCode::PermissionDenied, message))
    }

    pub(super) fn allow(self, action: AccessAction, resource: Resource<'_>) -> bool {
        let (node, principal) = (self.node, self.principal);
        let remains = |rules: &AccessRules| {
            let service = node.owned_service(principal, action, resource);
            let owns =
                |service| rules.allows(principal, AccessAction::Own, Resource::Service(service));
            node.may_everything(principal)
                || rules.allows(principal, action, resource)
                || (service.is_some_and(owns)
                    && rules.denial(principal, action, resource).is_none())
        };
        node.may(principal, action, resource) && self.revised.is_none_or(remains)
    }
}
