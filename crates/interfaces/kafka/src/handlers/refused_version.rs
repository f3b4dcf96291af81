//! Reports clients whose requests have a version that this node does not serve. They only see a closed connection, and some
//! hide that from their application.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use super::{Call, FatalRequestError};

const CONDITION: &str = "kafka-version-refused";
/// How long a client is reported after its last such request.
const REPORT_DURATION: Duration = Duration::from_secs(15 * 60);
const CLIENT_ID_SHOWN_BYTES: usize = 100;

pub(super) async fn report(call: &Call, refusal: &FatalRequestError) {
    // Callers without credentials must not take the places of real clients.
    if call.session.is_unauthenticated().await {
        return;
    }
    let host = call.session.address.ip();
    let client_id = &call.client_id[..call.client_id.floor_char_boundary(CLIENT_ID_SHOWN_BYTES)];
    // Subjects are not confidential, so this one does not name the client.
    let mut hasher = DefaultHasher::new();
    (host, client_id).hash(&mut hasher);
    let subject = format!("client {:08x}", hasher.finish() as u32);
    let message = format!("the Kafka client {client_id:?} at {host} is refused: {refusal}");
    let conditions = &call.session.conditions;
    conditions.raise_for(CONDITION, &subject, message, REPORT_DURATION);
}
