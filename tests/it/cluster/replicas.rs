//! Replication factors change, replicas are chosen, and zones are respected. No record is lost.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use flotilla_client::admin::{Reassignment, ReplicaGoal};
use flotilla_client::{
    ApplyOptions, Client, ConsumerConfig, ErrorCode, NewTopic, NodeId, OffsetSpec, PartitionName,
    PlacementGoal, PlacementOptions, ProducerConfig, ProducerRecord, Publication, TopicName,
};
use flotilla_harness::cluster::{Cluster, ClusterOptions, CommandOutcome, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::http::{HttpRequest, ask, get};
use flotilla_harness::phase::phase;
use flotilla_harness::replicas::wait_until_settled;
use flotilla_harness::workload::{Writing, read_whole, write};
use futures::future::{Either, select};
use kafka_protocol::messages::MetadataRequest;

use crate::kafka::protocol::{Connection, connect_to_leader, fetch, text};
use crate::security::access::Guarded;
use crate::support::retries::AdminRetries;
use crate::support::topics::{FIRST, create, name};

const TIMEOUT: Duration = Duration::from_secs(30);

fn nodes(ids: &[u64]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId::new).collect()
}

async fn reach(client: &Client, goal: &ReplicaGoal) {
    let options = PlacementOptions::default();
    client.admin().change_replicas(goal, options).await.unwrap();
    wait_until_settled(client).await;
}

/// The replication factor, and the numbers of replicas that the partitions have.
async fn sizes(client: &Client, topic: &TopicName) -> (u32, Vec<usize>) {
    let topic = client.admin().describe_topic(topic).await.unwrap();
    let counts = topic.partitions.iter().map(|one| one.replicas.len());
    let counts: BTreeSet<_> = counts.collect();
    (topic.replication_factor, counts.into_iter().collect())
}

async fn run(cluster: &Cluster, command: &str) -> CommandOutcome {
    let line = format!("{command} {}", cluster.bootstrap_argument());
    flotilla(&line.split(' ').collect::<Vec<_>>(), "").await
}

/// Writes for as long as `story` runs, and then checks all records.
async fn write_during(client: &Client, topic: &TopicName, story: impl Future<Output = ()>) {
    const BURST: u64 = 50;
    let mut story = pin!(story);
    let (mut histories, mut is_over) = (Vec::new(), false);
    while !is_over {
        let writing = Writing {
            topic: topic.clone(),
            producer: histories.len() as u32 + 1,
            record_count: BURST,
            value_bytes: 100,
            key_count: 10,
        };
        let burst = Box::pin(write(client, &writing, ProducerConfig::default(), |_| ()));
        let history = match select(burst, story.as_mut()).await {
            Either::Left((history, _)) => history,
            Either::Right(((), burst)) => {
                is_over = true;
                burst.await
            }
        };
        histories.push(history.unwrap());
    }
    let mut all = histories.pop().unwrap();
    let written = BURST * (histories.len() as u64 + 1);
    for history in histories {
        all.merge(history);
    }
    for reading in read_whole(client, topic).await.unwrap() {
        all.note_reading(reading);
    }
    assert_eq!(all.acknowledged_count() as u64, written);
    all.assert_promise_kept();
}

