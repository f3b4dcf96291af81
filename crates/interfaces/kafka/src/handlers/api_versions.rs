//! ApiVersions: what this node knows.

use super::{Call, Handled, Outcome};
use crate::codec::apis::APIS;
use crate::codec::errors::KafkaError;
use crate::codec::writer::Writer;

pub(super) fn answer(call: &Call, answer: &mut Writer) -> Handled {
    write(answer, KafkaError::NONE);
    if call.version >= 1 {
        answer.i32(0);
    }
    answer.end();
    Ok(())
}

/// The response to a version that this node does not know. Every client can read it, and then uses a version that both know.
pub(super) fn refuse(correlation_id: i32) -> Outcome {
    let mut answer = Writer::default();
    answer.i32(correlation_id);
    write(&mut answer, KafkaError::UNSUPPORTED_VERSION);
    Outcome::Answer(answer.finish())
}

fn write(answer: &mut Writer, error: KafkaError) {
    answer.i16(error.0);
    answer.array(APIS, |answer, facts| {
        answer.i16(facts.key);
        answer.i16(facts.versions.0);
        answer.i16(facts.versions.1);
        answer.end();
    });
}
