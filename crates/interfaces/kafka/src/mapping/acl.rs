//! ACLs and filters in Kafka's requests, and their translation to access rules. An ACL that rules cannot express is refused, unless
//! it is stored as it was written.

use std::collections::HashSet;

use flotilla_client::internal::group_names::{escape, stored_id, unescape};
use flotilla_types::kafka_acl::{self, AclFields, CLUSTER_NAME};

use super::acl_user::{UserError, has_rule_principal, listed_user, principal_of, rule_principals};

/// In a filter: any value.
const ANY: i8 = 1;
/// Resource types.
const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const CLUSTER: i8 = 4;
const TRANSACTIONAL_ID: i8 = 5;

/// Pattern types. A filter with `MATCH` finds all ACLs that apply to a name.
const MATCH: i8 = 2;
pub(crate) const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
/// Permissions.
const DENY: i8 = 2;
const ALLOW: i8 = 3;
/// Begins the action of a rule that denies.
const DENIAL_PREFIX: &str = "deny-";
const ACTIONS: [(i8, &str); 7] = [
    (2, "all"),
    (3, "consume"),
    (4, "publish"),
    (5, "create"),
    (6, "delete"),
    (7, "alter"),
    (8, "describe"),
];

/// An ACL, or a filter for ACLs. Only a filter has `None`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Acl {
    pub(crate) resource_type: i8,
    pub(crate) name: Option<String>,
    pub(crate) pattern_type: i8,
    pub(crate) principal: Option<String>,
    pub(crate) host: Option<String>,
    pub(crate) operation: i8,
    pub(crate) permission: i8,
}

