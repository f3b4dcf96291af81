//! Keeps the records that wait for HTTP clients within the memory budget.
//!
//! The size of compressed records is only known after they are decoded. If they do not fit then, they are dropped, and read again
//! when there is room for them.

use std::time::Duration;

use flotilla_client::{ConsumerRecord, ErrorCode};
use flotilla_net::ConnectionHandle;
use flotilla_net::memory::{Lease, Reservation, budget};
use tokio::time::timeout;

use super::all_partitions::record_bytes;
use crate::problem::Problem;

/// Less is not counted, so that small reads never wait.
const COUNTED_BYTES_MIN: usize = 128 << 10;
const WAIT_MAX: Duration = Duration::from_secs(30);

/// The answer to a request for memory.
pub(super) enum Room {
    /// The lease must live as long as the records.
    Granted(Option<Lease>),
    /// Drop the records, wait, and read them again.
    Queued(Wait),
}

pub(super) struct Wait(Reservation);

impl Room {
    pub(super) async fn for_records(
        records: &[ConsumerRecord],
        connection: Option<&ConnectionHandle>,
    ) -> Self {
        let bytes = bytes_of(records);
        if bytes < COUNTED_BYTES_MIN {
            return Self::Granted(None);
        }
        let reservation = budget().http_records.reserve(bytes, connection);
        match reservation.is_queued() {
            true => Self::Queued(Wait(reservation)),
            false => Self::Granted(Some(reservation.await)),
        }
    }
}

impl Wait {
    pub(super) async fn lease(self) -> Result<Lease, Problem> {
        timeout(WAIT_MAX, self.0).await.map_err(|_| {
            let detail = "this node has no memory for the records, because other readers are slow: try again, or use another node";
            Problem::of_code(ErrorCode::Overloaded, detail.to_owned())
        })
    }
}

/// Memory for records that are kept while further ones are read. `None` if memory is short.
pub(super) fn spare_room(records: &[ConsumerRecord]) -> Option<Lease> {
    let (budget, bytes) = (budget(), bytes_of(records));
    match bytes {
        _ if budget.responses.is_short() => None,
        ..COUNTED_BYTES_MIN => Some(budget.http_records.charge(bytes, None)),
        _ => budget.http_records.reserve_spare(bytes, None),
    }
}

/// Counts decoded records, whose size was not known when the stored ones got their room.
pub(super) fn charge_for(bytes: usize, connection: Option<&ConnectionHandle>) -> Option<Lease> {
    (bytes >= COUNTED_BYTES_MIN).then(|| budget().http_records.charge(bytes, connection))
}

pub(super) fn bytes_of(records: &[ConsumerRecord]) -> usize {
    size_of_val(records) + records.iter().map(record_bytes).sum::<usize>()
}
