//! Compares the nodes of a standby with its primary. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_archive::{Point, Protection};
use flotilla_protocol::internal::v1::ProbeArchiveResponse;
use flotilla_state::metadata::MetadataState;
use flotilla_types::NodeId;

use crate::core::takeover::{CANNOT_TAKE_OVER, WORK_OF_PRIMARY};

/// A list names this many topics or subscriptions.
const NAMED_MAX: usize = 5;

/// What the standby knows of the metadata of its primary.
#[derive(Clone, Debug, Default)]
pub(super) struct Primary {
    has_keys_or_rules: bool,
    /// By topic.
    factors: Vec<(String, u32)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Differences {
    /// A promotion would give records to callers that the primary refuses, so it needs the consent of an operator.
    pub(super) exposures: Vec<String>,
    /// Something would stop working.
    pub(super) problems: Vec<String>,
    pub(super) warnings: Vec<String>,
}

/// The settings of the standby.
pub(super) struct Standby<'a> {
    /// The responses of the nodes that run.
    pub(super) nodes: &'a BTreeMap<NodeId, ProbeArchiveResponse>,
    pub(super) active_nodes: &'a [NodeId],
    pub(super) retention: Duration,
}

impl Primary {
    pub(super) fn of(saved: &MetadataState) -> Self {
        let topics = saved.topics().filter(|topic| !topic.is_internal);
        let factors = topics.map(|topic| {
            (
                topic.name.to_string(),
                saved.archive_info().wanted_factor(topic),
            )
        });
        Self {
            has_keys_or_rules: saved.access_keys().iter().next().is_some()
                || saved.access_rules().iter().next().is_some(),
            factors: factors.collect(),
        }
    }
}

