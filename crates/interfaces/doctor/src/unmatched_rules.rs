//! Access rules that apply to nobody. Such a denial leaves open what its author believes to be closed.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_client::admin::NodeReport;
use flotilla_types::kafka_acl::{ANONYMOUS_USER, Acl, AclHost, AclResourceType, WILDCARD};
use flotilla_types::limits::PRINCIPAL_CLAIM_BYTES_MAX;
use flotilla_types::{KeyName, PrincipalKind, TopicName, kafka_user};

use crate::access_rules::{Rule, first_of};
use crate::findings::{Findings, Severity};

/// The key from the settings of the nodes, which is not listed with the others.
const BOOTSTRAP_KEY: &str = "bootstrap";

/// Who can authenticate at present. Whatever is not known counts as possible.
#[derive(Default)]
pub(crate) struct PossibleCallers<'a> {
    keys: Option<BTreeSet<&'a str>>,
    is_auth_off: bool,
    refuses_tokens: bool,
    refuses_certificates: bool,
}

/// Why a rule applies to nobody.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    DistinguishedName,
    InvalidKeyName,
    TemplateWithoutValue,
    InvalidTopicName,
    UnusableUser,
    HostName,
    AuthOff,
    MissingKey,
    MissingUser,
    NoIssuer,
    NoClientCertificates,
}

pub(crate) fn examine(findings: &mut Findings, texts: &[String], callers: &PossibleCallers<'_>) {
    let all: BTreeSet<_> = texts.iter().map(String::as_str).collect();
    let mut unmatched: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for rule in texts.iter().filter_map(|text| Rule::parse(text)) {
        let cause = match Acl::parse(rule.text) {
            Ok(acl) => callers.cause_for_acl(&acl),
            Err(_) => {
                permanent_cause(&rule, callers).or_else(|| callers.present_cause(&rule, &all))
            }
        };
        if let Some(cause) = cause {
            let rules = unmatched.entry((cause, rule.is_denial())).or_default();
            rules.push(rule);
        }
    }
    for ((cause, is_denial), rules) in &unmatched {
        let (code, effect) = if *is_denial {
            ("denial-matches-nobody", "deny")
        } else {
            ("rule-matches-nobody", "allow")
        };
        let problem = format!(
            "these rules {effect} nothing, because {}: {}",
            cause.reason(),
            first_of(rules.iter()).unwrap_or_default()
        );
        findings
            .add(cause.severity(*is_denial), code, problem)
            .remedy(cause.advice(), "flotilla acl list");
    }
    examine_subjects_without_name(findings, texts);
}

/// Administrators are compared by their name alone, so the forms that rules have for Kafka's names match nobody.
pub(crate) fn examine_administrators(findings: &mut Findings, reports: &[NodeReport]) {
    let lists = reports
        .iter()
        .filter_map(|report| report.settings.get("auth.administrators"));
    let unmatched: BTreeSet<_> = lists
        .flat_map(|list| list.split([',', '"', '[', ']', ' ']))
        .filter(|principal| is_name_of_kafka(principal))
        .collect();
    for principal in unmatched {
        let problem = format!("`{principal}` in auth.administrators matches nobody");
        findings
            .add(Severity::Warning, "administrator-matches-nobody", problem)
            .remedy(
                "write certificate:COMMON_NAME or token:CLIENT_ID, and restart the nodes",
                "flotilla server --print-config",
            );
    }
}

fn is_name_of_kafka(principal: &str) -> bool {
    match principal.split_once(':') {
        Some(("certificate" | "token", name)) => {
            name.starts_with("user=") || kafka_user::resembles_distinguished_name(name)
        }
        _ => false,
    }
}

/// A certificate authenticates with its only common name, or else with a DNS name. Its subject does not show whether it has one.
fn examine_subjects_without_name(findings: &mut Findings, texts: &[String]) {
    let lacks_name = |rule: &Rule<'_>| {
        let name = rule.principal.strip_prefix("certificate:");
        let subject =
            name.and_then(|name| kafka_user::from_rule_principal(PrincipalKind::Certificate, name));

        subject.is_some_and(|subject| {
            kafka_user::is_distinguished_name(&subject)
                && kafka_user::common_names(&subject).count() != 1
        })
    };
    let rules = texts.iter().filter_map(|text| Rule::parse(text));
    let rules: Vec<_> = rules
        .filter(|rule| !rule.is_denial() && lacks_name(rule))
        .collect();
    if let Some(listed) = first_of(rules.iter()) {
        let problem = format!(
            "these rules name a subject with no common name or with several, and such a certificate authenticates only if it \
             has a DNS name, or with auth.kafka_acls: {listed}"
        );
        findings
            .add(Severity::Note, "certificate-needs-dns-name", problem)
            .remedy(
                "if its client cannot connect, issue the certificate with a DNS name among its alternative names",
                "flotilla acl list",
            );
    }
}

