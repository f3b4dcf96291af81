//! Metrics of the transactions whose coordinators this node leads.

use std::time::Duration;

use flotilla_state::transaction::Verdict;
use metrics::{
    Counter, Gauge, Histogram, Unit, counter, describe_counter, describe_gauge, describe_histogram,
    gauge, histogram,
};

const ENDED: &str = "flotilla_transactions_ended_total";
const TIMED_OUT: &str = "flotilla_transactions_timed_out_total";
const MARKER_SECONDS: &str = "flotilla_transactions_marker_seconds";
const UNFINISHED: &str = "flotilla_transactions_unfinished";
const OLDEST_SECONDS: &str = "flotilla_transactions_oldest_seconds";

pub(super) struct TransactionMeters {
    pub(super) timed_out: Counter,
    pub(super) unfinished: Gauge,
    pub(super) oldest_seconds: Gauge,
    committed: Counter,
    aborted: Counter,
    marker_seconds: Histogram,
}

impl TransactionMeters {
    pub(super) fn new() -> Self {
        describe_counter!(ENDED, "Transactions whose markers this node has delivered");
        describe_counter!(TIMED_OUT, "Transactions aborted because of their timeout");
        describe_histogram!(
            MARKER_SECONDS,
            Unit::Seconds,
            "Time until all participants of a transaction have stored its verdict"
        );
        describe_gauge!(
            UNFINISHED,
            "Open or ending transactions of the coordinators that this node leads"
        );
        describe_gauge!(
            OLDEST_SECONDS,
            Unit::Seconds,
            "Age of the oldest open or ending transaction of the coordinators that this node leads"
        );
        Self {
            timed_out: counter!(TIMED_OUT),
            unfinished: gauge!(UNFINISHED),
            oldest_seconds: gauge!(OLDEST_SECONDS),
            committed: counter!(ENDED, "verdict" => "commit"),
            aborted: counter!(ENDED, "verdict" => "abort"),
            marker_seconds: histogram!(MARKER_SECONDS),
        }
    }

    pub(super) fn on_marked(&self, verdict: Verdict, took: Duration) {
        match verdict {
            Verdict::Commit => self.committed.increment(1),
            Verdict::Abort => self.aborted.increment(1),
        }
        self.marker_seconds.record(took);
    }
}
