//! Access rules from Kafka's ACLs.
//!
//! An ACL becomes the rules that Kafka's port makes of it, so Kafka's tools list it as before. This is stricter than that port: an
//! ACL whose rules would allow or deny something else is left out. If that ACL is a denial, so are the allowances that it restricts.

use std::collections::BTreeSet;
use std::fmt;

use flotilla_client::internal::group_names::{escape, stored_id};
use flotilla_types::{KeyName, Principal, PrincipalKind, kafka_user};

use crate::finding::{Finding, Level};
use crate::source::Acl;

const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const CLUSTER: i8 = 4;
const TRANSACTIONAL_ID: i8 = 5;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const DENY: i8 = 2;
const ALLOW: i8 = 3;
const ALL: i8 = 2;
const READ: i8 = 3;
const WRITE: i8 = 4;
const CREATE: i8 = 5;
const DELETE: i8 = 6;
const ALTER: i8 = 7;
const DESCRIBE: i8 = 8;
const DESCRIBE_CONFIGS: i8 = 10;
const ALTER_CONFIGS: i8 = 11;
const IDEMPOTENT_WRITE: i8 = 12;
/// From [`ALL`] on.
const OPERATIONS: [&str; 11] = [
    "All",
    "Read",
    "Write",
    "Create",
    "Delete",
    "Alter",
    "Describe",
    "ClusterAction",
    "DescribeConfigs",
    "AlterConfigs",
    "IdempotentWrite",
];
const EVERYONE: &str = "User:*";

#[derive(Debug, Default)]
pub(crate) struct AclPlan {
    /// The denials come first, so that no allowance is ever without them.
    pub(crate) rules: Vec<String>,
    pub(crate) findings: Vec<Finding>,
}

/// What the translation depends on.
#[derive(Debug, Default)]
pub(crate) struct Circumstances {
    /// The topics of the source that this import leaves there.
    pub(crate) other_topics: BTreeSet<String>,
    /// The principals here to which no denial applies.
    pub(crate) administrators: BTreeSet<String>,
}

pub(crate) fn plan(acls: &[Acl], circumstances: &Circumstances) -> AclPlan {
    let all = BTreeSet::from_iter(acls);
    let mut plan = AclPlan::default();
    let mut lost_denials = Vec::new();
    let mut denials = BTreeSet::new();
    for acl in all.iter().filter(|acl| acl.permission != ALLOW) {
        let is_administrator =
            key_of(acl).is_some_and(|key| circumstances.administrators.contains(&key));
        match rules(acl, &all) {
            Ok(_) if is_administrator => plan.leave_out(
                acl,
                "its user is an administrator here, to whom no denial applies",
            ),
            Ok(rules) => denials.extend(rules),
            Err(reason) => {
                plan.leave_out(acl, reason);
                lost_denials.push(*acl);
            }
        }
    }
    let mut allowances = BTreeSet::new();
    for acl in all.iter().filter(|acl| acl.permission == ALLOW) {
        let is_for_later = (acl.resource_type, acl.pattern_type) == (TOPIC, LITERAL)
            && circumstances.other_topics.contains(&acl.name);
        // Since Kafka 2.8, and here, the right to write includes it.
        if is_for_later || acl.operation == IDEMPOTENT_WRITE {
            continue;
        }
        match (
            rules(acl, &all),
            lost_denials.iter().find(|denial| restricts(denial, acl)),
        ) {
            (Err(reason), _) => plan.leave_out(acl, reason),
            (Ok(_), Some(denial)) => {
                plan.leave_out(acl, format_args!("it would allow more without `{denial}`"))
            }
            (Ok(rules), None) => allowances.extend(rules),
        }
    }
    plan.rules = denials.into_iter().chain(allowances).collect();
    plan
}

/// The keys that denials name.
pub(crate) fn denied_keys(acls: &[Acl]) -> BTreeSet<String> {
    acls.iter()
        .filter(|acl| acl.permission != ALLOW)
        .filter_map(key_of)
        .collect()
}

impl AclPlan {
    fn leave_out(&mut self, acl: &Acl, reason: impl fmt::Display) {
        self.findings
            .push(Level::Unsupported.finding(format!("ACL `{acl}`: {reason}")));
    }
}

fn key_of(acl: &Acl) -> Option<String> {
    let name = acl.principal.strip_prefix("User:")?;
    (KeyName::parse(name).is_ok() && name != "ANONYMOUS").then(|| format!("key:{name}"))
}

