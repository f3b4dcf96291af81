//! Counts the errors that clients of the interfaces are told, each once.

use flotilla_client::ErrorCode;
use metrics::counter;

/// The counter of the broker. It leaves out what it tells the gateway, which retries: one error of a client can be many of
/// the broker's.
const ERRORS: &str = "flotilla_broker_errors_total";

pub fn count(code: ErrorCode) {
    counter!(ERRORS, "code" => code.as_str()).increment(1);
}