/// A cause that no setting and no new key can remove.
fn permanent_cause(rule: &Rule<'_>, callers: &PossibleCallers<'_>) -> Option<Cause> {
    let (kind, name) = rule
        .principal
        .split_once(':')
        .unwrap_or((rule.principal, ""));
    let is_user = kind == "key" && callers.has_key(name);
    if !is_user && has_unusable_distinguished_name(kind, name, rule.is_denial()) {
        return Some(Cause::DistinguishedName);
    }
    if !is_user && kind == "key" && name != "*" && KeyName::parse(name).is_err() {
        return Some(Cause::InvalidKeyName);
    }
    let lacks_claims = ["key", "certificate", "anonymous"].contains(&kind);
    if (lacks_claims && rule.name.contains("{claim:"))
        || (kind == "anonymous" && rule.name.contains("{name}"))
    {
        return Some(Cause::TemplateWithoutValue);
    }
    let is_one_topic = rule.kind == "topic" && !rule.name.contains(['*', '{']);
    (is_one_topic && TopicName::parse(rule.name).is_err()).then_some(Cause::InvalidTopicName)
}

fn has_unusable_distinguished_name(kind: &str, name: &str, is_denial: bool) -> bool {
    let user = kafka_user::from_rule_principal(PrincipalKind::Certificate, name);
    match (kind, user) {
        ("certificate", Some(user)) => {
            // A denial also applies to a common name.
            let is_common_name = is_denial && !kafka_user::resembles_distinguished_name(&user);
            !is_common_name && !kafka_user::is_distinguished_name(&user)
        }
        ("key" | "certificate", _) => kafka_user::resembles_distinguished_name(name),
        _ => false,
    }
}

impl<'a> PossibleCallers<'a> {
    pub(crate) fn new(keys: Option<&'a [String]>, reports: &[NodeReport]) -> Self {
        let is_off = |key: &str| {
            let has_off = |report: &NodeReport| {
                let value = report.settings.get(key).map(String::as_str);
                matches!(value, Some("off" | "false"))
            };
            !reports.is_empty() && reports.iter().all(has_off)
        };
        Self {
            keys: keys.map(|keys| keys.iter().map(String::as_str).collect()),
            is_auth_off: is_off("auth.enabled"),
            refuses_tokens: is_off("auth.issuers"),
            refuses_certificates: is_off("tls.client_certificates")
                || is_off("tls.certificate_file"),
        }
    }

    fn present_cause(&self, rule: &Rule<'_>, all: &BTreeSet<&str>) -> Option<Cause> {
        if self.is_auth_off {
            return rule.is_denial().then_some(Cause::AuthOff);
        }
        let (kind, name) = rule.principal.split_once(':')?;
        // A denial for a whole kind is a precaution, and an ACL of Kafka has a rule for each kind that its user may have.
        if name == "*" || is_one_of_several(rule, name, all) {
            return None;
        }
        match kind {
            "key" if self.lacks_key(name) => Some(Cause::MissingKey),
            "token" | "scope" if self.refuses_tokens => Some(Cause::NoIssuer),
            "certificate" if self.refuses_certificates => Some(Cause::NoClientCertificates),
            _ => None,
        }
    }

