//! Expires the message IDs and producers of quiet partitions, and reports tables that are nearly full.

use flotilla_raft::{MemoryPool, Partition};
use flotilla_state::limits::PRODUCER_EXPIRY_MS;
use flotilla_state::metadata::{FormatLevel, Restore, Topic};
use flotilla_state::partition::{IdleLimits, TableSize};
use flotilla_types::{PartitionId, Timestamp};
use metrics::{Unit, describe_gauge, gauge};
use tokio::time::timeout;

use super::STEP_TIMEOUT;
use crate::core::node::Node;

const LEVEL: FormatLevel = FormatLevel::new(4);
/// Appends also remove what has expired. While there is room, a command of its own waits this long for one.
const GRACE_MS: u64 = 60_000;
/// Replaces the usual expiry while memory is short. It is well above the delivery timeouts of clients.
const SHORT_PRODUCER_EXPIRY_MS: u64 = 15 * 60 * 1_000;

const NEARLY_FULL: &str = "deduplication-nearly-full";
const FULL: &str = "deduplication-full";
const USED_BYTES: &str = "flotilla_broker_deduplication_memory_bytes";
const LIMIT_BYTES: &str = "flotilla_broker_deduplication_memory_limit_bytes";

pub(super) fn describe_metrics() {
    describe_gauge!(
        USED_BYTES,
        Unit::Bytes,
        "Memory for the message ids or the producers of all replicas of the node"
    );
    describe_gauge!(
        LIMIT_BYTES,
        Unit::Bytes,
        "Memory that each of these two tables may use, according to broker.deduplication_memory_bytes"
    );
}

pub(super) async fn forget_idle(node: &Node, topic: &Topic, partition: &Partition) {
    if node.state().format_level() < LEVEL {
        return;
    }
    let memory = node.raft.table_memory();
    let limits = IdleLimits {
        message_id_ms: topic.config.deduplication_window_ms,
        producer_ms: if is_short(&memory.producers) {
            SHORT_PRODUCER_EXPIRY_MS
        } else {
            PRODUCER_EXPIRY_MS
        },
    };
    // The clock of a partition that is being restored must stay at the times of its old records.
    let now = if node.agreed_time.is_agreed() && !Restore::is_hidden(topic) {
        node.deletion_time().get()
    } else {
        Timestamp::from_millis(0)
    };
    let grace_ms = if is_short(&memory.message_ids) {
        0
    } else {
        GRACE_MS
    };
    let is_due =
        partition.needs_upgrade() || partition.has_idle(limits, now.minus_millis(grace_ms));
    if is_due
        && let Ok(Err(error)) = timeout(STEP_TIMEOUT, partition.forget_idle(limits, now)).await
    {
        tracing::debug!(group = %partition.raft_group(), %error, "cannot forget old message ids and producers");
    }
}

pub(super) fn report(node: &Node) {
    let state = node.state();
    let replicas: Vec<_> = state
        .partitions_on(node.id)
        .filter_map(|(id, placed)| Some((id, node.raft.partition(placed.raft_group)?)))
        .collect();
    let name_of = |id: PartitionId| {
        Some(format!(
            "partition {} of topic {}",
            id.index,
            state.topic(id.topic)?.name
        ))
    };
    for table in [Table::MessageIds, Table::Producers] {
        let pool = table.pool(node);
        gauge!(USED_BYTES, "table" => table.label()).set(pool.used_bytes() as f64);
        gauge!(LIMIT_BYTES, "table" => table.label()).set(pool.limit_bytes() as f64);
        let sizes = replicas
            .iter()
            .map(|(id, partition)| (*id, table.size(partition)));
        let largest = sizes.max_by_key(|(_, size)| size.count);
        let problem = largest.and_then(|(id, size)| {
            table.problem(pool.used_bytes(), pool.limit_bytes(), &name_of(id)?, size)
        });
        let conditions = node.raft.conditions();
        for kind in [NEARLY_FULL, FULL] {
            match &problem {
                Some((found, message)) if *found == kind => {
                    conditions.raise(kind, table.label(), message.clone())
                }
                _ => conditions.clear(kind, table.label()),
            }
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Table {
    MessageIds,
    Producers,
}

impl Table {
    const fn label(self) -> &'static str {
        match self {
            Self::MessageIds => "message_ids",
            Self::Producers => "producers",
        }
    }

    fn pool(self, node: &Node) -> &MemoryPool {
        let memory = node.raft.table_memory();
        match self {
            Self::MessageIds => &memory.message_ids,
            Self::Producers => &memory.producers,
        }
    }

    fn size(self, partition: &Partition) -> TableSize {
        match self {
            Self::MessageIds => partition.message_ids_size(),
            Self::Producers => partition.producers_size(),
        }
    }

    /// The kind and the message of the condition. `largest` is the table of `partition`.
    fn problem(
        self,
        used_bytes: usize,
        limit_bytes: usize,
        partition: &str,
        largest: TableSize,
    ) -> Option<(&'static str, String)> {
        let TableSize {
            count, count_max, ..
        } = largest;
        // A batch is refused as a whole, so the count may stay a little below its limit.
        let refuses_ids = self == Self::MessageIds && count >= count_max - count_max / 100;
        let (kind, effect) = if used_bytes >= limit_bytes || refuses_ids {
            (FULL, "new ones are refused")
        } else if is_near(count, count_max) && self == Self::Producers {
            (
                NEARLY_FULL,
                "a full partition forgets the one that has been idle longest",
            )
        } else if is_near(used_bytes, limit_bytes) || is_near(count, count_max) {
            (NEARLY_FULL, "new ones will be refused at the limit")
        } else {
            return None;
        };
        let noun = self.label().replace('_', " ");
        let percent = used_bytes * 100 / limit_bytes;
        let message = format!(
            "{noun} take {percent}% of their memory (broker.deduplication_memory_bytes), and {partition} has the most, {count} of {count_max}: {effect}"
        );
        Some((kind, message))
    }
}

fn is_short(pool: &MemoryPool) -> bool {
    is_near(pool.used_bytes(), pool.limit_bytes())
}

const fn is_near(used: usize, limit: usize) -> bool {
    used >= limit - limit / 5
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_begin_at_80_percent_of_either_limit() {
        for (table, used_bytes, count, expected) in [
            (Table::MessageIds, 79, 799, None),
            (Table::MessageIds, 80, 1, Some(NEARLY_FULL)),
            (Table::MessageIds, 1, 800, Some(NEARLY_FULL)),
            (Table::MessageIds, 1, 1_000, Some(FULL)),
            (Table::Producers, 1, 1_000, Some(NEARLY_FULL)),
            (Table::Producers, 100, 1, Some(FULL)),
        ] {
            let size = TableSize {
                count,
                count_max: 1_000,
                memory_bytes: 0,
            };
            let problem = table.problem(used_bytes, 100, "orders", size);
            assert_eq!(problem.map(|(kind, _)| kind), expected);
        }
    }
}