/// Goal: one node grows to three, and replication factors go up and down during writes, each with its own rights.
#[tokio::test(flavor = "multi_thread")]
async fn replication_factors_change_during_writes() {
    let mut guarded = Guarded::start(1).await;
    let client = guarded.client(&guarded.administrator).await.unwrap();
    let (admin, orders, cache) = (client.admin(), name("orders"), name("cache"));
    let topic = NewTopic::new(orders.clone()).partitions(2);
    admin.create_topic_retrying(topic).await.unwrap();
    create(&client, &cache, 1, 1).await;
    let key = admin.create_key_retrying("shop").await.unwrap();
    let rules = vec!["key:shop alter topic:orders".to_owned()];
    admin.change_access_rules(rules, Vec::new()).await.unwrap();
    let key_file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&key_file, &guarded.administrator).unwrap();
    let key_path = format!("{:?}", key_file.path().display().to_string());
    let settings = [
        ("auth.enabled", "true".to_owned()),
        ("auth.bootstrap_key_file", key_path),
    ];
    let second = guarded.cluster.start_joining(&settings).await;
    let third = guarded.cluster.start_joining(&settings).await;
    let shop = guarded.client(&key).await.unwrap();

    let story = async {
        phase("add two nodes: only the chosen factor stays");
        for node in [second, third] {
            reach(&client, &ReplicaGoal::Nodes(PlacementGoal::AddNode(node))).await;
        }
        assert_eq!(sizes(&client, &orders).await, (3, vec![3]));
        let single = until("only cache is at risk", TIMEOUT, async || {
            let mut risks = admin.list_placement_risks().await.ok()??.groups;
            risks.pop().filter(|_| risks.is_empty())
        });
        assert!(single.await.is_single);

        phase("the owner of a topic changes its factor, and nothing else");
        let (owner, options) = (shop.admin(), PlacementOptions::default());
        let to_third = Reassignment::to(PartitionName::new(orders.clone(), FIRST), vec![third]);
        let reassign = ReplicaGoal::Reassign(vec![to_third]);
        let both = ReplicaGoal::ReplicationFactor(vec![orders.clone(), cache.clone()], 3);
        for goal in [&both, &ReplicaGoal::ReplicationFactorOfAll(3), &reassign] {
            let refused = owner.change_replicas(goal, options).await.unwrap_err();
            assert_eq!(refused.code(), ErrorCode::PermissionDenied);
        }
        let factor = |factor| ReplicaGoal::ReplicationFactor(vec![orders.clone()], factor);
        let refused = owner.change_replicas(&factor(4), options).await;
        assert_eq!(refused.unwrap_err().code(), ErrorCode::NotEnoughNodes);
        owner.change_replicas(&factor(1), options).await.unwrap();
        until("the replicas are deleted", TIMEOUT, async || {
            owner.list_moves(&[]).await.ok()?.is_empty().then_some(())
        })
        .await;
        assert_eq!(sizes(&client, &orders).await, (1, vec![1]));

        phase("move the only replica, and grow by a manifest");
        reach(&client, &reassign).await;
        let described = admin.describe_topic(&orders).await.unwrap();
        assert_eq!(described.partitions[0].replicas, [third]);
        let mut manifest = admin.export_manifest().await.unwrap().manifest;
        for topic in &mut manifest.topics {
            topic.replication_factor = Some(3);
        }
        let options = ApplyOptions::default();
        admin.apply_manifest(&manifest, &options).await.unwrap();
        wait_until_settled(&client).await;
        assert_eq!(sizes(&client, &orders).await, (3, vec![3]));
    };
    write_during(&client, &orders, Box::pin(story)).await;
    let risks = admin.list_placement_risks().await.unwrap().unwrap();
    assert_eq!(risks.groups, []);
}

