//! Metrics for `GET /metrics`. A recorder must be installed before the broker starts.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use flotilla_protocol::ApiError;
use flotilla_protocol::topics::integration_of;
use flotilla_types::{GroupId, TopicName};
use metrics::{
    Counter, Gauge, Histogram, Unit, counter, describe_counter, describe_gauge, describe_histogram,
    gauge, histogram,
};
use parking_lot::RwLock;

const PRODUCE_REQUESTS: &str = "flotilla_broker_produce_requests_total";
const PRODUCE_RECORDS: &str = "flotilla_broker_produce_records_total";
const PRODUCE_BYTES: &str = "flotilla_broker_produce_bytes_total";
const PRODUCE_SECONDS: &str = "flotilla_broker_produce_seconds";
const PRODUCE_BYTES_IN_FLIGHT: &str = "flotilla_broker_produce_bytes_in_flight";
const FETCH_REQUESTS: &str = "flotilla_broker_fetch_requests_total";
const FETCH_RECORDS: &str = "flotilla_broker_fetch_records_total";
const FETCH_BYTES: &str = "flotilla_broker_fetch_bytes_total";
const FORWARDED: &str = "flotilla_broker_forwarded_requests_total";
const ERRORS: &str = "flotilla_broker_errors_total";
const GROUP_MISSED_RECORDS: &str = "flotilla_broker_group_missed_records_total";
const LED_PARTITIONS: &str = "flotilla_broker_led_partitions";
const TOPIC_PRODUCED_RECORDS: &str = "flotilla_topic_produced_records_total";
const TOPIC_PRODUCED_BYTES: &str = "flotilla_topic_produced_bytes_total";
const TOPIC_FETCHED_RECORDS: &str = "flotilla_topic_fetched_records_total";
const TOPIC_FETCHED_BYTES: &str = "flotilla_topic_fetched_bytes_total";
const GRPC_SECONDS: &str = "flotilla_grpc_request_seconds";

/// Further topics share one label, until others are deleted.
const TOPICS_MAX: usize = 2_000;
const OTHER_TOPICS: &str = "_other";

/// Handles that are looked up once, because some are used for every request.
pub(crate) struct Meters {
    pub(crate) produce_requests: Counter,
    pub(crate) produce_bytes_in_flight: Gauge,
    pub(crate) fetch_requests: Counter,
    pub(crate) forwarded: Counter,
    pub(crate) led_partitions: Gauge,
    produce_records: Counter,
    produce_bytes: Counter,
    produce_seconds: Histogram,
    fetch_records: Counter,
    fetch_bytes: Counter,
    topics: RwLock<HashMap<TopicName, Arc<TopicMeters>>>,
    other_topics: OnceLock<Arc<TopicMeters>>,
}

struct TopicMeters {
    produced_records: Counter,
    produced_bytes: Counter,
    fetched_records: Counter,
    fetched_bytes: Counter,
}

impl Meters {
    pub(crate) fn new() -> Self {
        describe();
        Self {
            produce_requests: counter!(PRODUCE_REQUESTS),
            produce_bytes_in_flight: gauge!(PRODUCE_BYTES_IN_FLIGHT),
            fetch_requests: counter!(FETCH_REQUESTS),
            forwarded: counter!(FORWARDED),
            led_partitions: gauge!(LED_PARTITIONS),
            produce_records: counter!(PRODUCE_RECORDS),
            produce_bytes: counter!(PRODUCE_BYTES),
            produce_seconds: histogram!(PRODUCE_SECONDS),
            fetch_records: counter!(FETCH_RECORDS),
            fetch_bytes: counter!(FETCH_BYTES),
            topics: RwLock::default(),
            other_topics: OnceLock::new(),
        }
    }

    /// A batch was stored on a majority of the replicas.
    pub(crate) fn on_stored(
        &self,
        topic: &TopicName,
        record_count: u32,
        bytes: usize,
        took: Duration,
    ) {
        let topic = self.of_topic(topic);
        topic.produced_records.increment(record_count.into());
        topic.produced_bytes.increment(bytes as u64);
        self.produce_records.increment(record_count.into());
        self.produce_bytes.increment(bytes as u64);
        self.produce_seconds.record(took);
    }

    pub(crate) fn on_fetched(&self, topic: &TopicName, record_count: u64, bytes: usize) {
        let topic = self.of_topic(topic);
        topic.fetched_records.increment(record_count);
        topic.fetched_bytes.increment(bytes as u64);
        self.fetch_records.increment(record_count);
        self.fetch_bytes.increment(bytes as u64);
    }

