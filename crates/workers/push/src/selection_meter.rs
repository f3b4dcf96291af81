//! Counts the messages that a subscription does not select, and the keys that it does not decode.

use flotilla_client::FilterErrorPolicy;
use flotilla_types::WorkName;
use metrics::{Counter, counter, describe_counter};

const FILTERED: &str = "flotilla_push_filtered_messages_total";
const UNDECIDED: &str = "flotilla_push_undecided_messages_total";
const UNDECODED_KEYS: &str = "flotilla_push_undecoded_keys_total";

pub(crate) struct SelectionMeter {
    filtered: Counter,
    skipped: Counter,
    dead_lettered: Counter,
    undecoded_keys: Counter,
    undecoded_key_count: u64,
}

pub(crate) fn describe_metrics() {
    describe_counter!(
        FILTERED,
        "Messages that were acknowledged without a request, because the filter is false for them"
    );
    describe_counter!(
        UNDECIDED,
        "Messages for which the filter has failed, by the action that on_filter_error names"
    );
    describe_counter!(
        UNDECODED_KEYS,
        "Keys that begin like encoded ones, but were passed on unchanged"
    );
}

impl SelectionMeter {
    pub(crate) fn new(name: &WorkName) -> Self {
        let undecided = |policy: FilterErrorPolicy| counter!(UNDECIDED, "subscription" => name.to_string(), "action" => policy.as_str());
        Self {
            filtered: counter!(FILTERED, "subscription" => name.to_string()),
            skipped: undecided(FilterErrorPolicy::Skip),
            dead_lettered: undecided(FilterErrorPolicy::DeadLetter),
            undecoded_keys: counter!(UNDECODED_KEYS, "subscription" => name.to_string()),
            undecoded_key_count: 0,
        }
    }

    pub(crate) fn note_filtered(&self) {
        self.filtered.increment(1);
    }

    pub(crate) fn note_undecided(&self, policy: FilterErrorPolicy) {
        if policy == FilterErrorPolicy::Skip {
            self.skipped.increment(1);
        } else {
            self.dead_lettered.increment(1);
        }
    }

    pub(crate) fn note_undecoded_key(&mut self) {
        self.undecoded_key_count += 1;
        self.undecoded_keys.increment(1);
    }

    pub(crate) const fn undecoded_key_count(&self) -> u64 {
        self.undecoded_key_count
    }
}
