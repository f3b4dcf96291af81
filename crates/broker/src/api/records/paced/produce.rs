//! Slows down the produce requests of a gRPC client that exceeds a quota. They wait before they take memory of the node.

use std::time::Duration;

use flotilla_protocol::limits::PRODUCE_TIMEOUT_MS_DEFAULT;
use flotilla_protocol::v1::produce_request::Payload;
use flotilla_protocol::{ApiError, v1};
use flotilla_quota::{MaxDelay, Rate};
use tokio::time::Instant;

use crate::api::records::payload::record_bytes;
use crate::core::origin::Origin;
use crate::core::usage::Payer;

/// About what a record takes in a batch beside its key, value and headers, in bytes.
const RECORD_OVERHEAD_BYTES: usize = 8;

/// Waits for the turn of a single call, or refuses it.
pub(crate) async fn admit_call(
    origin: &Origin,
    request: &v1::ProduceRequest,
) -> Result<(), ApiError> {
    match client_of(origin) {
        Some(payer) => {
            payer
                .admit(
                    Rate::Write,
                    request.payload.as_ref().map_or(0, written_bytes),
                )
                .await
        }
        None => Ok(()),
    }
}

/// Waits for the turn of a request on a stream. It is never refused, because the requests behind it could then overtake its
/// retry. HTTP/2 flow control blocks the client meanwhile.
pub(crate) async fn await_turn(origin: &Origin, request: &mut v1::ProduceRequest) {
    let Some(Payer { account, .. }) = client_of(origin) else {
        return;
    };
    let timeout_ms = match request.timeout_ms {
        0 => PRODUCE_TIMEOUT_MS_DEFAULT,
        millis => millis.min(PRODUCE_TIMEOUT_MS_DEFAULT),
    };
    let max_delay = MaxDelay {
        payment: Duration::from_millis((timeout_ms / 2).into()),
        ..MaxDelay::UNLIMITED
    };
    let since = request
        .first_sent_ms_ago
        .map(|age_ms| (age_ms, Instant::now()));
    let bytes = request.payload.as_ref().map_or(0, written_bytes);
    account.pace(Rate::Requests, 1).await;
    // Without a maximum delay, no request is refused.
    let _ = account.admit(Rate::Write, bytes as u64, max_delay).await;
    request.first_sent_ms_ago =
        since.map(|(age_ms, at)| age_ms.saturating_add(at.elapsed().as_millis() as u64));
}

/// The value of `ProduceResponse.throttle_ms`.
pub(crate) fn throttle_ms(origin: &Origin) -> u32 {
    let debt = |payer: &Payer| {
        payer
            .account
            .debt(Rate::Write)
            .max(payer.account.debt(Rate::Requests))
    };
    let millis = client_of(origin).map_or(0, |payer| debt(payer).as_micros().div_ceil(1_000));
    u32::try_from(millis).unwrap_or(u32::MAX)
}

/// The size that counts against quotas.
pub(crate) fn written_bytes(payload: &Payload) -> usize {
    match payload {
        Payload::Batch(batch) => batch.len(),
        Payload::Positioned(positioned) => positioned.batch.len(),
        Payload::Records(plain) => {
            let sizes = plain.records.iter().map(record_bytes);
            sizes.map(|bytes| bytes + RECORD_OVERHEAD_BYTES).sum()
        }
    }
}

fn client_of(origin: &Origin) -> Option<&Payer> {
    origin.payer().filter(|payer| payer.is_grpc_client)
}
