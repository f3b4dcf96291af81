//! Nodes are killed while clients send records over HTTP.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::TopicName;
use flotilla_harness::cluster::{Cluster, Node};
use flotilla_harness::http::{HttpConnection, HttpRequest, HttpResponse};
use flotilla_harness::phase::phase;
use flotilla_harness::replicas::wait_for_leader;
use futures::future::join_all;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::support::interfaces::{assert_problem, place, places};
use crate::support::topics::{FIRST, create, name};

const CLIENTS: usize = 12;
/// Number of records per client.
const RECORDS: usize = 80;
const TIMEOUT: Duration = Duration::from_secs(40);
/// Pause of a client after a failed attempt.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A client that uses one connection until it fails, and then connects to the next node.
struct Client {
    addresses: Vec<String>,
    current: usize,
    connection: Option<HttpConnection>,
}

impl Client {
    /// Starts with the first address.
    fn new(addresses: Vec<String>) -> Self {
        Self {
            addresses,
            current: 0,
            connection: None,
        }
    }

    /// Makes one attempt. `None` means that the outcome is unknown.
    async fn try_once(&mut self, request: &HttpRequest) -> Option<HttpResponse> {
        if self.connection.is_none() {
            let address = &self.addresses[self.current];
            self.connection = HttpConnection::open(address).await.ok();
        }
        let response = match &mut self.connection {
            Some(connection) => connection.ask(request).await.ok(),
            None => None,
        };
        let is_good = response
            .as_ref()
            .is_some_and(|response| response.status < 500);
        if !is_good {
            self.connection = None;
            self.current = (self.current + 1) % self.addresses.len();
        }
        response
    }

    /// Retries until the record is stored, and returns its partition, its offset and the number of attempts.
    async fn publish(&mut self, request: &HttpRequest) -> ((u32, u64), u32) {
        let end = Instant::now() + TIMEOUT;
        for attempts in 1.. {
            match self.try_once(request).await {
                Some(response) if response.status == 200 => return (place(&response), attempts),
                Some(response) => assert!(
                    matches!(response.status, 503 | 504),
                    "{} {}",
                    response.status,
                    response.text()
                ),
                None => {}
            }
            assert!(Instant::now() < end, "{request:?} is not stored");
            // No node can notify the client when to try again.
            sleep(POLL_INTERVAL).await;
        }
        unreachable!("there is always another attempt")
    }
}

/// The addresses of all nodes, starting with that of `first`.
fn beginning_with(cluster: &Cluster, first: &Node) -> Vec<String> {
    let others = cluster
        .nodes()
        .iter()
        .filter(|node| node.id() != first.id());
    let nodes = [first].into_iter().chain(others);
    nodes.map(Node::http_address).collect()
}

/// Goal: the node that all clients use is killed. The clients send unacknowledged messages again through another node, and
/// each message is stored once.
#[tokio::test(flavor = "multi_thread")]
async fn killing_the_receiving_node_loses_and_duplicates_no_message() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 3, 3).await;
    let victim = cluster.nodes()[0].id();
    let addresses = beginning_with(&cluster, cluster.node(victim));
    let (stored, mut progress) = watch::channel(0);
    let publishing = join_all((0..CLIENTS).map(|number| {
        let (mut client, stored) = (Client::new(addresses.clone()), stored.clone());
        async move {
            let (mut places, mut again) = (Vec::new(), 0);
            for message in 0..RECORDS {
                let id = format!("{number}-{message}");
                let request = HttpRequest::post("/publish/orders", id.clone())
                    .header("Idempotency-Key", id.clone());
                let (place, attempts) = client.publish(&request).await;
                places.push((id, place));
                again += attempts - 1;
                stored.send_modify(|count| *count += 1);
            }
            (places, again)
        }
    }));
    let killing = async {
        progress
            .wait_for(|count| *count >= CLIENTS * RECORDS / 3)
            .await
            .unwrap();
        phase(format_args!("kill node {victim} in the middle"));
        cluster.node_mut(victim).kill();
    };
    let (published, ()) = tokio::join!(publishing, killing);
    let again: u32 = published.iter().map(|(_, again)| again).sum();
    phase(format_args!("{again} attempts had no answer or a bad one"));
    assert!(again > 0, "the kill went unnoticed");
    cluster.start_all().await;
    let responded: BTreeMap<_, _> = published
        .into_iter()
        .flat_map(|(places, _)| places)
        .collect();
    assert_eq!(places(&client, &topic, 3).await, responded);
}

