//! The metrics of a queue, in addition to those of every subscription.

use flotilla_types::WorkName;
use metrics::{Counter, Gauge, counter, describe_counter, describe_gauge, gauge};

use crate::queue_health::UNKNOWN;

const ATTEMPTS: &str = "flotilla_queue_attempts_total";
const REFUSED: &str = "flotilla_queue_refused_settlements_total";
const LEASED: &str = "flotilla_queue_leased_messages";
const WAITING: &str = "flotilla_queue_waiting_calls";

pub(crate) fn describe_metrics() {
    describe_counter!(
        ATTEMPTS,
        "Leases that have ended, by their outcome: accepted, released, deferred, rejected or expired"
    );
    describe_counter!(REFUSED, "Settlements whose receipt was stale or invalid");
    describe_gauge!(LEASED, "Messages of a queue that workers hold");
    describe_gauge!(WAITING, "Calls that wait for the messages of a queue");
}

pub(super) struct Meters {
    pub(super) accepted: Counter,
    pub(super) released: Counter,
    pub(super) deferred: Counter,
    pub(super) rejected: Counter,
    pub(super) expired: Counter,
    pub(super) refused: Counter,
    pub(super) leased: Gauge,
    pub(super) waiting: Gauge,
}

impl Meters {
    pub(super) fn new(queue: &WorkName) -> Self {
        let attempts = |outcome: &'static str| counter!(ATTEMPTS, "subscription" => queue.to_string(), "outcome" => outcome);
        Self {
            accepted: attempts("accepted"),
            released: attempts("released"),
            deferred: attempts("deferred"),
            rejected: attempts("rejected"),
            expired: attempts("expired"),
            refused: counter!(REFUSED, "subscription" => queue.to_string()),
            leased: gauge!(LEASED, "subscription" => queue.to_string()),
            waiting: gauge!(WAITING, "subscription" => queue.to_string()),
        }
    }
}

impl Drop for Meters {
    /// Another node may deliver now.
    fn drop(&mut self) {
        self.leased.set(UNKNOWN);
        self.waiting.set(0.0);
    }
}
