//! Evaluates ACLs as Kafka's standard authorizer does.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use flotilla_types::kafka_acl::{
    ANONYMOUS_USER, Acl, AclHost, AclOperation, AclPurpose, AclResourceType, CLUSTER_NAME, WILDCARD,
};
use flotilla_types::{Principal, PrincipalKind, kafka_user};

use super::acl_table::{Requirement, requirement};
use super::{AccessAction, AccessRule, Resource, ResourceKind};

/// The ACLs among the access rules, by their user.
#[derive(Clone, Default)]
pub struct Acls {
    by_user: BTreeMap<String, UserAcls>,
}

#[derive(Clone, Default)]
struct UserAcls {
    /// By the stored name of their resource.
    literal: BTreeMap<String, Vec<Arc<AccessRule>>>,
    open: Vec<Arc<AccessRule>>,
    networks: BTreeSet<AclHost>,
}

/// The result of a check, with the ACL that decides it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AclVerdict<'a> {
    Allowed(&'a AccessRule),
    Denied(&'a AccessRule),
    /// Kafka would refuse. Here, another rule can still allow it.
    NoMatch,
}

impl Acls {
    pub fn is_empty(&self) -> bool {
        self.by_user.is_empty()
    }

    /// Whether a verdict for this address can differ from that for others.
    pub fn name_address(&self, principal: &Principal, address: IpAddr) -> bool {
        self.users_for(principal)
            .into_iter()
            .flat_map(|user| &user.networks)
            .any(|network| network.contains(address))
    }

    /// Checks one operation of Kafka.
    pub fn authorize(
        &self,
        principal: &Principal,
        operation: AclOperation,
        resource: Resource<'_>,
    ) -> AclVerdict<'_> {
        let (kind, name) = match resource {
            Resource::Cluster | Resource::Access => (ResourceKind::Cluster, CLUSTER_NAME),
            _ => (resource.kind(), resource.name()),
        };
        let mut verdict = AclVerdict::NoMatch;
        for user in self.users_for(principal) {
            let literal = user.literal.get(name).into_iter().flatten();
            for (rule, acl) in applying(literal.chain(&user.open), principal) {
                if rule.resource_kind() != Some(kind)
                    || !acl.covers(operation)
                    || !acl.matches_name(name)
                {
                    continue;
                }
                if acl.is_denial() {
                    return AclVerdict::Denied(rule);
                }
                if acl.is_for_one_name() || !resource.is_internal() {
                    verdict = AclVerdict::Allowed(rule);
                }
            }
        }
        verdict
    }

    /// Checks whether there is any topic for which the operation is allowed. The topic need not exist.
    pub fn authorize_any_topic(
        &self,
        principal: &Principal,
        operation: AclOperation,
    ) -> AclVerdict<'_> {
        let (denials, allowances): (Vec<_>, Vec<_>) = self
            .for_topics(principal, operation)
            .partition(|(_, acl)| acl.is_denial());
        let is_overridden = |allowance: &Acl| {
            denials
                .iter()
                .any(|(_, denial)| denial.includes_names_of(allowance))
        };
        match allowances.into_iter().find(|(_, acl)| !is_overridden(acl)) {
            Some((rule, _)) => AclVerdict::Allowed(rule),
            None => AclVerdict::NoMatch,
        }
    }

    /// Checks the operations that an action requires.
    pub(super) fn check(
        &self,
        principal: &Principal,
        action: AccessAction,
        resource: Resource<'_>,
    ) -> AclVerdict<'_> {
        if self.is_empty() {
            return AclVerdict::NoMatch;
        }
        let purpose = principal
            .context()
            .map_or(AclPurpose::OtherInterface, |context| context.purpose);
        let Requirement {
            on_cluster,
            on_any_topic,
            on_resource,
            not_denied,
        } = requirement(purpose, action, resource.kind());
        if !resource.is_internal() {
            let on_cluster = on_cluster
                .iter()
                .map(|operation| self.authorize(principal, *operation, Resource::Cluster));
            let on_any_topic =
                on_any_topic.map(|operation| self.authorize_any_topic(principal, operation));
            if let Some(allowed) = on_cluster
                .chain(on_any_topic)
                .find(|verdict| matches!(verdict, AclVerdict::Allowed(_)))
            {
                return allowed;
            }
        }
        let mut verdict = AclVerdict::NoMatch;
        let mut is_complete = true;
        for operation in on_resource.iter().chain(not_denied) {
            match self.authorize(principal, *operation, resource) {
                denied @ AclVerdict::Denied(_) => return denied,
                _ if !on_resource.contains(operation) => {}
                AclVerdict::NoMatch => is_complete = false,
                allowed @ AclVerdict::Allowed(_) => verdict = allowed,
            }
        }
        if is_complete {
            verdict
        } else {
            AclVerdict::NoMatch
        }
    }

    /// Whether an ACL allows writing to any topic whose name begins with `prefix`. Denials are not considered.
    pub(super) fn allow_writing_with_prefix(&self, principal: &Principal, prefix: &str) -> bool {
        self.for_topics(principal, AclOperation::Write)
            .any(|(_, acl)| !acl.is_denial() && reaches(acl, prefix))
    }

    /// Whether the work of the caller, which has no host, could write to a topic with this prefix that is closed to the caller's host.
    pub fn restrict_writing_by_host(&self, caller: &Principal, prefix: &str) -> bool {
        let about = |principal: &Principal| -> Vec<&Acl> {
            let acls = self
                .for_topics(principal, AclOperation::Write)
                .map(|(_, acl)| acl);
            acls.filter(|acl| reaches(acl, prefix)).collect()
        };
        let here = about(caller);
        let is_allowed_here = |acl: &Acl| {
            here.iter()
                .any(|own| !own.is_denial() && own.includes_names_of(acl))
        };
        here.iter()
            .any(|acl| acl.is_denial() && acl.host() != AclHost::Any)
            || about(&caller.without_context())
                .into_iter()
                .any(|acl| acl.host() != AclHost::Any && !is_allowed_here(acl))
    }

    /// Whether any ACL that allows applies to the principal.
    pub(super) fn mention(&self, principal: &Principal) -> bool {
        self.of(principal).any(|(_, acl)| !acl.is_denial())
    }

    pub(super) fn insert(&mut self, rule: &Arc<AccessRule>, acl: &Acl) {
        let Some(user) = acl.user() else {
            return;
        };
        let user = self.by_user.entry(user.to_owned()).or_default();
        if let AclHost::Network { .. } = acl.host() {
            user.networks.insert(acl.host());
        }
        let rules = if acl.is_for_one_name() {
            user.literal.entry(acl.stored_name()).or_default()
        } else {
            &mut user.open
        };
        rules.push(Arc::clone(rule));
    }

    fn for_topics(
        &self,
        principal: &Principal,
        operation: AclOperation,
    ) -> impl Iterator<Item = (&AccessRule, &Acl)> {
        self.of(principal).filter(move |(_, acl)| {
            acl.resource_type() == AclResourceType::Topic && acl.covers(operation)
        })
    }

    fn of(&self, principal: &Principal) -> impl Iterator<Item = (&AccessRule, &Acl)> {
        let users = self.users_for(principal).into_iter();
        applying(
            users.flat_map(|user| user.literal.values().flatten().chain(&user.open)),
            principal,
        )
    }

    /// The users whose ACLs may apply.
    fn users_for(&self, principal: &Principal) -> Vec<&UserAcls> {
        match user_of(principal) {
            Some(user) => [user, WILDCARD]
                .iter()
                .filter_map(|user| self.by_user.get(*user))
                .collect(),
            None => self.by_user.values().collect(),
        }
    }
}