/// Publishes with many clients through a node that does not lead the only partition of the topic, and kills the leader
/// in the meantime. Returns each body with its response.
async fn publish_while_the_leader_dies(
    cluster: &mut Cluster,
    client: &flotilla_client::Client,
    topic: &TopicName,
    body: impl Fn(usize, usize) -> String,
) -> Vec<(String, HttpResponse)> {
    let leader = wait_for_leader(client, topic, FIRST).await;
    let other = cluster.nodes().iter().find(|node| node.id() != leader);
    let address = other.unwrap().http_address();
    let (responded, mut progress) = watch::channel(0);
    let publishing = join_all((0..CLIENTS).map(|number| {
        let (address, responded, body) = (address.clone(), responded.clone(), &body);
        async move {
            let mut connection = HttpConnection::open(&address).await.unwrap();
            let mut responses = Vec::new();
            for record in 0..RECORDS {
                let value = body(number, record);
                let request = HttpRequest::post(format!("/publish/{topic}"), value.clone());
                responses.push((value, connection.ask(&request).await.unwrap()));
                responded.send_modify(|count| *count += 1);
            }
            responses
        }
    }));
    let killing = async {
        progress
            .wait_for(|count| *count >= CLIENTS * RECORDS / 3)
            .await
            .unwrap();
        phase(format_args!("kill the leader, node {leader}"));
        cluster.node_mut(leader).kill();
    };
    let (published, ()) = tokio::join!(publishing, killing);
    cluster.start_all().await;
    published.into_iter().flatten().collect()
}

/// Goal: the leader is killed while clients publish through another node. No record is lost or stored twice, although
/// the records have no message IDs.
#[tokio::test(flavor = "multi_thread")]
async fn killing_the_leader_keeps_every_acknowledged_record() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 3).await;
    let body = |number: usize, record: usize| format!("{number}-{record}");
    let published = publish_while_the_leader_dies(&mut cluster, &client, &topic, body).await;
    let mut found = places(&client, &topic, 1).await;
    let mut refused = 0;
    for (value, response) in published {
        let place_found = found.remove(&value);
        if response.status == 200 {
            assert_eq!(place_found, Some(place(&response)), "{value} is lost");
            continue;
        }
        refused += 1;
        phase(format_args!("{} {}", response.status, response.text()));
        let is_definite = response.json()["definite"] == true;
        assert!(!is_definite || place_found.is_none(), "{value} is stored");
    }
    assert!(found.is_empty(), "nobody has sent {found:?}");
    assert_eq!(
        refused, 0,
        "the node tries for longer than a failover takes"
    );
}

/// Goal: after a failover, a valid record is not refused because of an invalid record in the same batch. Records
/// without a message ID are not sent again, so their outcome may be unknown.
#[tokio::test(flavor = "multi_thread")]
async fn only_invalid_records_are_refused_during_a_failover() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 3).await;
    let schema = r#"{"type": "string"}"#;
    let registered = client.admin().register_schema(&topic, schema, None).await;
    registered.unwrap();
    let body = |number: usize, record: usize| {
        if (number + record).is_multiple_of(5) {
            format!("{{\"of\": \"{number}-{record}\"}}")
        } else {
            format!("\"{number}-{record}\"")
        }
    };
    let published = publish_while_the_leader_dies(&mut cluster, &client, &topic, body).await;
    let mut found = places(&client, &topic, 1).await;
    for (value, response) in published {
        let place_found = found.remove(&value);
        let fits = value.starts_with('"');
        assert!(
            fits || place_found.is_none(),
            "{value} does not fit, and is stored"
        );
        match (fits, response.status) {
            (true, 200) => assert_eq!(place_found, Some(place(&response)), "{value} is lost"),
            // The leader was killed before it responded.
            (_, 504) => assert_problem(&response, 504, "RESULT_UNKNOWN"),
            (true, _) => panic!("{value} fits: {}", response.text()),
            (false, _) => assert_problem(&response, 422, "RECORD_INVALID"),
        }
    }
    assert!(found.is_empty(), "nobody has sent {found:?}");
}
