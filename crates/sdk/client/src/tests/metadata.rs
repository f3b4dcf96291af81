//! The metadata of a client that has used many topics.

use std::time::Duration;

use flotilla_protocol::limits::TOPICS_PER_REQUEST_MAX;
use futures::future::try_join_all;

use crate::tests::fake_cluster::{FakeCluster, TOPIC, partition, topic};
use crate::{Client, TopicName};

async fn refresh(client: &Client) {
    let metadata = &client.core.metadata;
    let refreshed = metadata.refresh(metadata.version(), client.core.deadline());
    refreshed.await.unwrap();
}

#[tokio::test]
async fn internal_topics_are_found_among_more_topics_than_fit_into_a_request() {
    let cluster = FakeCluster::start(1, 1).await;
    let core = cluster.client().await.core;
    let mut names = Vec::new();
    for number in 0..=TOPICS_PER_REQUEST_MAX {
        let name = format!("_flotilla.subscription.{number}");
        cluster.state().add_topic(&name, 1);
        names.push(TopicName::parse(&name).unwrap());
    }
    let found = names
        .iter()
        .map(|name| core.metadata.topic_at_once(name, core.deadline()));
    try_join_all(found).await.unwrap();
}

#[tokio::test]
async fn deleted_topic_is_forgotten_until_it_is_needed_again() {
    let cluster = FakeCluster::start(1, 1).await;
    let client = cluster.client().await;
    let metadata = &client.core.metadata;
    metadata
        .topic(&topic(), client.core.deadline())
        .await
        .unwrap();
    cluster.state().topics.remove(TOPIC);
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(61)).await;
    tokio::time::resume();
    refresh(&client).await;
    refresh(&client).await;
    assert!(metadata.view().topic(&topic()).is_none());

    cluster.state().add_topic(TOPIC, 1);
    assert_eq!(metadata.route(&topic(), partition(0)), Ok(None));
    refresh(&client).await;
    assert!(metadata.route(&topic(), partition(0)).unwrap().is_some());
}
