//! Access rules that allow less than they seem to, or less than in earlier releases.

use std::collections::BTreeMap;

use flotilla_client::internal::InternalUse;
use flotilla_types::internal_names::PREFIX;

use crate::findings::{Findings, Severity};

const RULES_MAX: usize = 5;

/// The words of a rule.
#[derive(Clone, Copy)]
pub(crate) struct Rule<'a> {
    pub(crate) text: &'a str,
    pub(crate) principal: &'a str,
    action: &'a str,
    pub(crate) kind: &'a str,
    /// Empty for `cluster` and `access`.
    pub(crate) name: &'a str,
}

pub(crate) fn examine(findings: &mut Findings, rules: &[String], has_services: bool) {
    let rules = rules.iter().filter_map(|text| Rule::parse(text));
    let rules: Vec<_> = rules.filter(|rule| !rule.is_denial()).collect();
    let refused = rules.iter().filter(|rule| rule.is_refused());
    if let Some(listed) = first_of(refused) {
        let problem = format!(
            "internal names are closed to clients, and no wildcard matches one except the audit log, so these rules do not allow what they say: {listed}"
        );
        findings.add(Severity::Warning, "rule-for-internal-name", problem).remedy(
            "grant `own service:TYPE`, or name each topic and group of a service in full, and revoke these rules",
            "flotilla acl list",
        );
    }
    let for_all = rules
        .iter()
        .filter(|rule| has_services && rule.reached_services());
    if let Some(listed) = first_of(for_all) {
        let problem = format!(
            "these rules do not include the inboxes, dead letters and groups of services: {listed}"
        );
        findings.add(Severity::Note, "wildcard-without-services", problem).remedy(
            "if their callers read, replay or redrive the messages of services, name those topics and groups in full",
            "",
        );
    }
    examine_missing_topics(findings, &rules);
}

/// Finds the callers that share a topic with other publishers, and may not delete it.
pub(crate) fn examine_publishers(findings: &mut Findings, rules: &[String]) {
    let rules = rules.iter().filter_map(|text| Rule::parse(text));
    let rules: Vec<_> = rules.filter(|rule| rule.kind == "topic").collect();
    let with = |actions: [&'static str; 2]| {
        rules
            .iter()
            .filter(move |rule| actions.contains(&rule.action))
    };
    let limited = rules.iter().filter(|rule| {
        let is_other = |other: &Rule<'_>| other.principal != rule.principal && other.covers(rule);
        let is_own = |other: &Rule<'_>| other.principal == rule.principal && other.covers(rule);
        rule.action == "publish"
            && with(["publish", "all"]).any(is_other)
            && !with(["delete", "all"]).any(is_own)
    });
    if let Some(listed) = first_of(limited) {
        let problem = format!(
            "these rules let their callers cancel, redrive and discard only their own scheduled messages: {listed}"
        );
        findings.add(Severity::Note, "publisher-without-delete", problem).remedy(
            "if one of them must cancel the messages of others, grant it `delete` for the topic",
            "",
        );
    }
}

/// Finds the rules for the cluster and for groups whose principals have no rule for any topic.
fn examine_missing_topics(findings: &mut Findings, rules: &[Rule<'_>]) {
    let mut for_topics: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for rule in rules.iter().filter(|rule| rule.kind == "topic") {
        for_topics
            .entry(rule.principal)
            .or_default()
            .push(rule.action);
    }
    let has = |rule: &Rule<'_>, actions: &[&str]| {
        let of_kind = rule
            .principal
            .split_once(':')
            .map(|(kind, _)| format!("{kind}:*"));
        let principals = [Some(rule.principal), of_kind.as_deref(), Some("*")];
        let mut granted = principals
            .into_iter()
            .flatten()
            .filter_map(|one| for_topics.get(one))
            .flatten();
        granted.any(|action| actions.is_empty() || actions.contains(action))
    };
    // A token can have further rules through its scopes, and a pattern stands for callers with rules of their own.
    let single = rules.iter().filter(|rule| rule.is_for_one_caller());
    let for_cluster = single
        .clone()
        .filter(|rule| rule.kind == "cluster" && !has(rule, &[]));
    if let Some(listed) = first_of(for_cluster) {
        let problem = format!(
            "a rule for the cluster shows and changes no topic, subscription or connector, and these callers have no rule for a topic: {listed}"
        );
        findings.add(Severity::Note, "cluster-rule-without-topics", problem).remedy(
            "if they use apply, diff, export or backup, or watch the topics, grant them rules for these things",
            "",
        );
    }
    let for_groups = single.filter(|rule| {
        let consumes =
            rule.kind == "group" && rule.action == "consume" && !rule.name.starts_with(PREFIX);
        consumes && !has(rule, &["consume", "all"])
    });
    if let Some(listed) = first_of(for_groups) {
        let problem = format!(
            "committing or resetting an offset needs `consume` for its topic, which these callers have for none: {listed}"
        );
        findings
            .add(Severity::Note, "group-rule-without-topics", problem)
            .remedy("grant them `consume` for the topics of the groups", "");
    }
}

impl<'a> Rule<'a> {
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let mut words = text.split(' ');
        let (principal, action, resource) = (words.next()?, words.next()?, words.next()?);
        let (kind, name) = resource.split_once(':').unwrap_or((resource, ""));
        Some(Self {
            text,
            principal,
            action,
            kind,
            name,
        })
    }

    pub(crate) fn is_denial(&self) -> bool {
        self.action.starts_with("deny-")
    }

    /// Whether it is meant for internal names, and has no effect on some of them.
    fn is_refused(&self) -> bool {
        if !["topic", "group", "job"].contains(&self.kind) {
            return false;
        }
        if self.name.contains('*') {
            return self.name.starts_with(PREFIX.trim_end_matches('.'));
        }
        match InternalUse::of(self.name) {
            None | Some(InternalUse::Service(_)) => false,
            Some(InternalUse::AuditLog) => self.action == "publish",
            Some(_) => self.action != "describe",
        }
    }

    /// Whether it allowed more than a description of the topics and groups of services in earlier releases.
    fn reached_services(&self) -> bool {
        ["topic", "group"].contains(&self.kind) && self.name == "*" && self.action != "describe"
    }

    /// Whether it applies to the names of the other rule, as far as the texts show that.
    fn covers(&self, other: &Rule<'_>) -> bool {
        match self.name.strip_suffix('*') {
            Some(prefix) => other.name.starts_with(prefix),
            None => self.name == other.name,
        }
    }

    fn is_for_one_caller(&self) -> bool {
        let named = self.principal.split_once(':');
        named.is_some_and(|(kind, name)| ["key", "certificate"].contains(&kind) && name != "*")
    }
}

/// The first of the rules. `None` if there are none.
pub(crate) fn first_of<'a>(rules: impl Iterator<Item = &'a Rule<'a>>) -> Option<String> {
    let mut texts: Vec<_> = rules.map(|rule| format!("`{}`", rule.text)).collect();
    if texts.len() > RULES_MAX {
        let more = texts.split_off(RULES_MAX).len();
        texts.push(format!("and {more} more"));
    }
    (!texts.is_empty()).then(|| texts.join(", "))
}
