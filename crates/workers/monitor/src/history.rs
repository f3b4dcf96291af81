//! The values of one step of the history.

use std::collections::BTreeMap;

use flotilla_client::admin::{ClusterSurvey, HistoryValues};

use crate::exposition::{SERIES_MAX, count, number, seconds};
use crate::lags::most_relevant;

/// Rates are those between the two surveys.
pub(crate) fn values(before: &ClusterSurvey, now: &ClusterSurvey) -> HistoryValues {
    let (mut values, cluster) = (HistoryValues::new(), &now.cluster);
    let down = cluster
        .nodes
        .iter()
        .filter(|node| !node.alive && !node.is_drained);
    for (metric, value) in [
        ("nodes_down", down.count()),
        ("leaderless_partitions", cluster.leaderless().count()),
        (
            "under_replicated_partitions",
            now.replication.under_replicated(cluster).count(),
        ),
    ] {
        values.insert(metric, series([(String::new(), number(value))]));
    }
    let elapsed = (now.taken_at.as_millis() - before.taken_at.as_millis()) as f64 / 1_000.0;
    let topics = || {
        now.topics
            .iter()
            .filter(|(name, _)| !name.as_str().starts_with("_flotilla."))
    };
    let rates = topics().map(|(name, topic)| {
        let earlier = before
            .topics
            .get(name)
            .map_or(Some(0), |topic| topic.appended);
        // A topic with fewer records than before was created again.
        let appended = topic
            .appended
            .zip(earlier)
            .map(|(now, earlier)| now.checked_sub(earlier).unwrap_or(now));
        (
            name.to_string(),
            count(appended)
                .filter(|_| elapsed > 0.0)
                .map(|records| records / elapsed),
        )
    });
    values.insert("topic_records_per_second", series(rates));
    if let Ok(lags) = &now.lags {
        let behind = lags.iter().filter(|lag| lag.records != Some(0));
        let lags = most_relevant(behind, now.taken_at, SERIES_MAX);
        let lags = || {
            lags.iter()
                .map(|lag| (format!("{}/{}", lag.group, lag.topic), lag))
        };
        values.insert(
            "group_lag_records",
            series(lags().map(|(name, lag)| (name, count(lag.records)))),
        );
        values.insert(
            "group_lag_seconds",
            series(lags().map(|(name, lag)| (name, seconds(lag.time)))),
        );
    }
    add_work(&mut values, now);
    values
}

fn add_work(values: &mut HistoryValues, now: &ClusterSurvey) {
    if let Ok(subscriptions) = &now.subscriptions {
        let backlogs = || {
            subscriptions
                .iter()
                .map(|one| (one.name.to_string(), now.backlog_of(&one.name)))
        };
        values.insert(
            "subscription_lag_messages",
            series(backlogs().map(|(name, backlog)| (name, count(backlog.lag_messages)))),
        );
        values.insert(
            "subscription_lag_seconds",
            series(backlogs().map(|(name, backlog)| (name, seconds(backlog.lag)))),
        );
        let letters = now.dead_letters().into_iter();
        values.insert(
            "dead_letters",
            series(letters.map(|one| (format!("{}/{}", one.kind, one.name), count(one.waiting)))),
        );
    }
    if let Ok(connectors) = &now.connectors {
        let states = || {
            connectors
                .iter()
                .map(|one| (one.name.to_string(), one.state.as_ref()))
        };
        values.insert(
            "connector_lag_bytes",
            series(states().map(|(name, state)| (name, count(state.map(|state| state.lag_bytes))))),
        );
        values.insert(
            "connector_lag_seconds",
            series(states().map(|(name, state)| (name, seconds(state.map(|state| state.lag))))),
        );
    }
    if let Ok(list) = &now.services {
        let healthy = list
            .services
            .iter()
            .map(|one| (one.service.to_string(), number(one.healthy().count())));
        values.insert("service_healthy_instances", series(healthy));
    }
}

/// The largest values that are not zero. An unknown value is NaN.
fn series(values: impl IntoIterator<Item = (String, Option<f64>)>) -> BTreeMap<String, f64> {
    let values = values
        .into_iter()
        .map(|(name, value)| (name, value.unwrap_or(f64::NAN)));
    let mut values: Vec<_> = values.filter(|(_, value)| *value != 0.0).collect();
    values.sort_by(|(_, one), (_, other)| other.total_cmp(one));
    values.into_iter().take(SERIES_MAX).collect()
}
