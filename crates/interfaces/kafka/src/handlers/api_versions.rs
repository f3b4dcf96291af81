//! ApiVersions: the requests and versions that this node supports.

use super::{Call, Handled, Outcome};
use crate::codec::apis::APIS;
use crate::codec::errors::KafkaError;
use crate::codec::writer::Writer;

pub(super) fn handle(call: &Call, response: &mut Writer) -> Handled {
    write(response, KafkaError::NONE);
    if call.version >= 1 {
        response.throttle_time();
    }
    response.end();
    Ok(())
}

/// The response to a version that this node does not know. Every client can read it, and then uses a version that both know.
pub(super) fn refuse(correlation_id: i32) -> Outcome {
    let mut response = Writer::default();
    response.i32(correlation_id);
    write(&mut response, KafkaError::UNSUPPORTED_VERSION);
    Outcome::Response(response.finish())
}

fn write(response: &mut Writer, error: KafkaError) {
    response.i16(error.0);
    response.array(APIS, |response, facts| {
        response.i16(facts.key);
        response.i16(facts.versions.min);
        response.i16(facts.versions.max);
        response.end();
    });
}