pub(super) fn applies_to(acl: &Acl, principal: &Principal) -> bool {
    let is_user = match (acl.user(), user_of(principal)) {
        (None, _) => false,
        (Some(WILDCARD), _) => true,
        (Some(named), Some(user)) => named == user,
        // The subject of the certificate is not known, so a denial applies to all that it may mean.
        (Some(named), None) => {
            let own_name = kafka_user::percent_decode(principal.name());
            acl.is_denial() && kafka_user::common_names(named).any(|name| name == own_name)
        }
    };
    let is_host = match (principal.context(), acl.host()) {
        (Some(context), host) => host.contains(context.address),
        // The work of an owner runs on the nodes. The host of its creator was checked.
        (None, AclHost::Network { .. }) => !acl.is_denial(),
        (None, host) => host == AclHost::Any,
    };
    is_user && is_host
}

pub(super) const fn kind_of(resource_type: AclResourceType) -> Option<ResourceKind> {
    match resource_type {
        AclResourceType::Topic => Some(ResourceKind::Topic),
        AclResourceType::Group => Some(ResourceKind::Group),
        AclResourceType::Cluster => Some(ResourceKind::Cluster),
        AclResourceType::TransactionalId => Some(ResourceKind::Transaction),
        AclResourceType::DelegationToken | AclResourceType::User => None,
    }
}

/// Whether the ACL is about any name with this prefix.
fn reaches(acl: &Acl, prefix: &str) -> bool {
    acl.name().starts_with(prefix) || acl.matches_name(prefix)
}

/// `None` for a certificate whose subject is not known.
fn user_of(principal: &Principal) -> Option<&str> {
    match principal.kind() {
        PrincipalKind::Anonymous => Some(ANONYMOUS_USER),
        PrincipalKind::Key | PrincipalKind::Node => Some(principal.name()),
        PrincipalKind::Certificate | PrincipalKind::Token => kafka_user::of(principal),
    }
}

fn applying<'a>(
    rules: impl Iterator<Item = &'a Arc<AccessRule>>,
    principal: &Principal,
) -> impl Iterator<Item = (&'a AccessRule, &'a Acl)> {
    rules
        .filter_map(|rule| Some((&**rule, rule.acl()?)))
        .filter(|(_, acl)| applies_to(acl, principal))
}
