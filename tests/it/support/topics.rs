//! Helper functions for topics in tests.

use flotilla_client::{
    Client, NewTopic, PartitionIndex, ProducerRecord, Publication, TopicDescription, TopicName,
};

use crate::support::retries::AdminRetries;

pub(crate) const FIRST: PartitionIndex = PartitionIndex::new(0);

pub(crate) fn name(text: &str) -> TopicName {
    TopicName::parse(text).unwrap()
}

/// Creates a topic with these numbers of partitions and replicas.
pub(crate) async fn create(
    client: &Client,
    name: &TopicName,
    partitions: u32,
    replication_factor: u32,
) -> TopicDescription {
    let topic = NewTopic::new(name.clone())
        .partitions(partitions)
        .replication_factor(replication_factor);
    client.admin().create_topic_retrying(topic).await.unwrap()
}

/// Publishes each record with a random message id, so that the client retries after a kill or an election. The id adds a
/// header, and determines the partition of a record that has neither a key nor a partition.
pub(crate) async fn publish_with_ids(client: &Client, records: Vec<ProducerRecord>) {
    let publications = records
        .into_iter()
        .map(|record| Publication::new(record).message_id(rand::random::<u128>().to_string()))
        .collect();
    for outcome in client.publish(publications).await {
        outcome.unwrap();
    }
}
