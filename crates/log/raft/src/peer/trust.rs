//! Reports peers with which TLS or the greeting fails.

use std::io;
use std::time::Duration;

use flotilla_net::Conditions;
use flotilla_types::{ErrorChain, NodeId};

const NOT_TRUSTED: &str = "peer-not-trusted";
const REFUSED: &str = "peer-refused";
/// Much longer than the pause between two attempts to connect. The condition of a peer that was stopped ends after it.
const MEMORY: Duration = Duration::from_secs(10);

pub(super) fn note_failure(
    conditions: &Conditions,
    peer: NodeId,
    address: &str,
    cause: &io::Error,
) {
    let cause = ErrorChain(cause).to_string();
    // The text of rustls for an error that the other end has sent.
    let what = if cause.contains("received fatal alert") {
        "it refuses the certificate of this node"
    } else {
        "this node refuses its certificate"
    };
    let message = format!("TLS with node {peer} at {address} fails: {what} ({cause})");
    conditions.raise_for(NOT_TRUSTED, &format!("node {peer}"), message, MEMORY);
}

pub(super) fn note_refusal(conditions: &Conditions, peer: NodeId, address: &str, reason: &str) {
    let message = format!("no connection with node {peer} at {address}: {reason}");
    conditions.raise_for(REFUSED, &format!("node {peer}"), message, MEMORY);
}

/// This node may not know the peer, and then never connects to it.
pub(super) fn note_foreign_caller(conditions: &Conditions, peer: NodeId, reason: &str) {
    let subject = format!("node {peer}");
    let message = format!("node {peer} tries to connect: {reason}");
    conditions.raise_for(REFUSED, &subject, message, MEMORY);
}

pub(super) fn note_success(conditions: &Conditions, peer: NodeId) {
    let subject = format!("node {peer}");
    conditions.clear(NOT_TRUSTED, &subject);
    conditions.clear(REFUSED, &subject);
}
