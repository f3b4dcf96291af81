//! All access rules of a cluster, and the access check for requests.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use flotilla_types::{Principal, PrincipalKind, kafka_user};

use super::principal_pattern::Subject;
use super::{AccessAction, AccessRule, AclVerdict, Acls, NativeRule, Resource, ResourceKind};

/// A sorted set of rules. An empty set allows nothing.
#[derive(Clone, Default)]
pub struct AccessRules {
    rules: BTreeSet<Arc<AccessRule>>,
    /// Derived from the `rules` that allow.
    index: Index,
    /// Derived from the `rules` that deny. `None` if there are none, so that their check costs nothing.
    denials: Option<Index>,
    /// Derived from the `rules` that are ACLs. The other two indexes do not have them.
    acls: Acls,
}

/// The rules by principal. A request checks only the rules that may apply to its principal.
#[derive(Clone, Default)]
struct Index {
    anonymous: Granted,
    proven: Granted,
    kinds: BTreeMap<PrincipalKind, Granted>,
    scopes: BTreeMap<String, Granted>,
    names: BTreeMap<PrincipalKind, BTreeMap<String, Granted>>,
    /// By the name that Kafka gives to the caller.
    kafka_users: BTreeMap<PrincipalKind, BTreeMap<String, Granted>>,
}

/// Rules for the same principals, by resource.
#[derive(Clone, Default)]
struct Granted {
    /// Rules for a single resource, by its name. Resources without a name have an empty one.
    literal: BTreeMap<ResourceKind, BTreeMap<String, Vec<Arc<AccessRule>>>>,
    open: BTreeMap<ResourceKind, Vec<Arc<AccessRule>>>,
}

impl AccessRules {
    /// The rules, sorted by principal, then by action, then by resource.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &AccessRule> {
        self.rules.iter().map(|rule| &**rule)
    }

    pub const fn acls(&self) -> &Acls {
        &self.acls
    }

    pub fn len(&self) -> usize {
        self.rules.len()
    }

    pub fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    pub fn contains(&self, rule: &AccessRule) -> bool {
        self.rules.contains(rule)
    }

    /// Whether a rule allows the action, and none denies it. Nodes of the cluster have full access.
    pub fn allows(
        &self,
        principal: &Principal,
        action: AccessAction,
        resource: Resource<'_>,
    ) -> bool {
        if principal.kind() == PrincipalKind::Node {
            return true;
        }
        let is_allowed = match self.acls.check(principal, action, resource) {
            AclVerdict::Allowed(_) => true,
            AclVerdict::Denied(_) => false,
            AclVerdict::NoMatch => self
                .index
                .about(principal)
                .flat_map(|granted| granted.about(resource))
                .any(|(_, rule)| rule.allows(principal, action, resource)),
        };
        is_allowed && self.native_denial(principal, action, resource).is_none()
    }

    /// A rule that denies the action. No rule applies to nodes.
    pub fn denial(
        &self,
        principal: &Principal,
        action: AccessAction,
        resource: Resource<'_>,
    ) -> Option<&AccessRule> {
        if principal.kind() == PrincipalKind::Node {
            return None;
        }
        match self.acls.check(principal, action, resource) {
            AclVerdict::Denied(rule) => Some(rule),
            AclVerdict::Allowed(_) | AclVerdict::NoMatch => {
                self.native_denial(principal, action, resource)
            }
        }
    }

    /// The same without the ACLs, for any other principal than a node.
    pub fn native_denial(
        &self,
        principal: &Principal,
        action: AccessAction,
        resource: Resource<'_>,
    ) -> Option<&AccessRule> {
        let denials = self.denials.as_ref()?;
        for denied in denials.about(principal) {
            let mut rules = denied.about(resource);
            if let Some((rule, _)) =
                rules.find(|(_, rule)| rule.denies(principal, action, resource))
            {
                return Some(rule);
            }
        }
        None
    }

    /// Whether a rule allows the action on any topic whose name begins with `prefix`. The topic need not exist. Denials
    /// are not considered: each topic must still be checked when it is used.
    pub fn allows_topic_with_prefix(
        &self,
        principal: &Principal,
        action: AccessAction,
        prefix: &str,
    ) -> bool {
        if action == AccessAction::Publish && self.acls.allow_writing_with_prefix(principal, prefix)
        {
            return true;
        }
        self.index.about(principal).any(|granted| {
            let literal = granted.literal.get(&ResourceKind::Topic).into_iter();
            let literal = literal.flat_map(BTreeMap::values);
            let open = granted.open.get(&ResourceKind::Topic);
            let mut rules = literal
                .chain(open)
                .flatten()
                .filter_map(|rule| rule.native());
            rules.any(|rule| {
                rule.action().covers(action)
                    && rule.principal().matches(principal)
                    && rule.resource().matches_topic_with_prefix(prefix, principal)
            })
        })
    }

    /// Whether the principal may see that this resource exists. The name is ignored for kinds without names.
    pub fn visible(&self, principal: &Principal, kind: ResourceKind, name: &str) -> bool {
        let resource = Resource::new(kind, name);
        self.allows(principal, AccessAction::Describe, resource)
    }

    /// Whether any rule that allows applies to the principal.
    pub fn mention(&self, principal: &Principal) -> bool {
        self.mention_natively(principal) || self.acls.mention(principal)
    }

    /// The same without the ACLs.
    pub fn mention_natively(&self, principal: &Principal) -> bool {
        let mut granted = self.index.about(principal);
        granted.any(|granted| !granted.literal.is_empty() || !granted.open.is_empty())
    }

    /// Adds a rule. Returns whether it is new.
    pub fn grant(&mut self, rule: AccessRule) -> bool {
        let rule = Arc::new(rule);
        let is_new = self.rules.insert(rule.clone());
        if is_new {
            self.add_to_index(&rule);
        }
        is_new
    }

    /// Removes rules. Returns how many of them existed. The index is rebuilt, so that it contains no empty entries.
    pub fn revoke<'a>(&mut self, rules: impl IntoIterator<Item = &'a AccessRule>) -> usize {
        let before = self.rules.len();
        for rule in rules {
            self.rules.remove(rule);
        }
        let revoked = before - self.rules.len();
        if revoked > 0 {
            self.index = Index::default();
            self.denials = None;
            self.acls = Acls::default();
            let remaining: Vec<_> = self.rules.iter().cloned().collect();
            for rule in remaining {
                self.add_to_index(&rule);
            }
        }
        revoked
    }

    fn add_to_index(&mut self, stored: &Arc<AccessRule>) {
        match &**stored {
            AccessRule::Kafka(acl) => self.acls.insert(stored, acl),
            AccessRule::Native(rule) if rule.is_denial() => {
                let denials = self.denials.get_or_insert_default();
                if rule.principal().0 == Subject::Proven {
                    denials.anonymous.insert(stored, rule);
                }
                denials.insert(stored, rule);
            }
            AccessRule::Native(rule) => self.index.insert(stored, rule),
        }
    }
}