impl<'a> Standby<'a> {
    /// The text and the nodes that differ, if there are any.
    fn on_nodes(&self, differs: impl Fn(&'a Protection) -> bool, text: &str) -> Option<String> {
        let nodes = self.nodes.iter();
        let nodes =
            nodes.filter(|(_, response)| response.protection.as_ref().is_some_and(&differs));
        let ids: Vec<_> = nodes.map(|(id, _)| *id).collect();
        (!ids.is_empty()).then(|| format!("{text} {}", nodes_named(&ids)))
    }

    /// The same among the nodes that authenticate their callers.
    fn on_guarded_nodes(
        &self,
        differs: impl Fn(&'a Protection) -> bool,
        text: &str,
    ) -> Option<String> {
        self.on_nodes(|own| own.authenticates && differs(own), text)
    }
}

impl Differences {
    pub(super) fn between(point: &Point, primary: &Primary, standby: &Standby<'_>) -> Self {
        let mut differences = Self::default();
        match &point.protection {
            Some(wanted) => {
                differences.compare_authentication(wanted, standby);
                differences.compare_tls(wanted, standby);
            }
            None => differences.guess_protection(primary, standby),
        }
        differences.add_work(standby);
        differences.compare_retention(point, standby.retention);
        differences.compare_nodes(primary, standby);
        differences
    }

    /// A primary below format level 4 does not describe itself.
    fn guess_protection(&mut self, primary: &Primary, standby: &Standby<'_>) {
        self.exposures.extend(standby.on_nodes(
            |own| primary.has_keys_or_rules && !own.authenticates,
            "the primary has API keys or access rules, which protect nothing without authentication: set auth.enabled on",
        ));
    }

    fn compare_tls(&mut self, wanted: &Protection, standby: &Standby<'_>) {
        self.exposures.extend(standby.on_nodes(
            |own| wanted.requires_certificates && !own.requires_certificates,
            "the primary refuses clients without a certificate: use TLS and set tls.client_certificates=required on",
        ));
        self.problems.extend(standby.on_nodes(
            |own| own.requires_certificates && !wanted.requires_certificates,
            "the clients of the primary need no certificate, but tls.client_certificates is required on",
        ));
        let knows_certificates = wanted.authenticates && wanted.asks_for_certificates;
        self.problems.extend(standby.on_nodes(
            |own| knows_certificates && own.has_tls && !own.asks_for_certificates,
            "the clients of the primary can authenticate with certificates, but tls.client_certificates is off on",
        ));
        self.warnings.extend(standby.on_nodes(
            |own| wanted.has_tls && !own.has_tls,
            "the primary uses TLS, but tls.certificate_file is not set on",
        ));
    }

    fn compare_authentication(&mut self, wanted: &Protection, standby: &Standby<'_>) {
        if !wanted.authenticates {
            self.warnings.extend(standby.on_nodes(
                |own| own.authenticates,
                "the clients of the primary need no credentials, but auth.enabled is set on",
            ));
            return;
        }
        self.exposures.extend(standby.on_nodes(
            |own| !own.authenticates,
            "the primary authenticates its callers, and this standby would serve its records to anyone: set auth.enabled on",
        ));
        self.exposures.extend(standby.on_guarded_nodes(
            |own| own.accepts_anonymous && !wanted.accepts_anonymous,
            "the primary refuses callers without credentials: turn auth.anonymous off on",
        ));
        self.problems.extend(standby.on_guarded_nodes(
            |own| !own.accepts_anonymous && wanted.accepts_anonymous,
            "the primary accepts callers without credentials: turn auth.anonymous on for",
        ));
        self.problems.extend(standby.on_guarded_nodes(
            |own| own.publish_scope != wanted.publish_scope,
            "auth.publish_scope differs from that of the primary on",
        ));
        self.compare_principals(wanted, standby);
    }

    fn compare_principals(&mut self, wanted: &Protection, standby: &Standby<'_>) {
        for (issuer, audience) in accepted_tokens(wanted) {
            self.problems.extend(standby.on_guarded_nodes(
                |own| !accepted_tokens(own).contains(&(issuer, audience)),
                &format!("the primary accepts the tokens of {issuer} for the audience {audience}: add them to auth.issuers on"),
            ));
        }
        for name in &wanted.administrators {
            self.warnings.extend(standby.on_guarded_nodes(
                |own| !own.administrators.contains(name),
                &format!("{name} is an administrator of the primary, and would lose that right and the work that needs it on"),
            ));
        }
        self.warnings.extend(standby.on_guarded_nodes(
            |own| !accepted_tokens(own).is_subset(&accepted_tokens(wanted)),
            "tokens that the primary refuses would be valid: compare auth.issuers on",
        ));
        self.warnings.extend(standby.on_guarded_nodes(
            |own| wanted.bootstrap_key_id.is_some() && own.bootstrap_key_id != wanted.bootstrap_key_id,
            "the bootstrap key of the primary would be refused, because auth.bootstrap_key_file differs on",
        ));
        let is_known = |name| wanted.administrators.contains(name);
        self.warnings.extend(standby.on_guarded_nodes(
            |own| !own.administrators.iter().all(is_known),
            "there would be more administrators than on the primary: compare auth.administrators on",
        ));
    }

    fn add_work(&mut self, standby: &Standby<'_>) {
        let mut found: BTreeMap<_, (Vec<NodeId>, &str)> = BTreeMap::new();
        for (id, response) in standby.nodes {
            for condition in &response.takeover_problems {
                let key = (
                    condition.kind != CANNOT_TAKE_OVER,
                    condition.subject.as_str(),
                );
                found
                    .entry(key)
                    .or_insert((Vec::new(), &condition.message))
                    .0
                    .push(*id);
            }
        }
        let mut problems = Vec::new();
        let mut warnings = Vec::new();
        for ((is_uncertain, subject), (ids, reason)) in found {
            let nodes = nodes_named(&ids);
            if subject.is_empty() {
                problems.push(format!("{nodes}: {reason}"));
            } else if subject == WORK_OF_PRIMARY {
                problems.push(format!("{subject} is not checked on {nodes}: {reason}"));
            } else if is_uncertain {
                warnings.push(format!(
                    "{nodes} may be unable to take over {subject}: {reason}"
                ));
            } else {
                problems.push(format!("{nodes} cannot take over {subject}: {reason}"));
            }
        }
        self.problems.extend(shortened(problems));
        self.warnings.extend(shortened(warnings));
    }

    fn compare_retention(&mut self, point: &Point, own: Duration) {
        let wanted_ms = point
            .history
            .as_ref()
            .map_or(0, |history| history.retention_ms);
        let own_ms = own.as_millis() as u64;
        if ![0, own_ms].contains(&wanted_ms) {
            self.problems.push(format!(
                "this standby has archive.retention_ms={own_ms}, and the primary has {wanted_ms}: give both the same value"
            ));
        }
    }

    fn compare_nodes(&mut self, primary: &Primary, standby: &Standby<'_>) {
        let count = standby.active_nodes.len();
        let reduced = primary
            .factors
            .iter()
            .filter(|(_, factor)| *factor as usize > count);
        let reduced: Vec<_> = reduced
            .map(|(topic, factor)| format!("{topic} ({factor})"))
            .collect();
        if !reduced.is_empty() {
            self.warnings.push(format!(
                "these topics would have fewer replicas than their replication factor, because this standby has only {count} of the nodes \
                 for that: {}",
                shortened(reduced).join(", ")
            ));
        }
        let mut silent = standby.active_nodes.to_vec();
        silent.retain(|id| {
            standby
                .nodes
                .get(id)
                .is_none_or(|response| response.protection.is_none())
        });
        if !silent.is_empty() {
            self.warnings.push(format!(
                "the settings of {} are unknown: there is no response, or one of an earlier release",
                nodes_named(&silent)
            ));
        }
    }
}

/// Pairs of an issuer and an audience.
fn accepted_tokens(protection: &Protection) -> BTreeSet<(&str, &str)> {
    let mut pairs = BTreeSet::new();
    for issuer in &protection.issuers {
        pairs.extend(
            issuer
                .audiences
                .iter()
                .map(|audience| (&*issuer.name, &**audience)),
        );
    }
    pairs
}

fn nodes_named(ids: &[NodeId]) -> String {
    let noun = if ids.len() == 1 { "node" } else { "nodes" };
    let ids: Vec<_> = ids.iter().map(ToString::to_string).collect();
    format!("{noun} {}", ids.join(", "))
}

fn shortened(mut entries: Vec<String>) -> Vec<String> {
    let others = entries.split_off(entries.len().min(NAMED_MAX));
    if !others.is_empty() {
        entries.push(format!("and {} more", others.len()));
    }
    entries
}

#[cfg(test)]
mod tests {
    use flotilla_protocol::internal::v1::{PointHistory, TrustedIssuer};
    use flotilla_protocol::v1::NodeCondition;

    use super::*;

    fn guarded() -> Protection {
        Protection {
            authenticates: true,
            has_tls: true,
            issuers: vec![TrustedIssuer {
                name: "https://id.example".to_owned(),
                audiences: vec!["flotilla".to_owned()],
            }],
            administrators: vec!["key:bootstrap".to_owned()],
            ..Protection::default()
        }
    }

    fn response(protection: Protection) -> ProbeArchiveResponse {
        ProbeArchiveResponse {
            protection: Some(protection),
            ..Default::default()
        }
    }

    fn point(protection: Option<Protection>) -> Point {
        Point {
            protection,
            ..Point::default()
        }
    }

    /// The standby has two nodes. The second one is like the primary.
    fn compare(point: &Point, primary: &Primary, first: ProbeArchiveResponse) -> Differences {
        let ids = [NodeId::new(1), NodeId::new(2)];
        let standby = Standby {
            nodes: &ids.into_iter().zip([first, response(guarded())]).collect(),
            active_nodes: &ids,
            retention: Duration::from_secs(1),
        };
        Differences::between(point, primary, &standby)
    }

    fn compare_protection(own: Protection) -> Differences {
        compare(&point(Some(guarded())), &Primary::default(), response(own))
    }

    #[test]
    fn equal_settings_have_no_differences() {
        assert_eq!(compare_protection(guarded()), Differences::default());
    }

    #[test]
    fn one_node_that_admits_more_callers_is_an_exposure() {
        let anonymous = Protection {
            accepts_anonymous: true,
            ..guarded()
        };
        for own in [Protection::default(), anonymous] {
            let exposures = compare_protection(own).exposures;
            assert!(
                matches!(&exposures[..], [only] if only.ends_with("on node 1")),
                "{exposures:?}"
            );
        }
    }

    #[test]
    fn missing_issuer_is_a_problem_and_missing_tls_a_warning() {
        let differences = compare_protection(Protection {
            issuers: Vec::new(),
            has_tls: false,
            ..guarded()
        });
        assert!(differences.exposures.is_empty());
        assert!(matches!(&differences.problems[..], [only] if only.contains("id.example")));
        assert!(matches!(&differences.warnings[..], [only] if only.contains("TLS")));
    }

    #[test]
    fn other_audience_is_a_problem_and_a_warning() {
        let mut own = guarded();
        own.issuers[0].audiences = vec!["west".to_owned()];
        let differences = compare_protection(own);
        assert!(matches!(&differences.problems[..], [only] if only.contains("audience flotilla")));
        assert!(matches!(&differences.warnings[..], [only] if only.contains("auth.issuers")));
    }

    #[test]
    fn optional_certificates_expose_a_primary_that_requires_them() {
        let wanted = Protection {
            requires_certificates: true,
            ..guarded()
        };
        let differences = compare(
            &point(Some(wanted.clone())),
            &Primary::default(),
            response(wanted),
        );
        assert!(
            matches!(&differences.exposures[..], [only] if only.ends_with("required on node 2"))
        );
    }

    #[test]
    fn keys_of_an_earlier_release_count_as_authentication() {
        let exposures = |has_keys_or_rules| {
            let primary = Primary {
                has_keys_or_rules,
                factors: Vec::new(),
            };
            compare(&point(None), &primary, response(Protection::default()))
                .exposures
                .len()
        };
        assert_eq!([exposures(false), exposures(true)], [0, 1]);
    }

    #[test]
    fn missing_secret_and_other_retention_are_problems_and_fewer_replicas_a_warning() {
        let mut point = point(Some(guarded()));
        point.history = Some(PointHistory {
            retention_ms: 5,
            ..Default::default()
        });
        let primary = Primary {
            has_keys_or_rules: false,
            factors: vec![("orders".to_owned(), 3), ("logs".to_owned(), 2)],
        };
        let mut first = response(guarded());
        first.takeover_problems.push(NodeCondition {
            kind: CANNOT_TAKE_OVER.to_owned(),
            subject: "subscription billing".to_owned(),
            message: "no such file".to_owned(),
        });
        let differences = compare(&point, &primary, first);
        assert_eq!(
            differences.problems[0],
            "node 1 cannot take over subscription billing: no such file"
        );
        assert!(differences.problems[1].contains("archive.retention_ms=1000"));
        assert!(matches!(&differences.warnings[..], [only] if only.ends_with(": orders (3)")));
    }
}
