//! A survey in the text format of Prometheus. A value that is unknown has no series.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::admin::{ClusterSurvey, ConnectorPhase, SubscriptionPhase, integration_of};
use prometheus::core::Collector;
use prometheus::proto::{Gauge, LabelPair, Metric, MetricFamily, MetricType};
use prometheus::{IntCounter, TextEncoder};

use crate::lags::most_relevant;

/// Maximum number of series of one metric. The largest topics and the lags of live groups are kept.
pub(crate) const SERIES_MAX: usize = 2_000;

const VALID: &str = "invariant: the names and labels in this file are valid and unique";

/// A registry would validate, hash and copy the names again for each of thousands of series.
#[derive(Default)]
struct Exposition(Vec<MetricFamily>);

/// Whether this node has the metrics of the cluster, and how old they are.
pub(crate) fn of_monitor(age: Option<Duration>, leader_changes: u64) -> String {
    let mut text = Exposition::default();
    text.single(
        "cluster_survey_age_seconds",
        "Age of the metrics of the cluster, on the one node that has them",
        age.map(|age| age.as_secs_f64()),
    );
    let help = "Partitions whose leader or leader epoch differed between two surveys of this node";
    let changes = IntCounter::new("flotilla_cluster_leader_changes_total", help).expect(VALID);
    changes.inc_by(leader_changes);
    text.0.extend(Collector::collect(&changes));
    text.finish()
}

pub(crate) fn of_cluster(survey: &ClusterSurvey) -> String {
    let mut text = Exposition::default();
    add_partitions(&mut text, survey);
    add_replication(&mut text, survey);
    add_risks(&mut text, survey);
    add_topics(&mut text, survey);
    add_lags(&mut text, survey);
    add_work(&mut text, survey);
    add_integrations(&mut text, survey);
    let pairs = survey.lags.as_ref().map_or(0, Vec::len) + survey.omitted_lags as usize;
    let omitted = [("topics", survey.topics.len()), ("groups", pairs)];
    let omitted = omitted.map(|(part, count)| ([part], number(count.saturating_sub(SERIES_MAX))));
    text.gauges(
        "cluster_survey_omitted",
        "Topics, and pairs of a group and a topic, beyond the limit of series",
        ["part"],
        omitted,
    );
    let parts = [
        ("groups", survey.lags.is_err()),
        ("subscriptions", survey.subscriptions.is_err()),
        ("connectors", survey.connectors.is_err()),
        ("services", survey.services.is_err()),
    ];
    text.gauges(
        "cluster_survey_failed",
        "1 if the last survey lacks this part",
        ["part"],
        parts.map(|(part, failed)| ([part], flag(failed))),
    );
    text.finish()
}

fn add_partitions(
    text: &mut Exposition,
    ClusterSurvey {
        cluster,
        replication,
        ..
    }: &ClusterSurvey,
) {
    text.single(
        "cluster_partitions",
        "Partitions, including those of internal topics",
        number(cluster.partitions.len()),
    );
    text.single(
        "cluster_leaderless_partitions",
        "Partitions without a leader",
        number(cluster.leaderless().count()),
    );
    let help = "Partitions with a replica that is unavailable or lags behind";
    text.single(
        "cluster_under_replicated_partitions",
        help,
        number(replication.under_replicated(cluster).count()),
    );
    text.single(
        "cluster_moving_partitions",
        "Partitions and coordinators whose replicas are being moved",
        number(cluster.moves.len()),
    );
    let nodes = cluster.nodes.iter().filter(|node| !node.is_drained);
    let nodes: Vec<_> = nodes
        .map(|node| (node.id.to_string(), node.alive))
        .collect();
    let up = nodes
        .iter()
        .map(|(node, is_alive)| ([node.as_str()], flag(*is_alive)));
    text.gauges(
        "cluster_node_up",
        "1 if the leader of the metadata receives messages from the node",
        ["node"],
        up,
    );
}

fn add_risks(text: &mut Exposition, survey: &ClusterSurvey) {
    let Ok(Some(risks)) = &survey.placement else {
        return;
    };
    let (mut single, mut missing, mut zone) = (0, 0, 0);
    for group in &risks.groups {
        single += usize::from(group.is_single);
        missing += usize::from(group.replicas.len() < group.replication_factor as usize);
        zone += usize::from(!group.critical_zones.is_empty());
    }
    let counts = [
        ("single_replica", single),
        ("missing_replicas", missing),
        ("zone_majority", zone),
    ];
    text.gauges(
        "cluster_groups_at_risk",
        "Partitions, coordinators and the metadata, if they have too few replicas or depend on one zone",
        ["risk"],
        counts.map(|(risk, count)| ([risk], number(count))),
    );
}