/// Why an ACL is refused. The message says what to change.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AclError {
    #[error(transparent)]
    Invalid(#[from] kafka_acl::AclError),
    #[error(transparent)]
    User(#[from] UserError),
    #[error("{0}. With auth.kafka_acls=on, the nodes accept all of Kafka's ACLs")]
    Unsupported(&'static str),
}

impl Acl {
    /// `None` for rules about resources that Kafka does not have. Other patterns than prefixes are shown as they are written.
    pub(crate) fn from_rule(rule: &str, all_rules: &HashSet<&str>) -> Option<Self> {
        let mut words = rule.split(' ');
        let (principal, action, resource) = (words.next()?, words.next()?, words.next()?);
        let has_sibling =
            |other: &str| all_rules.contains(format!("{other} {action} {resource}").as_str());
        let (permission, action) = match action.strip_prefix(DENIAL_PREFIX) {
            Some(denied) => (DENY, denied),
            None => (ALLOW, action),
        };
        let (resource_type, name) = match resource.split_once(':') {
            Some(("topic", name)) => (TOPIC, name.to_owned()),
            Some(("group", name)) => (GROUP, unescape(name)),
            Some(("transaction", name)) => (TRANSACTIONAL_ID, unescape(name)),
            None if resource == "cluster" => (CLUSTER, CLUSTER_NAME.to_owned()),
            _ => return None,
        };
        // An escaped `*` is part of a literal name.
        let is_prefix = resource.ends_with('*') && name != "*";
        let prefix = if is_prefix {
            name.strip_suffix('*')
        } else {
            None
        };
        Some(Self {
            resource_type,
            name: Some(prefix.unwrap_or(&name).to_owned()),
            pattern_type: if prefix.is_some() { PREFIXED } else { LITERAL },
            principal: Some(listed_user(principal, permission == DENY, has_sibling)),
            host: Some("*".to_owned()),
            operation: ACTIONS.iter().find(|(_, ours)| *ours == action)?.0,
            permission,
        })
    }

    pub(crate) fn from_stored(acl: &kafka_acl::Acl) -> Self {
        let fields = acl.fields();
        Self {
            resource_type: fields.resource_type,
            name: Some(fields.name.to_owned()),
            pattern_type: fields.pattern_type,
            principal: Some(fields.principal.to_owned()),
            host: Some(fields.host.to_owned()),
            operation: fields.operation,
            permission: fields.permission,
        }
    }

    pub(crate) const fn is_denial(&self) -> bool {
        self.permission == DENY
    }

    /// The ACL as it was written. One for `User:token:shop` and the like is still translated, because it would apply to nobody.
    pub(crate) fn to_stored(&self) -> Result<Vec<String>, AclError> {
        let principal = self.principal.as_deref().unwrap_or_default();
        if has_rule_principal(principal) {
            return self.to_rules();
        }
        let acl = kafka_acl::Acl::new(AclFields {
            resource_type: self.resource_type,
            name: self.name.as_deref().unwrap_or_default(),
            pattern_type: self.pattern_type,
            principal,
            host: self.host.as_deref().unwrap_or_default(),
            operation: self.operation,
            permission: self.permission,
        })?;
        Ok(vec![acl.to_string()])
    }

    /// The rules that together express this ACL.
    pub(crate) fn to_rules(&self) -> Result<Vec<String>, AclError> {
        let rest = self.action_and_resource().map_err(AclError::Unsupported)?;
        let user = self.principal.as_deref().unwrap_or_default();
        let principals = rule_principals(user, self.permission == DENY)?;
        let rules = principals
            .iter()
            .map(|principal| format!("{principal} {rest}"));
        Ok(rules.collect())
    }

    /// The last two words of its rules.
    fn action_and_resource(&self) -> Result<String, &'static str> {
        let effect = match self.permission {
            ALLOW => "",
            DENY => DENIAL_PREFIX,
            _ => return Err("the permission must be Allow or Deny"),
        };
        if self.host.as_deref() != Some("*") {
            return Err("access rules apply to all hosts: leave out the host");
        }
        let action = ACTIONS.iter().find(|(theirs, _)| *theirs == self.operation);
        let (_, action) = action.ok_or("the operation must be All, Read, Write, Create, Delete, Alter or Describe; the last two include the settings")?;
        let action = format!("{effect}{action}");
        let name = self.name.as_deref().unwrap_or_default();
        let is_plain = !name.is_empty() && escape(name) == name;
        let pattern = match self.pattern_type {
            LITERAL if is_plain || name == "*" => name.to_owned(),
            LITERAL
                if matches!(self.resource_type, GROUP | TRANSACTIONAL_ID) && !name.is_empty() =>
            {
                stored_id(name)
            }
            PREFIXED if is_plain => format!("{name}*"),
            PREFIXED => {
                return Err(
                    "a prefix must consist of A-Z a-z 0-9 . _ -: for all resources, use the literal name *",
                );
            }
            _ => return Err("the resource must be *, or a name or prefix of A-Z a-z 0-9 . _ -"),
        };
        match self.resource_type {
            TOPIC => Ok(format!("{action} topic:{pattern}")),
            GROUP => Ok(format!("{action} group:{pattern}")),
            TRANSACTIONAL_ID => Ok(format!("{action} transaction:{pattern}")),
            CLUSTER => Ok(format!("{action} cluster")),
            _ => Err("the resource must be a topic, a group, a transactional id or the cluster"),
        }
    }

    /// Whether this filter finds an ACL that was translated. It must be found as it was written, although the rules do not keep the
    /// name of the cluster or the notation of the user.
    pub(crate) fn finds_translated(&self, acl: &Self) -> bool {
        let principal = |acl: &Self| acl.principal.as_deref().and_then(principal_of);
        let mut filter = self.clone();
        if self.resource_type == CLUSTER {
            filter.name = None;
        }
        if principal(self) == principal(acl) {
            filter.principal = None;
        }
        filter.finds(acl)
    }

    /// Whether this filter finds an ACL.
    pub(crate) fn finds(&self, acl: &Self) -> bool {
        let is_code = |wanted: i8, code: i8| wanted == ANY || wanted == code;
        let is_text =
            |wanted: &Option<String>, text: &Option<String>| wanted.is_none() || wanted == text;
        let pattern = acl.name.as_deref().unwrap_or_default();
        let is_resource = match (self.pattern_type, &self.name) {
            (MATCH, None) => true,
            (MATCH, Some(name)) if acl.pattern_type == PREFIXED => name.starts_with(pattern),
            (MATCH, Some(name)) => pattern == name || pattern == "*",
            (wanted, name) => is_code(wanted, acl.pattern_type) && is_text(name, &acl.name),
        };
        is_resource
            && is_code(self.resource_type, acl.resource_type)
            && is_text(&self.principal, &acl.principal)
            && is_text(&self.host, &acl.host)
            && is_code(self.operation, acl.operation)
            && is_code(self.permission, acl.permission)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acl_of(rule: &str) -> Acl {
        Acl::from_rule(rule, &HashSet::from([rule])).unwrap()
    }

    #[test]
    fn rules_round_trip() {
        for rule in [
            "key:billing consume topic:orders",
            "key:* publish topic:orders.*",
            "token:shop all group:shop_3Abilling.escaped",
            "key:billing publish transaction:billing-*",
            "* describe topic:*",
            "* deny-publish topic:orders",
            "anonymous describe cluster",
            "certificate:user=CN=billing,O=A%20B publish topic:orders",
        ] {
            assert_eq!(acl_of(rule).to_rules().unwrap(), [rule]);
        }
    }

    #[test]
    fn acl_is_found_by_its_own_filter() {
        for (resource_type, name) in [(GROUP, "ksql_*"), (CLUSTER, "cluster")] {
            let mut written = acl_of("key:billing describe topic:orders");
            written.resource_type = resource_type;
            written.name = Some(name.to_owned());
            let listed = acl_of(&written.to_rules().unwrap()[0]);
            assert_eq!(listed.pattern_type, LITERAL);
            assert!(written.finds_translated(&listed), "{listed:?}");
        }
    }

    #[test]
    fn no_rule_allows_more_than_its_acl() {
        let changes: [fn(&mut Acl); 5] = [
            |acl| acl.permission = ANY,
            |acl| acl.host = Some("192.0.2.1".to_owned()),
            |acl| acl.name = Some("ord*".to_owned()),
            |acl| (acl.name, acl.pattern_type) = (None, PREFIXED),
            |acl| acl.operation = 11,
        ];
        for change in changes {
            let mut acl = acl_of("key:billing consume topic:orders");
            change(&mut acl);
            assert!(acl.to_rules().is_err(), "{acl:?}");
        }
        let mut acl = acl_of("key:billing consume topic:*");
        acl.pattern_type = PREFIXED;
        let refusal = acl.to_rules().unwrap_err();
        assert!(refusal.to_string().contains("the literal name *"));
    }

    #[test]
    fn only_a_matching_filter_finds_prefixes_of_its_name() {
        let prefix = acl_of("key:billing consume topic:ord*");
        let mut filter = acl_of("key:billing consume topic:orders");
        assert!(!filter.finds_translated(&prefix));
        filter.pattern_type = MATCH;
        assert!(filter.finds_translated(&prefix));
        filter.principal = Some("billing".to_owned());
        assert!(!filter.finds_translated(&prefix));
    }
}
