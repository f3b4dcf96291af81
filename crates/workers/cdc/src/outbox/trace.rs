//! The trace that an event belongs to, as headers. Consumers continue it.

use bytes::Bytes;
use data_encoding::HEXLOWER;
use flotilla_cdc_config::Outbox;
use sha2::{Digest, Sha256};

use super::Headers;

const TRACEPARENT: &str = "traceparent";

/// `context` is that of the application. Without one, the event can begin a trace.
pub(super) fn headers(settings: &Outbox, context: Option<&str>, id: &[u8]) -> Headers {
    let mut headers = read(context.unwrap_or_default());
    if headers.is_empty() && !settings.tracing_needs_field {
        let new = Bytes::from(new_trace(id));
        headers.push((TRACEPARENT.to_owned(), Some(new)));
    }
    let trace = headers.iter().find(|(name, _)| name == TRACEPARENT);
    if let Some((_, Some(trace))) = trace {
        let trace = String::from_utf8_lossy(trace);
        let id = String::from_utf8_lossy(id);
        tracing::debug!(traceparent = %trace, %id, "{}", settings.tracing_operation);
    }
    headers
}

/// Reads lines of the form `traceparent=00-…`.
fn read(context: &str) -> Headers {
    let lines = context.lines().filter(|line| !line.starts_with(['#', '!']));
    let pairs = lines.filter_map(|line| line.split_once(['=', ':']));
    let headers = pairs.map(|(name, value)| {
        let value = value.trim().replace('\\', "");
        (name.trim().to_owned(), Some(Bytes::from(value)))
    });
    headers.collect()
}

/// A sampled trace in the form of the W3C. An event that is written again has the same one.
fn new_trace(id: &[u8]) -> String {
    let hash = Sha256::digest(id);
    let (trace, span) = (HEXLOWER.encode(&hash[..16]), HEXLOWER.encode(&hash[16..24]));
    format!("00-{trace}-{span}-01")
}
