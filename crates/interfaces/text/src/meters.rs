//! Metrics of the text protocol. The recorder must be installed before the port opens.

use flotilla_ingress::told_errors;
use metrics::{
    Counter, Gauge, counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram,
};
use tokio::time::Instant;

use crate::command::Verb;
use crate::error::TextCode;
use crate::response::Response;

const CONNECTIONS: &str = "flotilla_text_connections";
const CONNECTIONS_REFUSED: &str = "flotilla_text_connections_refused_total";
const COMMANDS: &str = "flotilla_text_commands_total";
const SECONDS: &str = "flotilla_text_command_seconds";

pub(crate) struct Meters {
    pub(crate) connections: Gauge,
    pub(crate) connections_refused: Counter,
}

impl Meters {
    pub(crate) fn new() -> Self {
        describe_gauge!(CONNECTIONS, "Open connections of the text protocol");
        describe_counter!(
            CONNECTIONS_REFUSED,
            "Connections of the text protocol that were refused because of the connection limit"
        );
        describe_counter!(
            COMMANDS,
            "Completed commands of the text protocol by verb and outcome (ok or the error code)"
        );
        describe_histogram!(
            SECONDS,
            "Time from reading a command of the text protocol until its result is known"
        );
        Self {
            connections: gauge!(CONNECTIONS),
            connections_refused: counter!(CONNECTIONS_REFUSED),
        }
    }
}

/// Counts a response. `verb` is `None` if the client did not send a valid command.
pub(crate) fn count(verb: Option<Verb>, response: &Response) {
    let verb = verb.map_or("none", Verb::as_str);
    counter!(COMMANDS, "verb" => verb, "outcome" => response.outcome()).increment(1);
    if let Response::Error(error) = response
        && let TextCode::Broker(code) = error.code
    {
        told_errors::count(code);
    }
}

pub(crate) fn time(verb: Verb, began: Instant) {
    histogram!(SECONDS, "verb" => verb.as_str()).record(began.elapsed());
}
