//! Slows down a client that exceeds a quota.
//!
//! A response says in `throttle_time_ms` how long the client should pause. Java's clients do, and librdkafka does not. So the
//! node also stops reading the connection, and a request that arrives too early waits.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use flotilla_client::ClientError;
use flotilla_ingress::{Allowance, MaxDelay, Rate, Seat};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use crate::codec::apis::Api;

/// Maximum time for which a connection is not read, because heartbeats can share it. The debt remains.
const MUTE_MAX: Duration = Duration::from_secs(5);
/// Maximum time that the request of an idempotent producer waits. After 30 s, it would be sent again, and be paid for twice.
const PRODUCE_WAIT_MAX: Duration = Duration::from_secs(20);

/// The state of one connection.
#[derive(Default)]
pub(crate) struct Throttle {
    pub(super) seat: Seat,
    paused_until: Mutex<Option<Instant>>,
    /// The latest produce request had `acks=0`.
    is_unacknowledged: AtomicBool,
    /// It has met or left a debt, so further ones may wait in the sockets.
    is_in_debt: AtomicBool,
    /// Produce requests do not wait for their turn.
    reads_ahead: AtomicBool,
    /// The bytes that were read ahead, and are not counted against the quota yet.
    owed_bytes: AtomicUsize,
}

impl Throttle {
    /// Waits until the connection may be read again. A request that is not read takes no memory of the node.
    pub(crate) async fn pause(&self) {
        let until = self.paused_until.lock().take();
        if let Some(until) = until {
            sleep_until(until).await;
        }
    }

    pub(crate) fn on_produce(&self, acks: i16) {
        self.is_unacknowledged.store(acks == 0, Ordering::Relaxed);
    }

    /// Whether the client produces with `acks=0`, and so does not learn of a loss.
    pub(crate) fn is_unacknowledged(&self) -> bool {
        self.is_unacknowledged.load(Ordering::Relaxed)
    }

    /// Whether a quota delays such a client.
    pub(crate) fn delays_unacknowledged(&self) -> bool {
        self.is_unacknowledged() && self.is_in_debt.load(Ordering::Relaxed)
    }

    /// Lets produce requests pass before their turn. The request after them pays their debt.
    pub(crate) fn start_reading_ahead(&self) {
        self.reads_ahead.store(true, Ordering::Relaxed);
    }

    pub(crate) fn stop_reading_ahead(&self) {
        self.reads_ahead.store(false, Ordering::Relaxed);
    }

    /// Pays in slices, so that the other connections of the principal get their turns between them.
    async fn repay(&self, allowance: &Allowance<'_>) {
        while let owed @ 1.. = self.owed_bytes.load(Ordering::Relaxed) {
            let per_second = allowance
                .limit(Rate::Write)
                .and_then(|limit| usize::try_from(limit).ok());
            let slice = owed.min(per_second.unwrap_or(owed));
            allowance.pace(Rate::Write, slice).await;
            self.owed_bytes.fetch_sub(slice, Ordering::Relaxed);
        }
    }

    /// What the connection still owes when it ends.
    pub(crate) fn take_owed_bytes(&self) -> usize {
        self.owed_bytes.swap(0, Ordering::Relaxed)
    }

    /// Waits for the turn of a produce request. `timeout` is `None` if a refusal could lose or reorder records.
    pub(crate) async fn admit_produce(
        &self,
        allowance: &Allowance<'_>,
        bytes: usize,
        timeout: Option<Duration>,
    ) -> Result<(), ClientError> {
        if self.reads_ahead.load(Ordering::Relaxed) {
            allowance.take_ahead(Rate::Requests, 1);
            self.owed_bytes.fetch_add(bytes, Ordering::Relaxed);
            return Ok(());
        }
        let had_debt =
            !produce_debt(allowance).is_zero() || self.owed_bytes.load(Ordering::Relaxed) > 0;
        self.repay(allowance).await;
        let max_delay = MaxDelay {
            queue: timeout.map_or(Duration::MAX, |timeout| timeout.min(PRODUCE_WAIT_MAX)),
            payment: Duration::ZERO,
        };
        allowance.pace(Rate::Requests, 1).await;
        let admitted = allowance.admit(Rate::Write, bytes, max_delay).await;
        let debt = produce_debt(allowance);
        self.is_in_debt
            .store(had_debt || !debt.is_zero(), Ordering::Relaxed);
        if !debt.is_zero() {
            *self.paused_until.lock() = Some(Instant::now() + debt.min(MUTE_MAX));
        }
        admitted
    }
}

/// The throttle time of a produce response.
pub(crate) fn produce_debt(allowance: &Allowance<'_>) -> Duration {
    allowance
        .debt(Rate::Write)
        .max(allowance.debt(Rate::Requests))
}

/// Waits for the turn of any other request, and returns its throttle time.
pub(crate) async fn admit_request(allowance: &Allowance<'_>, api: Api) -> Duration {
    if is_free(api) {
        return Duration::ZERO;
    }
    allowance.pace(Rate::Requests, 1).await;
    allowance.debt(Rate::Requests)
}

/// How many bytes a fetch may read: what the quota allows in a second, or nothing while its debt is large.
pub(crate) async fn fetch_bytes_max(allowance: &Allowance<'_>) -> usize {
    let Some(limit) = allowance.limit(Rate::Read) else {
        return usize::MAX;
    };
    let excess = allowance.debt(Rate::Read).saturating_sub(MUTE_MAX);
    allowance
        .await_credit(Rate::Read, excess.min(MUTE_MAX))
        .await;
    match excess > MUTE_MAX {
        true => 0,
        false => limit.try_into().unwrap_or(usize::MAX),
    }
}

/// If these requests were late, members would lose their partitions, records would be read twice, and open transactions
/// would hold readers back. The requests about quotas let an administrator lift one.
const fn is_free(api: Api) -> bool {
    matches!(
        api,
        Api::JoinGroup
            | Api::SyncGroup
            | Api::Heartbeat
            | Api::LeaveGroup
            | Api::ConsumerGroupHeartbeat
            | Api::ShareGroupHeartbeat
            | Api::ShareAcknowledge
            | Api::OffsetCommit
            | Api::AddOffsetsToTxn
            | Api::TxnOffsetCommit
            | Api::EndTxn
            | Api::DescribeClientQuotas
            | Api::AlterClientQuotas
    )
}
