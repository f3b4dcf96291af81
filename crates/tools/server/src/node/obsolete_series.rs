//! Removes the series of deleted things from the metrics.

use std::time::Duration;

use flotilla_broker::{Broker, MetricSubject};

use crate::telemetry::{MetricsRecorder, UnusedSeries};

const SWEEP_INTERVAL: Duration = Duration::from_secs(3);

/// Never returns.
pub(super) async fn remove_regularly(recorder: MetricsRecorder, broker: Broker) {
    loop {
        tokio::time::sleep(SWEEP_INTERVAL).await;
        broker.release_metrics_of_deleted_topics();
        recorder.sweep(&|series| is_obsolete(&broker, &series));
    }
}

/// Each label whose values come and go needs a rule here.
fn is_obsolete(broker: &Broker, series: &UnusedSeries<'_>) -> bool {
    let is_of_connector = series.key.labels().any(|label| label.key() == "connector");
    series.key.labels().any(|label| {
        let is_gone = |subject| !broker.has_metric_subject(subject, label.value());
        match label.key() {
            "connector" => is_gone(MetricSubject::Connector),
            "group" => is_gone(MetricSubject::Group),
            "principal" => is_gone(MetricSubject::Principal),
            "subscription" => is_gone(MetricSubject::Subscription),
            // The copy has ended, or the gap is closed.
            "table" if is_of_connector => series.is_zero,
            // The broker has handles to those of existing topics and services.
            "topic" | "to" => true,
            // Each scrape sets the current ones.
            "certificate" | "check" | "peer" => true,
            _ => false,
        }
    })
}
