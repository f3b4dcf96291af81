//! Watches the memory budget: reclaims memory from stalled clients, shrinks the pools near the limit, and reports both.

use std::time::Duration;

use flotilla_net::Conditions;
use flotilla_net::memory::{Pool, budget};
use metrics::{Counter, Gauge, counter, describe_counter, describe_gauge, gauge};
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use super::status::Status;
use crate::config::{MemoryConfig, ServerConfig};
use crate::machine_memory::anonymous_bytes;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Shorter waits are part of normal operation.
const LONG_WAIT: Duration = Duration::from_secs(2);
/// The same for replicas that catch up and for copies of tables, which take turns by design.
const LONG_BACKGROUND_WAIT: Duration = Duration::from_secs(60);
/// A shortage comes and goes, so it is shown for this long after it was last seen.
const SHORTAGE_PERIOD: Duration = Duration::from_secs(60);
/// The pools shrink above the first percentage of the limit, and grow again below the second.
const HIGH_PERCENT: u64 = 85;
const LOW_PERCENT: u64 = 75;

const EXHAUSTED: &str = "memory-exhausted";
const NEAR_LIMIT: &str = "memory-near-limit";

const LIMIT: &str = "flotilla_memory_limit_bytes";
const ANONYMOUS: &str = "flotilla_memory_anonymous_bytes";
const CAPACITY: &str = "flotilla_memory_pool_capacity_bytes";
const USED: &str = "flotilla_memory_pool_used_bytes";
const WAITING: &str = "flotilla_memory_pool_waiting_requests";
const CLOSED: &str = "flotilla_memory_closed_connections_total";

struct WatchedPool {
    pool: &'static Pool,
    capacity: Gauge,
    used: Gauge,
    waiting: Gauge,
    closed: Counter,
}

/// Sets the budget, which must happen before any other part of the node starts. The returned task watches it.
pub(super) fn start(
    config: &ServerConfig,
    status: &Status,
    stop: CancellationToken,
) -> impl Future<Output = Option<()>> + use<> {
    let MemoryConfig {
        limit_bytes,
        shared_bytes,
        ..
    } = config.memory;
    let to_usize = |bytes| usize::try_from(bytes).unwrap_or(usize::MAX);
    budget().set_limit(to_usize(limit_bytes), to_usize(shared_bytes));
    stop.run_until_cancelled_owned(check_regularly(limit_bytes, status.own_conditions.clone()))
}

async fn check_regularly(limit_bytes: u64, conditions: Conditions) {
    describe();
    gauge!(LIMIT).set(limit_bytes as f64);
    let anonymous = gauge!(ANONYMOUS);
    let pools: Vec<_> = budget().pools().map(WatchedPool::new).collect();
    let mut ticks = interval(CHECK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut is_throttled = false;
    loop {
        ticks.tick().await;
        for pool in &pools {
            pool.check(&conditions);
        }
        let used_bytes = anonymous_bytes().unwrap_or_default();
        anonymous.set(used_bytes as f64);
        let percent = if is_throttled {
            LOW_PERCENT
        } else {
            HIGH_PERCENT
        };
        if used_bytes > limit_bytes / 100 * percent {
            is_throttled = true;
            budget().throttle();
            let (used, limit) = (used_bytes >> 20, limit_bytes >> 20);
            let message = format!(
                "the node uses {used} of its {limit} MiB of memory, and serves fewer clients at a time"
            );
            conditions.raise(NEAR_LIMIT, "", message);
        } else if std::mem::take(&mut is_throttled) {
            budget().end_throttling();
            conditions.clear(NEAR_LIMIT, "");
        }
    }
}

impl WatchedPool {
    fn new(pool: &'static Pool) -> Self {
        let labels = [("pool", pool.name())];
        Self {
            pool,
            capacity: gauge!(CAPACITY, &labels),
            used: gauge!(USED, &labels),
            waiting: gauge!(WAITING, &labels),
            closed: counter!(CLOSED, &labels),
        }
    }

    fn check(&self, conditions: &Conditions) {
        let (closed, usage) = (self.pool.close_stalled(), self.pool.usage());
        self.capacity.set(usage.capacity_bytes as f64);
        self.used.set(usage.used_bytes as f64);
        self.waiting.set(usage.waiting_count as f64);
        self.closed.increment(closed.len() as u64);
        let background = [&budget().catch_up, &budget().connectors].map(Pool::name);
        let is_background = background.contains(&self.pool.name());
        let long_wait = if is_background {
            LONG_BACKGROUND_WAIT
        } else {
            LONG_WAIT
        };
        if closed.is_empty() && usage.longest_wait < long_wait {
            return;
        }
        let (name, mib) = (self.pool.name(), usage.capacity_bytes >> 20);
        let mut message = format!(
            "the {mib} MiB of the memory pool {name} were in use, and {} requests waited for up to {} ms",
            usage.waiting_count,
            usage.longest_wait.as_millis()
        );
        for (connection, bytes) in &closed {
            tracing::info!(client = %connection.address(), bytes, pool = name, "closed the connection of a stalled client to free its memory");
        }
        if let Some((connection, _)) = closed.first() {
            message += &format!(
                "; the connection of the stalled client {} was closed",
                connection.address()
            );
        }
        conditions.raise_for(EXHAUSTED, name, message, SHORTAGE_PERIOD);
    }
}

fn describe() {
    describe_gauge!(LIMIT, "Memory that the node may use: node.memory_bytes_max");
    describe_gauge!(
        ANONYMOUS,
        "Resident memory of the process without mapped files"
    );
    describe_gauge!(CAPACITY, "Size of a pool of the memory budget");
    describe_gauge!(USED, "Memory of a pool that is in use or reserved");
    describe_gauge!(WAITING, "Requests that wait for memory of a pool");
    describe_counter!(
        CLOSED,
        "Connections that were closed because their clients stalled while others waited for memory"
    );
}
