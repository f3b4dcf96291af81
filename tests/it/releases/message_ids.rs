//! Subscriptions that the last release has delivered. `make test-upgrade` runs this test.

use std::collections::BTreeSet;

use flotilla_client::ProducerRecord;
use flotilla_harness::cluster::{Cluster, ClusterOptions, flotilla_binary};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::{Endpoint, Reply};
use flotilla_harness::phase::phase;

use super::rolling_upgrade::{released_binary, released_format_level};
use crate::push::delivery::{QUICK, TIMEOUT, publish, subscription};
use crate::support::topics::{create, name};

/// Goal: a message that waits for a retry keeps its id, and later messages get unique ones.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of the last release: make test-upgrade"]
async fn rolling_upgrade_keeps_the_id_of_a_message_in_retry() {
    let options = ClusterOptions {
        node_count: 1,
        settings: vec![("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned())],
    };
    let mut cluster =
        Cluster::start_prepared(options, |node| node.use_binary(released_binary())).await;
    let (client, topic) = (cluster.client().await, name("orders"));
    create(&client, &topic, 1, 1).await;
    let endpoint =
        Endpoint::start(|request| Reply::Status(if request.text() == "early" { 500 } else { 200 }))
            .await;
    let config = [&QUICK[..], &[("max_attempts", "1000")]].concat();
    let new = subscription("billing", &topic, &endpoint, &config);
    client.admin().create_subscription(new).await.unwrap();
    publish(&client, vec![ProducerRecord::new(topic.clone(), "early")]).await;
    until("it is retried", TIMEOUT, async || {
        (endpoint.received_count() > 1).then_some(())
    })
    .await;

    phase("the upgrade");
    let id = cluster.nodes()[0].id();
    cluster.node_mut(id).stop().await;
    cluster.node_mut(id).use_binary(flotilla_binary());
    cluster.start_all().await;
    let client = cluster.client_after_failover().await;
    until("a new message has a suffix", TIMEOUT, async || {
        publish(&client, vec![ProducerRecord::new(topic.clone(), "late")]).await;
        let mut received = endpoint.received().into_iter();
        received.find(|request| request.header("x-kb-messageid").split('/').count() == 4)
    })
    .await;
    endpoint.decide(|_| Reply::Status(200));
    until("the first message is accepted", TIMEOUT, async || {
        endpoint.accepted().remove("early")
    })
    .await;
    let received = endpoint.received();
    let early = received.iter().filter(|request| request.text() == "early");
    let ids = early.map(|request| {
        (
            request.header("webhook-id"),
            request.header("x-kb-messageid"),
        )
    });
    let ids: BTreeSet<_> = ids.collect();
    assert_eq!(ids.len(), 1, "{ids:?}");
    if released_format_level() < 2 {
        // Those releases send no suffix.
        assert_eq!(ids, [("orders_0_0", "orders/0/0")].into());
    }
}