/// Goal: a cluster in three zones survives the loss of one. Chosen replicas that break the rule are reported and repaired,
/// and consumers read from their own zone.
#[tokio::test(flavor = "multi_thread")]
async fn cluster_survives_the_loss_of_a_zone() {
    let options = ClusterOptions {
        node_count: 4,
        settings: vec![("listen.kafka", String::new())],
    };
    let mut cluster = Cluster::start_prepared(options, |node| {
        let zone = ["a", "a", "b", "c"][node.id().get() as usize - 1];
        node.set_environment(&[("FLOTILLA_NODE_ZONE", zone)]);
    })
    .await;
    let client = cluster.client().await;
    create(&client, &name("payments"), 4, 3).await;

    phase("choose two replicas in one zone");
    let created = run(&cluster, "topic create orders --replicas 1,2,3").await;
    assert!(created.stderr.contains("loss of zone a"), "{created:?}");
    let doctor = run(&cluster, "doctor").await;
    assert!(doctor.stdout.contains("loss of zone a"), "{doctor:?}");
    read_from_zone_b(&cluster, &client).await;

    phase("repair it");
    let body = r#"{"partitions": [{"topic": "orders", "partition": 0, "replicas": [1, 3, 9]}]}"#;
    let request = HttpRequest::post("/v1/cluster/moves", body);
    let request = request.header("content-type", "application/json");
    let refused = ask(&cluster.nodes()[0].http_address(), &request).await;
    assert_eq!(refused.unwrap().json()["code"], "UNKNOWN_NODE");
    let repaired = run(&cluster, "cluster rebalance --yes --wait").await;
    assert_eq!(repaired.code, Some(0), "{repaired:?}");
    until("no group depends on one zone", TIMEOUT, async || {
        let risks = client.admin().list_placement_risks().await.ok()??;
        risks.groups.is_empty().then_some(())
    })
    .await;

    phase("lose zone a");
    for node in nodes(&[1, 2]) {
        cluster.node_mut(node).kill();
    }
    cluster.wait_for_leaders(&client).await;
    until("a topic can be created", TIMEOUT, async || {
        let topic = NewTopic::new(name("later"));
        match client
            .admin()
            .create_assigned_topic(topic, &[nodes(&[3])])
            .await
        {
            Err(error) if error.code() != ErrorCode::TopicExists => None,
            _ => Some(()),
        }
    })
    .await;
}

/// Node 3 is the only one in zone b, and follows `orders/0`.
async fn read_from_zone_b(cluster: &Cluster, client: &Client) {
    phase("read from the own zone");
    let (orders, near) = (name("orders"), cluster.node(NodeId::new(3)));
    let record = ProducerRecord::new(orders.clone(), "near");
    client.publish_one(Publication::new(record)).await.unwrap();
    let (admin, first) = (client.admin(), NodeId::new(1));
    admin.transfer_leader(&orders, FIRST, first).await.unwrap();
    let (mut leader, topic) = connect_to_leader(cluster).await;
    let request = MetadataRequest::default().with_topics(Some(Vec::new()));
    let brokers = leader.ask(12, &request).await.brokers;
    let third = brokers.iter().find(|broker| broker.node_id == 3).unwrap();
    assert_eq!(third.rack, Some(text("b")));
    let from = async |connection: &mut Connection, version, rack, offset| {
        let request = fetch(&topic, version, offset).with_rack_id(text(rack));
        let mut response = connection.ask(version, &request).await;
        let read = response.responses.remove(0).partitions.remove(0);
        let has_records = read.records.is_some_and(|records| !records.is_empty());
        (read.error_code, read.preferred_read_replica.0, has_records)
    };
    for version in [11, 13] {
        assert_eq!(from(&mut leader, version, "b", 0).await, (0, 3, false));
    }
    assert_eq!(from(&mut leader, 13, "a", 0).await, (0, -1, true));
    assert_eq!(from(&mut leader, 13, "elsewhere", 0).await, (0, -1, true));
    assert_eq!(from(&mut leader, 13, "b", 9).await, (1, -1, false));

    let served = async || {
        let metrics = get(&near.http_address(), "/metrics").await.unwrap().text();
        let mut lines = metrics.lines();
        let count =
            lines.find_map(|line| line.strip_prefix("flotilla_broker_fetch_records_total "));
        count.map_or(0, |count| count.parse::<u64>().unwrap())
    };
    let before = served().await;
    let consumer = client.in_zone("b").consumer(ConsumerConfig::default());
    let mut consumer = consumer.unwrap();
    consumer.assign(&orders, FIRST, OffsetSpec::Earliest);
    assert_eq!(consumer.poll(1).await.unwrap().len(), 1);
    assert!(served().await > before);
    let mut follower = Connection::open(&near.kafka_address()).await;
    assert_eq!(from(&mut follower, 13, "b", 0).await, (0, -1, true));
}