    pub(crate) fn retain_topics(&self, exists: impl Fn(&TopicName) -> bool) {
        // Produce requests do not wait for the search.
        let topics = self.topics.read();
        let deleted: Vec<_> = topics
            .keys()
            .filter(|topic| !exists(topic))
            .cloned()
            .collect();
        drop(topics);
        for topic in deleted {
            self.topics.write().remove(&topic);
        }
    }

    fn of_topic(&self, topic: &TopicName) -> Arc<TopicMeters> {
        let topics = self.topics.read();
        if let Some(known) = topics.get(topic) {
            return Arc::clone(known);
        }
        if topics.len() >= TOPICS_MAX {
            return Arc::clone(
                self.other_topics
                    .get_or_init(|| TopicMeters::new(OTHER_TOPICS)),
            );
        }
        drop(topics);
        let meters = TopicMeters::new(topic.as_str());
        self.topics
            .write()
            .insert(topic.clone(), Arc::clone(&meters));
        meters
    }

    /// A consumer group has reported records that were deleted before it read them.
    pub(crate) fn on_missed(&self, group: &GroupId, record_count: u64) {
        let group = group.as_str().to_owned();
        counter!(GROUP_MISSED_RECORDS, "group" => group).increment(record_count);
    }
}

impl TopicMeters {
    fn new(name: &str) -> Arc<Self> {
        let mut labels = vec![("topic", name.to_owned())];
        if let Some(integration) = integration_of(name) {
            labels.push(("integration", integration.to_owned()));
        }
        Arc::new(Self {
            produced_records: counter!(TOPIC_PRODUCED_RECORDS, &labels),
            produced_bytes: counter!(TOPIC_PRODUCED_BYTES, &labels),
            fetched_records: counter!(TOPIC_FETCHED_RECORDS, &labels),
            fetched_bytes: counter!(TOPIC_FETCHED_BYTES, &labels),
        })
    }
}

/// Counts an error that was returned to a client of this node. Refusals by quotas are not faults of the node, and have
/// their own metric.
pub(crate) fn count_error(error: &ApiError) {
    if error.exceeded_quota().is_none() {
        counter!(ERRORS, "code" => error.code.as_str()).increment(1);
    }
}

/// Counts a call of a client when its response begins.
pub(crate) fn count_call(method: &'static str, status: tonic::Code, took: Duration) {
    histogram!(GRPC_SECONDS, "method" => method, "status" => format!("{status:?}")).record(took);
}

fn describe() {
    describe_counter!(
        TOPIC_PRODUCED_RECORDS,
        "Records that this node has stored as leader"
    );
    describe_counter!(
        TOPIC_PRODUCED_BYTES,
        "Size of the batches that this node has stored as leader"
    );
    describe_counter!(
        TOPIC_FETCHED_RECORDS,
        "Records sent from this node's own replicas"
    );
    describe_counter!(
        TOPIC_FETCHED_BYTES,
        "Size of the batches sent from this node's own replicas"
    );
    describe_histogram!(
        GRPC_SECONDS,
        "Time until the response to a gRPC call of a client begins"
    );
    describe_counter!(
        GROUP_MISSED_RECORDS,
        "Records that were deleted before a consumer group read them"
    );
    describe_counter!(
        PRODUCE_REQUESTS,
        "Produce requests received, including those forwarded to another node"
    );
    describe_counter!(PRODUCE_RECORDS, "Records stored by this node as leader");
    describe_counter!(
        PRODUCE_BYTES,
        Unit::Bytes,
        "Record batches stored by this node as leader"
    );
    describe_histogram!(
        PRODUCE_SECONDS,
        Unit::Seconds,
        "Time from receiving a produce request until its records are stored on a majority"
    );
    describe_gauge!(
        PRODUCE_BYTES_IN_FLIGHT,
        Unit::Bytes,
        "Total size of the produce requests in progress"
    );
    describe_counter!(
        FETCH_REQUESTS,
        "Fetch calls received, including those forwarded to another node"
    );
    describe_counter!(FETCH_RECORDS, "Records sent from this node's own replicas");
    describe_counter!(
        FETCH_BYTES,
        Unit::Bytes,
        "Record batches sent from this node's own replicas"
    );
    describe_counter!(FORWARDED, "Requests forwarded to another node");
    describe_counter!(
        ERRORS,
        "Errors returned to clients of this node, by error code"
    );
    describe_gauge!(LED_PARTITIONS, "Partitions that this node leads");
}
