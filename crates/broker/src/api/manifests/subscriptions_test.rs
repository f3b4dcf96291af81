//! Plans with subscriptions: they are changed together with the topics, or not at all.

use std::collections::BTreeMap;

use flotilla_protocol::v1::topic_change::Kind;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::metadata::{MetadataOutcome, MetadataState};
use flotilla_types::{ErrorCode, TopicName, WorkName};

use super::messages::{Versions, write_manifest, write_plan};
use super::plan::{Plan, Rules};
use super::plan_test::{KEEP, PRUNE, cluster, spec};
use super::subscriptions::TopicEnds;
use super::wanted::Wanted;
use crate::api::subscriptions::{read_work, work_id};

const HOOK: (&str, &str) = ("endpoint", "http://127.0.0.1:9900/hook");

fn subscription(name: &str, topic: &str, config: &[(&str, &str)]) -> v1::SubscriptionSpec {
    let config = [HOOK].iter().chain(config);
    let config = config.map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    v1::SubscriptionSpec {
        name: name.to_owned(),
        topic: topic.to_owned(),
        config: config.collect(),
    }
}

fn manifest(topics: &[&str], subscriptions: &[v1::SubscriptionSpec]) -> v1::Manifest {
    v1::Manifest {
        topics: topics.iter().map(|name| spec(name)).collect(),
        subscriptions: Some(v1::SubscriptionSpecs {
            subscriptions: subscriptions.to_vec(),
        }),
        connectors: None,
        quotas: None,
        rules: None,
    }
}

/// Computes and applies a plan, and returns the response.
pub(super) fn apply(
    state: &mut MetadataState,
    manifest: v1::Manifest,
    rules: &Rules<'_>,
) -> Result<v1::ApplyManifestResponse, ApiError> {
    let plan = Plan::make(state, &Wanted::read(manifest)?, rules)?;
    let applied = state.apply(&plan.command());
    assert_eq!(applied.outcome, MetadataOutcome::DoneTogether);
    let after = plan.after;
    assert_eq!(after, Versions::of(state));
    Ok(write_plan(plan, after))
}

fn changes(response: &v1::ApplyManifestResponse) -> Vec<(&str, Kind)> {
    let topics = response.changes.iter();
    let topics = topics.map(|change| (change.topic.as_str(), change.kind()));
    let subscriptions = response.subscription_changes.iter();
    let subscriptions = subscriptions.map(|change| (change.subscription.as_str(), change.kind()));
    topics.chain(subscriptions).collect()
}

pub(super) fn topic_names(state: &MetadataState) -> Vec<&str> {
    let topics = state.topics().map(|topic| topic.name.as_str());
    topics.collect()
}

fn config_of(state: &MetadataState, name: &str) -> flotilla_config::SubscriptionConfig {
    let id = work_id(WorkName::parse(name).unwrap());
    read_work(state.work().get(&id).unwrap()).unwrap().1.config
}

#[test]
fn a_subscription_is_created_together_with_its_topic() {
    let mut state = cluster();
    let billing = subscription("billing", "orders", &[("max_attempts", "4")]);
    let response = apply(&mut state, manifest(&["orders"], &[billing]), &KEEP).unwrap();
    let expected = [("orders", Kind::Create), ("billing", Kind::Create)];
    assert_eq!(changes(&response), expected);
    let fields = response.subscription_changes[0].fields.iter();
    let fields: Vec<_> = fields.map(|field| field.name.as_str()).collect();
    assert_eq!(fields, ["endpoint", "max_attempts", "topic"]);
    let expected = [
        "_flotilla.attempts",
        "_flotilla.subscription.billing",
        "billing_errors",
        "orders",
    ];
    assert_eq!(topic_names(&state), expected);
    let id = work_id(WorkName::parse("billing").unwrap());
    let work = state.work().get(&id).unwrap();
    assert_eq!(work.creator, KEEP.creator);
    assert!(read_work(work).unwrap().0.start_offsets.is_empty());
}