fn add_replication(text: &mut Exposition, ClusterSurvey { replication, .. }: &ClusterSurvey) {
    let unhealthy = replication
        .internal_groups()
        .filter(|group| !group.is_healthy());
    text.single(
        "cluster_under_replicated_internal_groups",
        "Coordinators, and the metadata, without a leader or with a replica that is unavailable or lags behind",
        number(unhealthy.count()),
    );
    let mut nodes: BTreeMap<String, (u64, Duration)> = BTreeMap::new();
    let replicas = replication
        .groups
        .values()
        .flat_map(|group| &group.replicas);
    for replica in replicas.filter(|replica| !replica.is_additional) {
        let (bytes, time) = nodes.entry(replica.node.to_string()).or_default();
        *bytes += replica.bytes.unwrap_or(0);
        *time = replica.time.unwrap_or_default().max(*time);
    }
    text.gauges(
        "cluster_replica_lag_bytes",
        "Committed bytes that the replicas of a node are known to lack",
        ["node"],
        nodes
            .iter()
            .map(|(node, (bytes, _))| ([node.as_str()], count(Some(*bytes)))),
    );
    text.gauges(
        "cluster_replica_lag_seconds",
        "Age of the oldest committed entry that a replica of a node is known to lack",
        ["node"],
        nodes
            .iter()
            .map(|(node, (_, time))| ([node.as_str()], seconds(Some(*time)))),
    );
}

fn add_topics(text: &mut Exposition, survey: &ClusterSurvey) {
    let mut topics: Vec<_> = survey.topics.iter().collect();
    topics.sort_by_key(|(_, topic)| Reverse(topic.stored_bytes));
    let topics = || {
        let shown = topics.iter().take(SERIES_MAX);
        shown.map(|(name, topic)| {
            (
                [
                    name.as_str(),
                    integration_of(name.as_str()).unwrap_or_default(),
                ],
                topic,
            )
        })
    };
    let labels = ["topic", "integration"];
    text.gauges(
        "topic_records",
        "Offsets that can be read",
        labels,
        topics().map(|(name, topic)| (name, count(topic.records))),
    );
    text.gauges(
        "topic_stored_bytes",
        "Disk space of one replica",
        labels,
        topics().map(|(name, topic)| (name, count(topic.stored_bytes))),
    );
    text.gauges(
        "topic_age_seconds",
        "Age of the oldest record",
        labels,
        topics().map(|(name, topic)| (name, seconds(topic.age))),
    );
    let letters = survey.dead_letters();
    let letters = || {
        letters
            .iter()
            .map(|letters| ([letters.kind, letters.name], letters))
    };
    let labels = ["kind", "name"];
    text.gauges(
        "dead_letters",
        "Dead letters that were not redriven",
        labels,
        letters().map(|(name, letters)| (name, count(letters.waiting))),
    );
    text.gauges(
        "dead_letters_age_seconds",
        "Age of the oldest stored dead letter",
        labels,
        letters().map(|(name, letters)| (name, seconds(letters.stored.age))),
    );
}

fn add_lags(text: &mut Exposition, survey: &ClusterSurvey) {
    let lags = most_relevant(survey.lags.iter().flatten(), survey.taken_at, SERIES_MAX);
    let pairs = || {
        lags.iter().map(|lag| {
            (
                [
                    lag.group.as_str(),
                    lag.topic.as_str(),
                    integration_of(lag.topic.as_str()).unwrap_or_default(),
                ],
                lag,
            )
        })
    };
    let labels = ["group", "topic", "integration"];
    let help = "Records above the committed offsets that can still be read";
    text.gauges(
        "group_lag_records",
        help,
        labels,
        pairs().map(|(names, lag)| (names, count(lag.records))),
    );
    let help = "Time since the oldest record above the committed offsets was appended";
    text.gauges(
        "group_lag_seconds",
        help,
        labels,
        pairs().map(|(names, lag)| (names, seconds(lag.time))),
    );
    text.gauges(
        "group_members",
        "Members of a consumer group",
        ["group"],
        lags.iter()
            .map(|lag| ([lag.group.as_str()], number(lag.members))),
    );
    let inboxes = lags
        .iter()
        .filter_map(|lag| Some(([lag.service()?], count(lag.records))));
    text.gauges(
        "service_waiting_messages",
        "Messages and requests in the inbox of a service that are not handled",
        ["service"],
        inboxes,
    );
}

