//! Leases as the messages of the API.

use std::collections::BTreeMap;

use flotilla_client::{ConsumerRecord, NodeId, Timestamp};
use flotilla_local::Demand;
use flotilla_protocol::v1;

use super::lease::Lease;
use super::receivers::Receivers;
use super::table::LeaseTable;
use crate::backlog::Message;
use crate::endpoint::position_id;
use crate::progress::{Ledger, Origin};

const DESCRIBED_LEASES_MAX: usize = 200;
const DESCRIBED_WORKERS_MAX: usize = 1_000;

/// The form of a message that a worker gets.
pub(super) fn record_for<'a>(message: &'a Message, demand: &Demand) -> &'a ConsumerRecord {
    if demand.wants_original {
        &message.record
    } else {
        message.delivered()
    }
}

pub(super) fn leased_message(lease: &Lease, demand: &Demand, receipt: String) -> v1::LeasedMessage {
    let record = record_for(&lease.message, demand);
    v1::LeasedMessage {
        receipt,
        alone: lease.grant.is_alone,
        id: position_id(record, lease.message.id_suffix),
        attempt: lease.grant.attempt,
        topic: record.topic.as_str().to_owned(),
        partition: record.partition.get(),
        offset: record.offset.get(),
        timestamp_ms: record.timestamp.as_millis(),
        key: record.key.clone(),
        value: record.value.clone(),
        headers: record
            .headers
            .iter()
            .cloned()
            .map(v1::Header::from)
            .collect(),
    }
}

pub(super) fn description(
    node: NodeId,
    table: &LeaseTable,
    receivers: &Receivers,
    ledger: &Ledger,
    now: Timestamp,
) -> v1::DescribeQueueResponse {
    let mut leases: Vec<_> = table.iter().collect();
    leases.sort_unstable_by_key(|lease| (lease.leased_at, lease.operation.place()));
    leases.truncate(DESCRIBED_LEASES_MAX);
    let sources = ledger.sources.iter();
    let sources = sources.filter(|(source, _)| source.origin == Origin::Topic);
    let partitions = sources.map(|(source, progress)| v1::QueuePartition {
        partition: source.partition.get(),
        first_unfinished_offset: progress.first_unfinished().get(),
        next_offset: progress.next.get(),
        open_messages: progress.open.len() as u64,
    });
    v1::DescribeQueueResponse {
        node: node.get(),
        workers: workers(table, receivers),
        leases: leases
            .into_iter()
            .map(|lease| queue_lease(lease, now))
            .collect(),
        partitions: partitions.collect(),
    }
}

fn queue_lease(lease: &Lease, now: Timestamp) -> v1::QueueLease {
    v1::QueueLease {
        partition: lease.message.record.partition.get(),
        offset: lease.message.record.offset.get(),
        attempt: lease.grant.attempt,
        worker: lease.worker.to_string(),
        leased_at_ms: lease.leased_at.as_millis(),
        expires_at_ms: lease.expires_at(now).as_millis(),
    }
}

fn workers(table: &LeaseTable, receivers: &Receivers) -> Vec<v1::QueueWorker> {
    let mut workers: BTreeMap<&str, v1::QueueWorker> = BTreeMap::new();
    for lease in table.iter() {
        workers.entry(&lease.worker).or_default().leased_messages += 1;
    }
    for (_, demand) in receivers.demands() {
        workers.entry(&demand.worker).or_default().waiting_calls += 1;
    }
    let named = workers.into_iter().map(|(name, worker)| v1::QueueWorker {
        name: name.to_owned(),
        ..worker
    });
    named.take(DESCRIBED_WORKERS_MAX).collect()
}