impl Index {
    fn insert(&mut self, stored: &Arc<AccessRule>, rule: &NativeRule) {
        if let Some((kind, user)) = rule.principal().kafka_user() {
            if rule.is_denial() {
                let names = self.names.entry(kind).or_default();
                for name in kafka_user::common_names(&user).chain([user.to_string()]) {
                    names.entry(name).or_default().insert(stored, rule);
                }
            }
            let users = self.kafka_users.entry(kind).or_default();
            users
                .entry(user.into_owned())
                .or_default()
                .insert(stored, rule);
            return;
        }
        let granted = match &rule.principal().0 {
            Subject::Anonymous => &mut self.anonymous,
            Subject::Proven => &mut self.proven,
            Subject::Kind(kind) => self.kinds.entry(*kind).or_default(),
            Subject::Scope(scope) => self.scopes.entry(scope.clone()).or_default(),
            Subject::Named(kind, name) => {
                let names = self.names.entry(*kind).or_default();
                names.entry(name.clone()).or_default()
            }
        };
        granted.insert(stored, rule);
    }

    fn about(&self, principal: &Principal) -> impl Iterator<Item = &Granted> {
        let kind = principal.kind();
        let everybody = match kind {
            PrincipalKind::Anonymous => &self.anonymous,
            _ => &self.proven,
        };
        let names = self.names.get(&kind);
        let named = names.and_then(|names| names.get(principal.name()));
        let users = self.kafka_users.get(&kind);
        let as_user = users.and_then(|users| users.get(kafka_user::of(principal)?));
        // Most principals have few scopes, and most clusters have few rules for scopes.
        let scopes = principal.scopes();
        let scoped = scopes.filter_map(|scope| self.scopes.get(scope));
        [Some(everybody), self.kinds.get(&kind), named, as_user]
            .into_iter()
            .flatten()
            .chain(scoped)
    }
}

impl Granted {
    fn insert(&mut self, stored: &Arc<AccessRule>, rule: &NativeRule) {
        let kind = rule.resource().kind();
        let rules = match rule.resource().literal() {
            Some(name) => {
                let names = self.literal.entry(kind).or_default();
                names.entry(name.to_owned()).or_default()
            }
            None => self.open.entry(kind).or_default(),
        };
        rules.push(Arc::clone(stored));
    }

    fn about(&self, resource: Resource<'_>) -> impl Iterator<Item = (&AccessRule, &NativeRule)> {
        let literal = self
            .literal
            .get(&resource.kind())
            .and_then(|names| names.get(resource.name()));
        let open = self.open.get(&resource.kind());
        let rules = [literal, open].into_iter().flatten().flatten();
        rules.filter_map(|rule| Some((&**rule, rule.native()?)))
    }
}

impl FromIterator<AccessRule> for AccessRules {
    fn from_iter<I: IntoIterator<Item = AccessRule>>(rules: I) -> Self {
        let mut granted = Self::default();
        for rule in rules {
            granted.grant(rule);
        }
        granted
    }
}

impl PartialEq for AccessRules {
    fn eq(&self, other: &Self) -> bool {
        self.rules == other.rules
    }
}

impl Eq for AccessRules {}

impl fmt::Debug for AccessRules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}