fn add_work(text: &mut Exposition, survey: &ClusterSurvey) {
    let subscriptions = survey.subscriptions.iter().flatten();
    let phases = subscriptions.map(|one| {
        (
            [
                one.name.as_str(),
                one.state
                    .as_ref()
                    .map_or("unassigned", |state| SubscriptionPhase::as_str(state.phase)),
            ],
            flag(true),
        )
    });
    text.gauges(
        "push_phase",
        "1 for the current phase of a subscription",
        ["subscription", "phase"],
        phases,
    );
    let connectors = survey.connectors.iter().flatten();
    let phases = connectors.map(|one| {
        (
            [
                one.name.as_str(),
                one.state
                    .as_ref()
                    .map_or("unassigned", |state| ConnectorPhase::as_str(state.phase)),
            ],
            flag(true),
        )
    });
    text.gauges(
        "connector_phase",
        "1 for the current phase of a connector",
        ["connector", "phase"],
        phases,
    );
    let services = || {
        survey
            .services
            .iter()
            .flat_map(|list| &list.services)
            .take(SERIES_MAX)
            .map(|one| ([one.service.as_str()], one))
    };
    text.gauges(
        "service_instances",
        "Registered instances",
        ["service"],
        services().map(|(name, one)| (name, number(one.instances.len()))),
    );
    let healthy = services().map(|(name, one)| (name, number(one.healthy().count())));
    text.gauges(
        "service_healthy_instances",
        "Registered instances that are healthy",
        ["service"],
        healthy,
    );
}

/// The metrics of a subscription do not name its topic, so they cannot be selected by integration.
fn add_integrations(text: &mut Exposition, survey: &ClusterSurvey) {
    let subscriptions = || {
        let all = survey.subscriptions.iter().flatten();
        let of_integrations = all.filter_map(|one| {
            let topic = one.topic.as_str();
            Some(([integration_of(topic)?, topic, one.name.as_str()], one))
        });
        of_integrations.take(SERIES_MAX)
    };
    let backlogs = || subscriptions().map(|(names, one)| (names, survey.backlog_of(&one.name)));
    let labels = ["integration", "topic", "subscription"];
    text.gauges(
        "integration_push_lag_messages",
        "Messages of an integration that a subscription has not finished",
        labels,
        backlogs().map(|(names, backlog)| (names, count(backlog.lag_messages))),
    );
    text.gauges(
        "integration_push_lag_seconds",
        "Age of the oldest message of an integration that a subscription has not finished",
        labels,
        backlogs().map(|(names, backlog)| (names, seconds(backlog.lag))),
    );
    let letters = survey.dead_letters().into_iter();
    let letters = letters.filter(|letters| letters.kind == "subscription");
    let letters: BTreeMap<_, _> = letters.map(|one| (one.name, one.waiting)).collect();
    let waiting = |name: &str| count(letters.get(name).copied().flatten());
    text.gauges(
        "integration_dead_letters",
        "Dead letters of a subscription of an integration that were not redriven",
        labels,
        subscriptions().map(|(names, one)| (names, waiting(one.name.as_str()))),
    );
}

impl Exposition {
    fn gauges<'a, const N: usize>(
        &mut self,
        name: &str,
        help: &str,
        labels: [&str; N],
        series: impl IntoIterator<Item = ([&'a str; N], Option<f64>)>,
    ) {
        let known = series
            .into_iter()
            .filter_map(|(values, value)| Some((values, value?)));
        // Of several series with the same labels, one is kept.
        let known: BTreeMap<_, _> = known.collect();
        if known.is_empty() {
            return;
        }
        let metrics = known
            .into_iter()
            .map(|(values, value)| gauge(&labels, &values, value));
        let mut family = MetricFamily::default();
        family.set_name(format!("flotilla_{name}"));
        family.set_help(help.to_owned());
        family.set_field_type(MetricType::GAUGE);
        family.set_metric(metrics.collect());
        self.0.push(family);
    }

    fn single(&mut self, name: &str, help: &str, value: Option<f64>) {
        self.gauges(name, help, [], [([], value)]);
    }

    fn finish(self) -> String {
        TextEncoder::new()
            .encode_to_string(&self.0)
            .expect("invariant: all metrics have a name and a series")
    }
}

fn gauge(labels: &[&str], values: &[&str], value: f64) -> Metric {
    let mut pairs = Vec::with_capacity(labels.len());
    for (label, value) in labels.iter().zip(values) {
        let mut pair = LabelPair::default();
        pair.set_name((*label).to_owned());
        pair.set_value((*value).to_owned());
        pairs.push(pair);
    }
    pairs.sort_by(|first, second| first.name().cmp(second.name()));
    let mut gauge = Gauge::default();
    gauge.set_value(value);
    let mut metric = Metric::from_label(pairs);
    metric.set_gauge(gauge);
    metric
}

pub(crate) fn number(count: usize) -> Option<f64> {
    Some(count as f64)
}

pub(crate) fn count(count: Option<u64>) -> Option<f64> {
    count.map(|count| count as f64)
}

pub(crate) fn seconds(time: Option<Duration>) -> Option<f64> {
    time.map(|time| time.as_secs_f64())
}

fn flag(is_set: bool) -> Option<f64> {
    Some(u8::from(is_set).into())
}
