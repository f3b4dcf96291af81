//! Selects the ACLs of an import. They are stored as they were written.
//!
//! If a denial cannot have its effect here, the allowances that it may restrict are left out with it.

use std::collections::BTreeSet;
use std::fmt;

use flotilla_types::kafka_acl::{ANONYMOUS_USER, Acl, AclFields, AclResourceType, WILDCARD};
use flotilla_types::limits::PRINCIPAL_CLAIM_BYTES_MAX;
use flotilla_types::{Principal, kafka_user};

use crate::finding::{Finding, Level};
use crate::source;

/// A certificate without another name is named after its subject. This leaves room for a prefix in the name of its principal.
const SUBJECT_AS_NAME_BYTES_MAX: usize = 240;

#[derive(Debug, Default)]
pub(crate) struct AclPlan {
    /// The denials come first, so that no allowance is ever without them.
    pub(crate) acls: Vec<Acl>,
    pub(crate) findings: Vec<Finding>,
}

/// `other_topics` are the topics of the source that this import leaves there.
pub(crate) fn plan(listed: &[source::Acl], other_topics: &BTreeSet<String>) -> AclPlan {
    let mut plan = AclPlan::default();
    let mut valid = BTreeSet::new();
    for acl in listed {
        match Acl::new(fields_of(acl)) {
            Ok(acl) => drop(valid.insert(acl)),
            Err(error) => plan.findings.push(Level::Unsupported.finding(format!(
                "no ACL is copied, because that of {} for {} cannot be stored: {error}",
                acl.principal, acl.name
            ))),
        }
    }
    if !plan.findings.is_empty() {
        return plan;
    }
    let (of_users, foreign): (Vec<_>, Vec<_>) =
        valid.into_iter().partition(|acl| acl.user().is_some());
    for acl in &foreign {
        plan.leave_out(acl, "only principals of the type User exist here");
    }
    let (denials, allowances): (Vec<_>, Vec<_>) = of_users.into_iter().partition(Acl::is_denial);
    plan.acls = denials;
    for acl in allowances {
        let is_for_later = acl.resource_type() == AclResourceType::Topic
            && acl.is_for_one_name()
            && other_topics.contains(acl.name());
        if is_for_later {
            continue;
        }
        // Any user can be a member of a group that another authorizer knows.
        match foreign
            .iter()
            .find(|other| other.is_denial() && overlap(other, &acl))
        {
            Some(denial) => {
                plan.leave_out(&acl, format_args!("it could allow more without `{denial}`"))
            }
            None => plan.acls.push(acl),
        }
    }
    plan.check_subjects();
    plan
}

impl AclPlan {
    /// The users that need a password or a token here.
    pub(crate) fn users_without_certificate(&self) -> BTreeSet<String> {
        let users = self.acls.iter().filter_map(Acl::user);
        let is_named = |user: &&str| {
            ![WILDCARD, ANONYMOUS_USER].contains(user) && !kafka_user::is_distinguished_name(user)
        };
        users.filter(is_named).map(str::to_owned).collect()
    }

    /// The principals that the users of denials can have here.
    pub(crate) fn denied_principals(&self) -> BTreeSet<String> {
        let mut principals = BTreeSet::new();
        for user in self
            .acls
            .iter()
            .filter(|acl| acl.is_denial())
            .filter_map(Acl::user)
        {
            principals.extend([format!("key:{user}"), format!("token:{user}")]);
            let names = kafka_user::common_names(user);
            principals.extend(
                names.map(|name| format!("certificate:{}", kafka_user::percent_encode(&name))),
            );
        }
        principals.retain(|principal| Principal::parse(principal).is_ok());
        principals
    }

    fn check_subjects(&mut self) {
        let users: BTreeSet<_> = self.acls.iter().filter_map(Acl::user).collect();
        for user in users {
            let problem = if user.len() > PRINCIPAL_CLAIM_BYTES_MAX {
                format!(
                    "its name has more than {PRINCIPAL_CLAIM_BYTES_MAX} bytes, so its ACLs do not apply here"
                )
            } else if kafka_user::is_distinguished_name(user)
                && kafka_user::common_names(user).count() != 1
                && kafka_user::percent_encode(user).len() > SUBJECT_AS_NAME_BYTES_MAX
            {
                "its subject is too long to serve as a name, so its certificate needs a DNS name or exactly one common name".to_owned()
            } else {
                continue;
            };
            self.findings
                .push(Level::Unsupported.finding(format!("user {user}: {problem}")));
        }
    }

    fn leave_out(&mut self, acl: &Acl, reason: impl fmt::Display) {
        self.findings
            .push(Level::Unsupported.finding(format!("ACL `{acl}`: {reason}")));
    }
}

fn overlap(one: &Acl, other: &Acl) -> bool {
    one.resource_type() == other.resource_type()
        && (one.includes_names_of(other) || other.includes_names_of(one))
}

fn fields_of(acl: &source::Acl) -> AclFields<'_> {
    AclFields {
        resource_type: acl.resource_type,
        name: &acl.name,
        pattern_type: acl.pattern_type,
        principal: &acl.principal,
        host: &acl.host,
        operation: acl.operation,
        permission: acl.permission,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(text: &str) -> source::Acl {
        let acl = Acl::parse(text).unwrap();
        let fields = acl.fields();
        source::Acl {
            resource_type: fields.resource_type,
            name: fields.name.to_owned(),
            pattern_type: fields.pattern_type,
            principal: fields.principal.to_owned(),
            host: fields.host.to_owned(),
            operation: fields.operation,
            permission: fields.permission,
        }
    }

    fn texts(plan: &AclPlan) -> Vec<String> {
        plan.acls.iter().map(Acl::to_string).collect()
    }

    #[test]
    fn denials_come_first_and_include_topics_of_later_rounds() {
        let acls = [
            "User:a Alter@10.0.0.1 Cluster:kafka-cluster",
            "User:a Read Topic:later",
            "User:b deny-Read Topic:later",
        ];
        let plan = plan(&acls.map(listed), &BTreeSet::from(["later".to_owned()]));
        assert_eq!(texts(&plan), [acls[2], acls[0]]);
        assert!(plan.findings.is_empty());
    }

    #[test]
    fn lost_denial_takes_the_allowances_for_its_names_with_it() {
        let acls = [
            "Group:guests deny-Read Topic:shop.ledger",
            "User:a Read Topic:shop.*",
            "User:a Read Topic:news",
        ];
        let plan = plan(&acls.map(listed), &BTreeSet::new());
        assert_eq!(texts(&plan), [acls[2]]);
        assert_eq!(plan.findings.len(), 2);
    }

    #[test]
    fn certificate_that_may_be_locked_out_is_reported() {
        let long = format!(
            "User:OU={} Read Topic:a",
            "a".repeat(SUBJECT_AS_NAME_BYTES_MAX)
        );
        let acls = ["User:CN=svc,CN=Users,DC=shop Read Topic:a", long.as_str()];
        let plan = plan(&acls.map(listed), &BTreeSet::new());
        assert_eq!(plan.acls.len(), 2);
        assert_eq!(plan.findings.len(), 1);
    }

    #[test]
    fn acl_that_cannot_be_stored_opens_nothing() {
        let mut acls = ["User:a deny-Read Group:a", "User:a Read Group:*"].map(listed);
        acls[0].name = "a".repeat(flotilla_types::limits::ACCESS_RULE_BYTES_MAX);
        let plan = plan(&acls, &BTreeSet::new());
        assert!(plan.acls.is_empty());
        assert_eq!(plan.findings.len(), 1);
    }
}
