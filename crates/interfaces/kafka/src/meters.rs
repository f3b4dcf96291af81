//! Metrics of the port for Kafka's clients.

use std::sync::OnceLock;

use metrics::{Counter, Gauge, counter, describe_counter, describe_gauge, gauge};

const CONNECTIONS: &str = "flotilla_kafka_connections";
const CONNECTIONS_REFUSED: &str = "flotilla_kafka_connections_refused_total";
const REQUESTS: &str = "flotilla_kafka_requests_total";

pub(crate) struct Meters {
    pub(crate) connections: Gauge,
    pub(crate) connections_refused: Counter,
}

impl Meters {
    pub(crate) fn new() -> Self {
        describe_gauge!(CONNECTIONS, "Open connections of Kafka's clients");
        describe_counter!(
            CONNECTIONS_REFUSED,
            "Connections of Kafka's clients that were refused because of the connection limit"
        );
        describe_counter!(REQUESTS, "Requests of Kafka's clients by kind");
        Self {
            connections: gauge!(CONNECTIONS),
            connections_refused: counter!(CONNECTIONS_REFUSED),
        }
    }
}

/// Counts a request. The counter is kept by the key of the API, because the registry would hash the name each time.
pub(crate) fn count(key: i16, api: &'static str) {
    static COUNTERS: [OnceLock<Counter>; 128] = [const { OnceLock::new() }; 128];
    let register = || counter!(REQUESTS, "request" => api);
    match usize::try_from(key).ok().and_then(|key| COUNTERS.get(key)) {
        Some(kept) => kept.get_or_init(register).increment(1),
        None => register().increment(1),
    }
}