#[test]
fn a_subscription_to_an_existing_topic_starts_at_its_end() {
    let mut state = cluster();
    apply(&mut state, manifest(&["orders"], &[]), &KEEP).unwrap();
    let end = BTreeMap::from([(0, 17)]);
    let ends = TopicEnds::from([(TopicName::parse("orders").unwrap(), end.clone())]);
    let rules = Rules {
        ends: &ends,
        ..KEEP
    };
    let billing = subscription("billing", "orders", &[]);
    apply(&mut state, manifest(&[], &[billing]), &rules).unwrap();
    let id = work_id(WorkName::parse("billing").unwrap());
    let (source, _) = read_work(state.work().get(&id).unwrap()).unwrap();
    assert_eq!(source.start_offsets, end);
}

#[test]
fn invalid_subscription_fails_whole_manifest() {
    let mut state = cluster();
    let good = subscription("billing", "orders", &[]);
    apply(
        &mut state,
        manifest(&["orders", "audit"], std::slice::from_ref(&good)),
        &KEEP,
    )
    .unwrap();
    let before = state.clone();
    for (impossible, code) in [
        (subscription("a", "nowhere", &[]), ErrorCode::UnknownTopic),
        (
            subscription("billing", "audit", &[]),
            ErrorCode::InvalidArgument,
        ),
        (
            subscription("a", "audit", &[("ordering", "strict")]),
            ErrorCode::ConfigInvalid,
        ),
        (subscription("..", "audit", &[]), ErrorCode::InvalidArgument),
    ] {
        let name = impossible.name.clone();
        let all = manifest(&["new"], &[impossible]);
        let error = apply(&mut state, all, &KEEP).unwrap_err();
        assert_eq!(error.code, code, "{name}: {}", error.message);
        assert!(error.message.contains(&name), "{}", error.message);
    }
    let twice = manifest(&[], &[good.clone(), good]);
    let error = apply(&mut state, twice, &KEEP).unwrap_err();
    assert!(error.message.contains("twice"), "{}", error.message);
    assert_eq!(state, before);
}

#[test]
fn a_subscription_stays_paused_unless_the_manifest_says_otherwise() {
    let mut state = cluster();
    let apply = |state: &mut MetadataState, config: &[(&str, &str)]| {
        let billing = subscription("billing", "orders", config);
        apply(state, manifest(&["orders"], &[billing]), &KEEP).unwrap()
    };
    apply(&mut state, &[("paused", "true"), ("max_attempts", "4")]);
    let response = apply(&mut state, &[]);
    assert_eq!(changes(&response), [("billing", Kind::Update)]);
    let config = config_of(&state, "billing");
    assert_eq!((config.is_paused, config.max_attempts), (true, 10));
    let response = apply(&mut state, &[]);
    assert_eq!(changes(&response), []);
    assert_eq!(response.unchanged_subscriptions, Some(1));
    apply(&mut state, &[("paused", "false")]);
    assert!(!config_of(&state, "billing").is_paused);
}

#[test]
fn prune_deletes_subscriptions_only_if_the_manifest_lists_some() {
    let mut state = cluster();
    let both = [
        subscription("billing", "orders", &[]),
        subscription("search", "orders", &[]),
    ];
    apply(&mut state, manifest(&["orders"], &both), &KEEP).unwrap();
    let topics_only = v1::Manifest {
        subscriptions: None,
        ..manifest(&["orders"], &[])
    };
    let response = apply(&mut state, topics_only, &PRUNE).unwrap();
    assert_eq!(changes(&response), []);
    let one = manifest(&["orders"], &both[..1]);
    let response = apply(&mut state, one.clone(), &PRUNE).unwrap();
    let expected = [("search_errors", Kind::Delete), ("search", Kind::Delete)];
    assert_eq!(changes(&response), expected);
    let expected = [
        "_flotilla.attempts",
        "_flotilla.subscription.billing",
        "billing_errors",
        "orders",
    ];
    assert_eq!(topic_names(&state), expected);
    assert_eq!(changes(&apply(&mut state, one, &PRUNE).unwrap()), []);
}

#[test]
fn export_recreates_subscriptions() {
    let mut state = cluster();
    let billing = subscription("billing", "orders", &[("paused", "true")]);
    apply(&mut state, manifest(&["orders"], &[billing]), &KEEP).unwrap();
    let exported = write_manifest(&state).unwrap();
    let same = apply(&mut state, exported.clone(), &PRUNE).unwrap();
    assert_eq!(changes(&same), []);
    let mut copy = cluster();
    apply(&mut copy, exported.clone(), &KEEP).unwrap();
    assert_eq!(write_manifest(&copy).unwrap(), exported);
}