fn rules(acl: &Acl, all: &BTreeSet<&Acl>) -> Result<Vec<String>, &'static str> {
    let effect = match acl.permission {
        ALLOW => "",
        DENY => "deny-",
        _ => return Err("its permission is unknown"),
    };
    if acl.host != "*" {
        return Err("access rules apply to all hosts");
    }
    let resource = resource(acl)?;
    let action = action(acl, all)?;
    let principals = principals(acl)?.into_iter();
    Ok(principals
        .map(|principal| format!("{principal} {effect}{action} {resource}"))
        .collect())
}

fn resource(acl: &Acl) -> Result<String, &'static str> {
    let kind = match acl.resource_type {
        TOPIC => "topic",
        GROUP => "group",
        TRANSACTIONAL_ID => "transaction",
        CLUSTER => {
            return Err(
                "rights on the cluster mean something else here: grant them with `flotilla acl grant`",
            );
        }
        _ => return Err("there is no such resource here"),
    };
    let name = &acl.name;
    let is_plain = !name.is_empty() && escape(name) == *name;
    match acl.pattern_type {
        LITERAL if is_plain || name == "*" => Ok(format!("{kind}:{name}")),
        LITERAL if acl.resource_type != TOPIC => Ok(format!("{kind}:{}", stored_id(name))),
        PREFIXED if is_plain => Ok(format!("{kind}:{name}*")),
        _ => Err("a prefix, and the name of a topic, must consist of A-Z a-z 0-9 . _ -"),
    }
}

fn action(acl: &Acl, all: &BTreeSet<&Acl>) -> Result<&'static str, &'static str> {
    let has = |operation| {
        all.contains(&Acl {
            operation,
            ..acl.clone()
        })
    };
    match (acl.resource_type, acl.operation) {
        (_, ALL) => Ok("all"),
        (_, DESCRIBE) => Ok("describe"),
        (TOPIC | GROUP, READ) => Ok("consume"),
        (TOPIC | TRANSACTIONAL_ID, WRITE) => Ok("publish"),
        (TOPIC, CREATE) => Ok("create"),
        (TOPIC | GROUP, DELETE) => Ok("delete"),
        (TOPIC | GROUP, DESCRIBE_CONFIGS) if acl.permission == ALLOW || has(DESCRIBE) => {
            Ok("describe")
        }
        (TOPIC, ALTER | ALTER_CONFIGS) if has(ALL) || (has(ALTER) && has(ALTER_CONFIGS)) => {
            Ok("alter")
        }
        (TOPIC, ALTER | ALTER_CONFIGS) => {
            Err("Alter and AlterConfigs are one action here: add the other one in Kafka")
        }
        _ => Err("no action here has the meaning of this operation"),
    }
}

/// A denial covers every method of authentication. An allowance covers the one that the form of the name suggests.
fn principals(acl: &Acl) -> Result<Vec<String>, &'static str> {
    let name = acl
        .principal
        .strip_prefix("User:")
        .ok_or("only principals of the type User exist here")?;
    let is_certificate = kafka_user::resembles_distinguished_name(name);
    if is_certificate && !kafka_user::is_distinguished_name(name) {
        return Err("no certificate has a name in this notation");
    }
    let by_user = |kind| kafka_user::to_rule_principal(kind, name);
    let key = key_of(acl);
    let principals = match name {
        "" => return Err("its user has no name"),
        "*" => return Ok(vec!["*".to_owned()]),
        "ANONYMOUS" => return Ok(vec!["anonymous".to_owned()]),
        _ if acl.permission != ALLOW => {
            let others = [PrincipalKind::Certificate, PrincipalKind::Token].map(by_user);
            key.into_iter().chain(others).collect()
        }
        _ if is_certificate
            && kafka_user::common_names(name).any(|name| name.contains(char::is_whitespace)) =>
        {
            return Err("a certificate with a space in its common name cannot authenticate here");
        }
        _ if is_certificate => vec![by_user(PrincipalKind::Certificate)],
        _ => vec![key.unwrap_or_else(|| by_user(PrincipalKind::Token))],
    };
    if principals
        .iter()
        .any(|principal| Principal::parse(principal).is_err())
    {
        return Err("the name of its user is too long");
    }
    Ok(principals)
}

/// Whether a request can exist that the allowance allows here, and the denial denies in Kafka.
fn restricts(denial: &Acl, allowance: &Acl) -> bool {
    let is_same_caller = denial.principal == allowance.principal
        || denial.principal == EVERYONE
        || allowance.principal == EVERYONE
        // Any user can be a member of a group that an authorizer knows.
        || !denial.principal.starts_with("User:");
    // Here, each action includes `describe`.
    let is_same_operation = denial.operation == allowance.operation
        || allowance.operation == ALL
        || matches!(denial.operation, ALL | DESCRIBE | DESCRIBE_CONFIGS)
        || matches!(
            (denial.operation, allowance.operation),
            (ALTER, ALTER_CONFIGS) | (ALTER_CONFIGS, ALTER)
        );
    let covers = |pattern: &Acl, other: &Acl| match pattern.pattern_type {
        PREFIXED => other.name.starts_with(&pattern.name),
        _ => pattern.name == "*" || pattern.name == other.name,
    };
    let is_same_resource = denial.resource_type == allowance.resource_type
        && (covers(denial, allowance) || covers(allowance, denial));
    is_same_caller && is_same_operation && is_same_resource
}

impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let permission = if self.permission == ALLOW {
            "Allow"
        } else {
            "Deny"
        };
        write!(f, "{permission} {} ", self.principal)?;
        let position = usize::try_from(i16::from(self.operation) - i16::from(ALL));
        match position.ok().and_then(|position| OPERATIONS.get(position)) {
            Some(operation) => f.write_str(operation)?,
            None => write!(f, "operation {}", self.operation)?,
        }
        let kind = match self.resource_type {
            TOPIC => "topic",
            GROUP => "group",
            CLUSTER => "cluster",
            TRANSACTIONAL_ID => "transactional id",
            _ => "resource",
        };
        let prefix = if self.pattern_type == PREFIXED {
            " prefix"
        } else {
            ""
        };
        write!(f, " on {kind}{prefix} {}", self.name)?;
        if self.host != "*" {
            write!(f, " from {}", self.host)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A name that ends with a dot is a prefix.
    fn acl(permission: i8, user: &str, operation: i8, topic: &str) -> Acl {
        Acl {
            resource_type: TOPIC,
            name: topic.to_owned(),
            pattern_type: if topic.ends_with('.') {
                PREFIXED
            } else {
                LITERAL
            },
            principal: format!("User:{user}"),
            host: "*".to_owned(),
            operation,
            permission,
        }
    }

    fn outcome(acls: &[Acl]) -> (Vec<String>, usize) {
        let circumstances = Circumstances {
            other_topics: BTreeSet::from(["later".to_owned()]),
            administrators: BTreeSet::from(["key:root".to_owned()]),
        };
        let plan = plan(acls, &circumstances);
        (plan.rules, plan.findings.len())
    }

    #[test]
    fn denials_cover_every_method_and_come_first() {
        let (rules, left_out) = outcome(&[
            acl(ALLOW, "CN=pay,O=A B", READ, "shop."),
            acl(ALLOW, "ann", READ, "later"),
            acl(DENY, "shop", WRITE, "later"),
        ]);
        let expected = [
            "certificate:user=shop deny-publish topic:later",
            "key:shop deny-publish topic:later",
            "token:user=shop deny-publish topic:later",
            "certificate:user=CN=pay,O=A%20B consume topic:shop.*",
        ];
        assert_eq!((rules, left_out), (expected.map(str::to_owned).to_vec(), 0));
    }

    #[test]
    fn lost_denial_takes_the_allowances_that_it_restricts_with_it() {
        let mut by_host = acl(DENY, "shop", WRITE, "shop.ledger");
        by_host.host = "192.0.2.1".to_owned();
        let (rules, left_out) = outcome(&[
            by_host,
            acl(ALLOW, "shop", ALL, "shop."),
            acl(ALLOW, "*", WRITE, "*"),
            acl(ALLOW, "shop", READ, "shop.ledger"),
            acl(ALLOW, "shop", WRITE, "shop.orders"),
            acl(ALLOW, "pay", WRITE, "shop.ledger"),
        ]);
        let expected = [
            "key:pay publish topic:shop.ledger",
            "key:shop consume topic:shop.ledger",
            "key:shop publish topic:shop.orders",
        ];
        assert_eq!((rules, left_out), (expected.map(str::to_owned).to_vec(), 3));
    }

    #[test]
    fn acl_with_another_meaning_is_left_out() {
        let mut on_cluster = acl(ALLOW, "shop", CREATE, "kafka-cluster");
        on_cluster.resource_type = CLUSTER;
        for acl in [
            on_cluster,
            acl(ALLOW, "shop", ALTER, "orders"),
            acl(DENY, "shop", DESCRIBE_CONFIGS, "orders"),
            acl(DENY, "root", WRITE, "orders"),
            acl(DENY, "CN=pay, O=Shop", WRITE, "orders"),
            acl(ALLOW, "shop", READ, "a*."),
        ] {
            assert_eq!(
                outcome(std::slice::from_ref(&acl)),
                (Vec::new(), 1),
                "{acl}"
            );
        }
        let both = [ALTER, ALTER_CONFIGS].map(|operation| acl(ALLOW, "shop", operation, "orders"));
        assert_eq!(
            outcome(&both),
            (vec!["key:shop alter topic:orders".to_owned()], 0)
        );
    }
}
