//! What only Flotilla's own crates use. It is not part of the client's contract, and can change in any release.

mod admin;
pub mod backups;
pub mod kafka_admin;
pub mod kafka_transactions;
pub mod share_groups;
pub mod subjects;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
pub use flotilla_protocol::v1::CommittedOffset;
pub use flotilla_protocol::{InternalUse, SCHEDULED_TOPIC, group_names};
use flotilla_protocol::{MissingMajority, OffsetSpec, v1};
use flotilla_types::{PartitionIndex, TopicId, TopicName};

pub use self::admin::{
    NearReplicas, committed_offsets, describe_topic_with_keys, find_near_replicas, history_for,
    list_append_times, list_kafka_nodes_with_zones, list_lagging_replicas,
    list_topics_with_internal, may, read_owned_connector, read_owned_subscription,
    watch_owned_connectors, watch_owned_subscriptions,
};
use crate::admin::{
    ClusterDescription, ConnectorDetails, ConnectorOffset, ConnectorState, DeliveryTrace,
    Replication, RequestOutcome, SubscriptionState, WorkOwner,
};
pub use crate::administration::owners::OwnerRights;
pub use crate::fetch::BatchOwners;
use crate::{
    Admin, Client, ClientError, Consumer, ConsumerRecord, FetchOptions, FetchedRecords, StaleReads,
};

/// The client that `admin` belongs to.
pub fn client_of(admin: &Admin) -> Client {
    let core = Arc::clone(admin.core());
    Client { core }
}

/// The account of the caller in the node's pool for computations.
pub fn compute_share(client: &Client) -> flotilla_compute::Share {
    client.core.channels.compute_share()
}

/// Lets a client inside a node, and all that are derived from it, notice added partitions at once.
pub fn follow_partition_counts(
    client: &Client,
    count_of: impl Fn(&TopicName) -> Option<u32> + Send + Sync + 'static,
) {
    client
        .core
        .channels
        .local_counts
        .get_or_init(|| Box::new(count_of));
}

/// Reports a read to the observer of this task, if there is one.
pub fn note_stale_read(missing: &MissingMajority) {
    StaleReads::note(missing);
}

/// Like [`Consumer::assign`], but only for the topic with this id. Another topic with the same name is not read.
pub fn assign_in(
    consumer: &mut Consumer,
    topic: (&TopicName, TopicId),
    partition: PartitionIndex,
    start: OffsetSpec,
) {
    consumer.assign_in(topic, partition, start);
}

/// Like [`Consumer::poll`], but returns the rest of one batch, so that the consumer keeps no decoded records.
pub async fn poll_batch(consumer: &mut Consumer) -> Result<Vec<ConsumerRecord>, ClientError> {
    consumer.poll_batch().await
}

/// Like [`Client::fetch`], and tells who has written the records.
pub async fn fetch_with_owners(
    client: &Client,
    options: FetchOptions,
) -> Result<(FetchedRecords, BatchOwners), ClientError> {
    crate::fetch::fetch_with_owners(&client.core, options).await
}

pub fn owner_rights(owner: &WorkOwner) -> &OwnerRights {
    &owner.rights
}

/// The number that selects the defaults of a connector's properties.
pub fn connector_generation(details: &ConnectorDetails) -> u32 {
    details.generation
}

pub fn read_connector_offset(offset: v1::ConnectorOffset) -> ConnectorOffset {
    ConnectorOffset::from_message(offset)
}

/// The state as a message, so that the caller can add the fields that [`ConnectorState`] does not have.
pub fn write_connector_state(state: &ConnectorState) -> v1::ConnectorState {
    state.to_message()
}

/// The message of [`SubscriptionState::to_report`], with the outcomes of requests by their numbers.
pub fn subscription_report(
    state: &SubscriptionState,
    outcomes: &BTreeMap<u64, RequestOutcome>,
) -> v1::SubscriptionState {
    state.to_message(outcomes)
}

/// Like [`DeliveryTrace::to_answer`], with the error of the filter.
pub fn trace_reply(trace: &DeliveryTrace, filter_error: Option<String>) -> Bytes {
    trace.to_reply(filter_error)
}

/// The replication that follows from a description alone, as in a cluster of an earlier release.
pub fn replication_by_entries(cluster: &ClusterDescription) -> Replication {
    Replication::by_entries(cluster)
}
