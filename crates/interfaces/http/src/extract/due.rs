//! The headers of a scheduled message that other messages do not have.

use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::http::HeaderMap;
use axum::http::request::Parts;
use flotilla_client::When;
use flotilla_config::units::parse_duration;

use super::values::{read_number, read_time};
use crate::problem::Problem;
use crate::state::HttpState;

const MINUTES: &str = "X-KB-ScheduledMinutes";
const AT: &str = "Flotilla-Scheduled-At";
const AFTER: &str = "Flotilla-Scheduled-After";
const CALL_ID: &str = "Flotilla-Call-ID";

/// Refuses a request that asks for a delay, on a route that would send the message immediately.
pub(crate) struct NoDelay;

impl FromRequestParts<HttpState> for NoDelay {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &HttpState) -> Result<Self, Problem> {
        let is_given = |name: &&str| parts.headers.contains_key(*name);
        match [MINUTES, AT, AFTER].into_iter().find(is_given) {
            None => Ok(Self),
            Some(name) => Err(Problem::invalid(format!(
                "this path sends messages immediately, but the request has the header {name}: remove it, or use \
                 /scheduled/{{topic}} to publish a message later"
            ))),
        }
    }
}

pub(crate) fn read_due(headers: &HeaderMap) -> Result<When, Problem> {
    match (
        text(headers, MINUTES)?,
        text(headers, AT)?,
        text(headers, AFTER)?,
    ) {
        (Some(minutes), None, None) => {
            let minutes: u32 = read_number(minutes).ok_or_else(|| {
                Problem::invalid(format!(
                    "{MINUTES} must be a whole number of minutes, such as 10"
                ))
            })?;
            Ok(When::After(Duration::from_secs(u64::from(minutes) * 60)))
        }
        (None, Some(at), None) => read_time(at).map(When::At),
        (None, None, Some(delay)) => parse_duration(delay)
            .map(When::After)
            .map_err(|error| Problem::invalid(format!("{AFTER}: {error}"))),
        (None, None, None) => Err(Problem::invalid(format!(
            "the request does not say when to publish the message: add the header {MINUTES}, such as 10, or use \
             /publish/{{topic}} to publish it now"
        ))),
        _ => Err(Problem::invalid(format!(
            "the request has several of {AFTER}, {MINUTES} and {AT}: send one of them"
        ))),
    }
}

pub(crate) fn read_call_id(headers: &HeaderMap) -> Result<Option<String>, Problem> {
    Ok(text(headers, CALL_ID)?.map(str::to_owned))
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Result<Option<&'a str>, Problem> {
    let Some(value) = headers.get(name) else {
        return Ok(None);
    };
    if headers.get_all(name).iter().any(|other| other != value) {
        return Err(Problem::invalid(format!(
            "the header {name} has several values: send one"
        )));
    }
    let text = value.to_str().map_err(|_| {
        Problem::invalid(format!(
            "the header {name} contains characters that are not ASCII"
        ))
    })?;
    Ok(Some(text.trim()))
}