    fn cause_for_acl(&self, acl: &Acl) -> Option<Cause> {
        let Some(user) = acl.user() else {
            return Some(Cause::UnusableUser);
        };
        if acl.host() == AclHost::Name {
            return Some(Cause::HostName);
        }
        if acl.resource_type() == AclResourceType::Topic
            && acl.is_for_one_name()
            && TopicName::parse(acl.name()).is_err()
        {
            return Some(Cause::InvalidTopicName);
        }
        if self.is_auth_off {
            return acl.is_denial().then_some(Cause::AuthOff);
        }
        if [WILDCARD, ANONYMOUS_USER].contains(&user) || self.has_key(user) {
            return None;
        }
        if user.len() > PRINCIPAL_CLAIM_BYTES_MAX {
            return Some(Cause::UnusableUser);
        }
        if kafka_user::is_distinguished_name(user) {
            return self
                .refuses_certificates
                .then_some(Cause::NoClientCertificates);
        }
        if kafka_user::resembles_distinguished_name(user) || user.contains('*') {
            return Some(Cause::UnusableUser);
        }
        (self.refuses_tokens && self.lacks_key(user)).then_some(Cause::MissingUser)
    }

    fn has_key(&self, name: &str) -> bool {
        self.keys.as_ref().is_some_and(|keys| keys.contains(name))
    }

    fn lacks_key(&self, name: &str) -> bool {
        name != BOOTSTRAP_KEY && self.keys.as_ref().is_some_and(|keys| !keys.contains(name))
    }
}

/// Whether the same rule exists for the same user of Kafka with another method of authentication.
fn is_one_of_several(rule: &Rule<'_>, name: &str, all: &BTreeSet<&str>) -> bool {
    let user = kafka_user::from_rule_principal(PrincipalKind::Token, name);
    let user = user.as_deref().unwrap_or(name);
    let rest = &rule.text[rule.principal.len()..];
    [PrincipalKind::Token, PrincipalKind::Certificate]
        .into_iter()
        .map(|kind| kafka_user::to_rule_principal(kind, user) + rest)
        .any(|sibling| sibling != rule.text && all.contains(sibling.as_str()))
}

impl Cause {
    const fn severity(self, is_denial: bool) -> Severity {
        let is_permanent = matches!(
            self,
            Self::DistinguishedName
                | Self::InvalidKeyName
                | Self::TemplateWithoutValue
                | Self::InvalidTopicName
                | Self::UnusableUser
                | Self::HostName
        );
        match (is_permanent, is_denial) {
            (true, true) => Severity::Critical,
            (true, false) | (false, true) => Severity::Warning,
            (false, false) => Severity::Note,
        }
    }

