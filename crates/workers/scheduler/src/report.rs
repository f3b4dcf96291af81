//! Metrics of scheduled messages.

use std::time::Duration;

use flotilla_client::PartitionIndex;
use metrics::{
    Counter, Gauge, Histogram, Unit, counter, describe_counter, describe_gauge, describe_histogram,
    gauge, histogram,
};

const WAITING: &str = "flotilla_scheduled_waiting_messages";
const PUBLISHED: &str = "flotilla_scheduled_published_total";
const REFUSED: &str = "flotilla_scheduled_dead_letters_total";
const DELAY: &str = "flotilla_scheduled_delay_seconds";

pub(crate) fn describe_metrics() {
    describe_gauge!(WAITING, "Scheduled messages that are not due yet");
    describe_counter!(
        PUBLISHED,
        "Scheduled messages that were published to their topic"
    );
    describe_counter!(
        REFUSED,
        "Scheduled messages that their topic refused, and that are dead letters now"
    );
    describe_histogram!(
        DELAY,
        Unit::Seconds,
        "Time from when a scheduled message was due until it was published"
    );
}

pub(crate) struct Meters {
    pub(crate) waiting: Gauge,
    published: Counter,
    refused: Counter,
    delay: Histogram,
}

impl Meters {
    pub(crate) fn new(partition: PartitionIndex) -> Self {
        Self {
            waiting: gauge!(WAITING, "partition" => partition.to_string()),
            published: counter!(PUBLISHED),
            refused: counter!(REFUSED),
            delay: histogram!(DELAY),
        }
    }

    /// `delay` is that of the first message of the round.
    pub(crate) fn note_round(&self, messages: u64, refused: u64, delay: Duration) {
        self.published.increment(messages - refused.min(messages));
        self.refused.increment(refused);
        self.delay.record(delay.as_secs_f64());
    }
}

impl Drop for Meters {
    /// Another node reports the messages from now on.
    fn drop(&mut self) {
        self.waiting.set(0.0);
    }
}
