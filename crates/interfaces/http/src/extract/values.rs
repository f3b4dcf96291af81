//! Parses the names, numbers and times in requests.

use std::str::FromStr;

use chrono::DateTime;
use flotilla_client::{Timestamp, TopicName, WorkName};

use crate::problem::Problem;

pub(crate) fn topic_name(text: &str) -> Result<TopicName, Problem> {
    TopicName::parse(text).map_err(Problem::of_name)
}

/// The name of a subscription or a connector.
pub(crate) fn work_name(text: &str) -> Result<WorkName, Problem> {
    WorkName::parse(text).map_err(|error| Problem::invalid(error.to_string()))
}

/// Reads a number that consists of digits only. Rust would also accept a plus sign.
pub(crate) fn read_number<N: FromStr>(text: &str) -> Option<N> {
    let is_digits = text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|_| is_digits)
}

/// Reads a time in the format of RFC 3339 or in milliseconds since 1970.
pub(crate) fn read_time(text: &str) -> Result<Timestamp, Problem> {
    if let Ok(millis) = text.parse() {
        return Ok(Timestamp::from_millis(millis));
    }
    match DateTime::parse_from_rfc3339(text) {
        Ok(time) => Ok(Timestamp::from_millis(time.timestamp_millis())),
        Err(_) => Err(Problem::invalid(format!(
            "{text:?} is not a time: expected a time such as 2026-01-31T12:00:00Z, or milliseconds since 1970"
        ))),
    }
}