    const fn reason(self) -> &'static str {
        match self {
            Self::DistinguishedName => "no certificate matches a name in this form",
            Self::InvalidKeyName => "no key or user can have such a name",
            Self::TemplateWithoutValue => "their callers have no value for the template",
            Self::InvalidTopicName => "no topic can have such a name",
            Self::UnusableUser => "no caller can have their principal",
            Self::HostName => "their host is not an IP address",
            Self::MissingUser => "no key or user has their name, and the nodes accept no tokens",
            Self::AuthOff => "auth.enabled is off",
            Self::MissingKey => "no key or user has their name",
            Self::NoIssuer => "the nodes accept no tokens",
            Self::NoClientCertificates => "the nodes accept no client certificates",
        }
    }

    const fn advice(self) -> &'static str {
        match self {
            Self::DistinguishedName => {
                "delete each ACL with Kafka's tools and add it again, or replace its rule with one for \
                 certificate:COMMON_NAME or certificate:user=CN=NAME,O=ORGANISATION"
            }
            Self::InvalidKeyName => {
                "replace them with rules for token:CLIENT_ID, token:user=SUBJECT or certificate:COMMON_NAME, or delete each ACL \
                 with Kafka's tools and add it again"
            }
            Self::TemplateWithoutValue => {
                "replace them with rules that spell out the name: only tokens have claims, and anonymous has no name"
            }
            Self::InvalidTopicName => "revoke them, and add rules with the right name",
            Self::UnusableUser => {
                "write User:NAME, with at most 256 bytes and no wildcard; a distinguished name must follow RFC 2253, as in CN=billing,O=Shop"
            }
            Self::HostName => {
                "replace the host with its address or network: names are not resolved, as in Kafka"
            }
            Self::MissingUser => {
                "create the user with kafka-configs.sh; if a certificate is meant, name it by its whole subject"
            }
            Self::AuthOff => "set auth.enabled, as docs/security.md describes",
            Self::MissingKey => {
                "if a token or a certificate is meant, add rules for token:CLIENT_ID, token:user=SUBJECT or \
                 certificate:COMMON_NAME; otherwise create the key, or revoke them"
            }
            Self::NoIssuer => {
                "set auth.issuers, or replace them with rules for the right kind of caller"
            }
            Self::NoClientCertificates => {
                "set up TLS with tls.client_certificates, or replace them with rules for the right kind of caller"
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn severities(rules: &[&str], callers: &PossibleCallers<'_>) -> Vec<Severity> {
        let texts: Vec<_> = rules.iter().map(ToString::to_string).collect();
        let mut findings = Findings::default();
        examine(&mut findings, &texts, callers);
        let findings = findings.sorted();
        findings.iter().map(|finding| finding.severity).collect()
    }

    fn only_key_shop() -> PossibleCallers<'static> {
        PossibleCallers {
            keys: Some(BTreeSet::from(["shop"])),
            is_auth_off: false,
            refuses_tokens: true,
            refuses_certificates: true,
        }
    }

    #[test]
    fn impossible_denial_is_critical() {
        for (principal, resource) in [
            ("key:CN=billing", "topic:orders"),
            ("key:ann@shop.example", "topic:orders"),
            ("certificate:CN=billing", "topic:orders"),
            ("certificate:user=cn=billing", "topic:orders"),
            ("key:*", "topic:{claim:team}.*"),
            ("anonymous", "group:{name}"),
            ("*", "topic:.."),
        ] {
            let denial = format!("{principal} deny-consume {resource}");
            let allowance = format!("{principal} consume {resource}");
            let found = severities(&[&allowance, &denial], &PossibleCallers::default());
            assert_eq!(found, [Severity::Critical, Severity::Warning], "{denial}");
        }
    }

    #[test]
    fn denial_for_an_absent_caller_is_a_warning() {
        for principal in ["key:pay", "token:pay", "scope:pay", "certificate:pay"] {
            let denial = format!("{principal} deny-publish topic:orders");
            let allowance = format!("{principal} consume topic:orders");
            let rules = [denial.as_str(), allowance.as_str()];
            let found = severities(&rules, &only_key_shop());
            assert_eq!(found, [Severity::Warning, Severity::Note], "{principal}");
            assert_eq!(severities(&rules, &PossibleCallers::default()), []);
        }
    }

    #[test]
    fn acl_that_denies_nobody_is_reported() {
        for (acl, expected) in [
            ("User:shop deny-Read@10.0.0.0/8 Topic:a", None),
            ("User:* deny-Read Topic:a*", None),
            ("User:pay deny-Read Topic:a", Some(Severity::Warning)),
            ("Group:shop deny-Read Topic:a", Some(Severity::Critical)),
            (
                "User:CN=a,%20O=b deny-Read Topic:a",
                Some(Severity::Critical),
            ),
            (
                "User:shop deny-Read@app.example Topic:a",
                Some(Severity::Critical),
            ),
            ("User:shop deny-Read Topic:a%2A", Some(Severity::Critical)),
        ] {
            assert_eq!(
                severities(&[acl], &only_key_shop()),
                Vec::from_iter(expected),
                "{acl}"
            );
        }
    }

    #[test]
    fn only_denials_are_reported_without_authentication() {
        let callers = PossibleCallers {
            is_auth_off: true,
            ..only_key_shop()
        };
        let rules = ["* deny-all topic:a", "key:pay all topic:a"];
        assert_eq!(severities(&rules, &callers), [Severity::Warning]);
    }

    #[test]
    fn subject_without_a_single_common_name_is_a_note() {
        let found = |subject: &str| {
            let rule = format!("certificate:user={subject} consume topic:a");
            severities(&[&rule], &PossibleCallers::default())
        };
        assert_eq!(found("CN=svc,CN=Users,DC=shop"), [Severity::Note]);
        assert_eq!(found("OU=pay,O=Shop"), [Severity::Note]);
        assert_eq!(found("CN=svc,DC=shop"), []);
    }

    #[test]
    fn effective_rules_have_no_finding() {
        let rules = [
            "key:shop all topic:{name}.*",
            "key:bootstrap describe cluster",
            "token:* deny-all topic:{claim:team}",
            "key:pay deny-publish topic:orders",
            "token:user=pay deny-publish topic:orders",
            "certificate:user=pay deny-publish topic:orders",
        ];
        assert_eq!(severities(&rules, &only_key_shop()), []);
    }
}
