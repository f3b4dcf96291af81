//! Which records a member of a share group gets, and when. Each of its sessions stands for its connection to one leader.

use std::time::Duration;

use flotilla_client::{Client, PartitionIndex, ProducerRecord};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use kafka_protocol::messages::ApiVersionsRequest;
use tokio::time::{Instant, timeout};

use super::share_groups::{ACCEPT, Member};
use super::worker::{Worker, new_queue};
use crate::kafka::protocol::{Connection, start, text};
use crate::push::delivery::{TIMEOUT, publish};
use crate::support::topics::{create, name};

const NOT_LEADER_OR_FOLLOWER: i16 = 6;
const CLOSING_EPOCH: i32 = -1;
const GROUP: [(&str, &str); 2] = [("share_group", "workers"), ("retry_delays_ms", "0,0,0,0")];

/// With the topic `jobs` of two partitions, and its queue.
async fn start_with_queue(nodes: u32) -> (Cluster, Client) {
    let cluster = start(nodes.into()).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 2, nodes).await;
    Worker::of_new_queue(&client, "work", &GROUP).await;
    (cluster, client)
}

async fn session(cluster: &Cluster, topic: &'static str, partition: i32) -> Member {
    let mut connection = Connection::open(&cluster.nodes()[0].kafka_address()).await;
    let like_franz_go = ApiVersionsRequest::default().with_client_software_name(text("kgo"));
    connection.ask(3, &like_franz_go).await;
    let mut member = Member::join_for(connection, "workers", topic)
        .await
        .unwrap();
    member.partition = partition;
    member
}

async fn add_jobs(client: &Client, topic: &str, partition: u32, count: usize) {
    let record = ProducerRecord::new(name(topic), "job").partition(PartitionIndex::new(partition));
    publish(client, vec![record; count]).await;
}

/// The offsets of one fetch.
async fn fetch(member: &mut Member) -> Vec<i64> {
    let response = member.fetch().await;
    assert_eq!(response.error_code, 0, "{response:?}");
    let ranges = &response.responses[0].partitions[0].acquired_records;
    ranges
        .iter()
        .flat_map(|range| range.first_offset..=range.last_offset)
        .collect()
}

async fn next_batch(member: &mut Member) -> Vec<i64> {
    until("a batch arrives", TIMEOUT, async || {
        Some(fetch(member).await).filter(|offsets| !offsets.is_empty())
    })
    .await
}

async fn expect_early_end(member: &mut Member) {
    let usual = std::mem::replace(&mut member.wait_ms, 10_000);
    let fetched = timeout(Duration::from_secs(5), fetch(member)).await;
    assert!(fetched.expect("the fetch ends early").is_empty());
    member.wait_ms = usual;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_holds_one_batch_and_is_sent_to_its_work() {
    let (cluster, client) = start_with_queue(1).await;
    let first = &mut session(&cluster, "jobs", 0).await;
    for (round, topic, partition) in [(0, "jobs", 1), (1, "mails", 0)] {
        if topic == "mails" {
            phase("the same holds for two topics");
            create(&client, &name(topic), 1, 1).await;
            let mut queue = new_queue("mailing", &GROUP);
            queue.topic = name(topic);
            client.admin().create_subscription(queue).await.unwrap();
        }
        assert!(fetch(first).await.is_empty());
        let second = &mut session(&cluster, topic, partition).await;
        add_jobs(&client, topic, partition.unsigned_abs(), 1).await;
        second.expect(&[(0, 1)]).await;
        add_jobs(&client, "jobs", 0, 1).await;

        phase("a busy member gets nothing, and can soon acknowledge");
        assert!(fetch(first).await.is_empty());
        expect_early_end(second).await;
        assert_eq!(second.acknowledge(0, 0, &[ACCEPT]).await, 0);

        phase("it does not wait where no work is");
        expect_early_end(second).await;
        first.expect(&[(round, 1)]).await;
        assert_eq!(first.acknowledge(round, round, &[ACCEPT]).await, 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backlog_is_spread_over_members_and_partitions() {
    let (cluster, client) = start_with_queue(1).await;
    let eager = &mut session(&cluster, "jobs", 0).await;
    let late = &mut session(&cluster, "jobs", 1).await;
    let other = &mut session(&cluster, "jobs", 1).await;
    other.id = "other";
    add_jobs(&client, "jobs", 1, 1).await;
    other.expect(&[(0, 1)]).await;
    add_jobs(&client, "jobs", 1, 8).await;
    let batch = next_batch(late).await;
    assert!(batch.len() <= 4, "{batch:?}");
    assert_eq!(
        late.acknowledge(1, batch[batch.len() - 1], &[ACCEPT]).await,
        0
    );

    phase("one session cannot keep the member from the other partition");
    add_jobs(&client, "jobs", 0, 200).await;
    let mut batch = next_batch(eager).await;
    while let Some(&last) = batch.last() {
        assert!(last < 100, "{batch:?}");
        assert_eq!(eager.acknowledge(batch[0], last, &[ACCEPT]).await, 0);
        batch = fetch(eager).await;
    }

    phase("a member that does not ask for that partition is served again");
    next_batch(eager).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn closing_uses_an_attempt_only_without_progress() {
    const GAP: i8 = 0;

    let (cluster, client) = start_with_queue(1).await;
    add_jobs(&client, "jobs", 0, 2).await;
    let member = &mut session(&cluster, "jobs", 0).await;
    member.expect(&[(0, 1), (1, 1)]).await;
    for (kind, deliveries) in [(ACCEPT, 1), (GAP, 2)] {
        member.session_epoch = CLOSING_EPOCH;
        assert_eq!(member.acknowledge(0, 0, &[kind]).await, 0);
        member.expect(&[(1, deliveries)]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_names_the_leader_and_waits_for_acknowledgements_before_it_stops() {
    let (mut cluster, client) = start_with_queue(3).await;
    let (node, mut member) = until("a follower names the leader", TIMEOUT, async || {
        let topic = client.admin().describe_topic(&name("jobs")).await.ok()?;
        let leader = topic.partitions[1].leader?.node;
        let follower = cluster.nodes().iter().find(|node| node.id() != leader)?;
        let mut member = Member::join(Connection::open(&follower.kafka_address()).await, "workers")
            .await
            .ok()?;
        member.partition = 1;
        let response = member.fetch().await;
        let partition = &response.responses[0].partitions[0];
        let is_named = partition.error_code == NOT_LEADER_OR_FOLLOWER
            && partition.current_leader.leader_id == leader.get() as i32;
        is_named.then_some((follower.id(), member))
    })
    .await;
    add_jobs(&client, "jobs", 1, 1).await;
    member.expect(&[(0, 1)]).await;

    phase("the node stops");
    let acknowledging = async {
        // Like franz-go, the member goes on fetching while it works.
        let done_at = Instant::now() + Duration::from_secs(1);
        while Instant::now() < done_at {
            assert!(fetch(&mut member).await.is_empty());
        }
        member.acknowledge(0, 0, &[ACCEPT]).await
    };
    let (status, error_code) = tokio::join!(cluster.node_mut(node).stop(), acknowledging);
    assert!(status.success());
    assert_eq!(error_code, 0);
}
