//! Slows down a client that exceeds a quota.
//!
//! A response says in `throttle_time_ms` how long the client should pause. Java's clients do, and librdkafka does not. So the
//! node also stops reading the connection, and a request that arrives too early waits.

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
}

impl Throttle {
    /// Waits until the connection may be read again. A request that is not read takes no memory of the node.
    pub(crate) async fn pause(&self) {
        let until = self.paused_until.lock().take();
        if let Some(until) = until {
            sleep_until(until).await;
        }
    }

    /// Waits for the turn of a produce request. `timeout` is `None` if a refusal could lose or reorder records.
    pub(crate) async fn admit_produce(
        &self,
        allowance: &Allowance<'_>,
        bytes: usize,
        timeout: Option<Duration>,
    ) -> Result<(), ClientError> {
        let max_delay = MaxDelay {
            queue: timeout.map_or(Duration::MAX, |timeout| timeout.min(PRODUCE_WAIT_MAX)),
            payment: Duration::ZERO,
        };
        allowance.pace(Rate::Requests, 1).await;
        let admitted = allowance.admit(Rate::Write, bytes, max_delay).await;
        let debt = produce_debt(allowance);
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
            | Api::OffsetCommit
            | Api::AddOffsetsToTxn
            | Api::TxnOffsetCommit
            | Api::EndTxn
            | Api::DescribeClientQuotas
            | Api::AlterClientQuotas
    )
}
