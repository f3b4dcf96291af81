//! Counts the errors that the interfaces return to clients, each once.

use flotilla_client::ErrorCode;
use metrics::counter;

/// The counter of the broker. The broker does not count the errors that it returns to the interfaces, because they
/// retry: one error of a client can be many of the broker.
const ERRORS: &str = "flotilla_broker_errors_total";

pub fn count(code: ErrorCode) {
    counter!(ERRORS, "code" => code.as_str()).increment(1);
}
