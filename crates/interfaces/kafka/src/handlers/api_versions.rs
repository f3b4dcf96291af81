//! ApiVersions: the requests and versions that this node supports, and the features of the cluster.

use super::{Call, Handled, Outcome};
use crate::codec::apis::APIS;
use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;

/// The first version with features, and with the name of the client's software.
const FEATURES_SINCE: i16 = 3;
/// Kafka's features with their levels. Clients choose the protocol for transactions by the last one. The first one is the
/// level of Kafka 4.0, which brought that protocol.
pub(super) const FEATURES: [(&str, i16); 3] = [
    ("metadata.version", 25),
    ("share.version", 1),
    ("transaction.version", 2),
];
/// Clients use the features with the highest epoch. It must be raised whenever [`FEATURES`] changes.
const FEATURES_EPOCH: i64 = 2;

pub(super) async fn handle(call: &Call, request: &mut Reader, response: &mut Writer) -> Handled {
    // A client that names no software gets its response too.
    if call.version >= FEATURES_SINCE
        && let Ok(software) = request.string()
    {
        call.session.shares.note_software(&software);
    }
    write(response, KafkaError::NONE);
    if call.version >= 1 {
        response.throttle_time();
    }
    if call.version >= FEATURES_SINCE && call.session.has_transactions().await {
        // The supported and the finalized features are the same: no level can be chosen.
        response.end_with_tags(&[write_features, write_features_epoch, write_features]);
    } else {
        response.end();
    }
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

fn write_features(response: &mut Writer) {
    response.array(FEATURES, |response, (name, level)| {
        response.string(name);
        response.i16(level); // both ends of the range
        response.i16(level);
        response.end();
    });
}

fn write_features_epoch(response: &mut Writer) {
    response.i64(FEATURES_EPOCH);
}
