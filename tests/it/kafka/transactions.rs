//! Transactions through Kafka's protocol, in all versions. `make test-streams` and its neighbours test them with real
//! applications.

use flotilla_client::Client;
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::replicas::leader_of;
use futures::FutureExt;
use futures::future::join_all;
use kafka_protocol::messages as wire;
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::describe_transactions_response::TransactionState;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic,
};

use super::protocol::{Connection, connect_to_leader, start, text, topic_name};
use super::security::plain;
use super::transactional_producer::{
    COMMITTED, CONTROL, NEWEST, Producer, TIMEOUT, TRANSACTIONAL, UNCOMMITTED,
};
use crate::security::access::Guarded;
use crate::support::retries::AdminRetries;
use crate::support::topics::{FIRST, create, name};

const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
const ILLEGAL_GENERATION: i16 = 22;
const UNKNOWN_MEMBER_ID: i16 = 25;
const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
const GROUP_AUTHORIZATION_FAILED: i16 = 30;
const INVALID_REQUEST: i16 = 42;
const INVALID_PRODUCER_EPOCH: i16 = 47;
const INVALID_TXN_STATE: i16 = 48;
const INVALID_PRODUCER_ID_MAPPING: i16 = 49;
const INVALID_TRANSACTION_TIMEOUT: i16 = 50;
const TRANSACTIONAL_ID_AUTHORIZATION_FAILED: i16 = 53;
const OPERATION_NOT_ATTEMPTED: i16 = 55;
const INVALID_RECORD: i16 = 87;
const UNSTABLE_OFFSET_COMMIT: i16 = 88;
const PRODUCER_FENCED: i16 = 90;
const TRANSACTIONAL_ID_NOT_FOUND: i16 = 105;
const TRANSACTION_ABORTABLE: i16 = 120;
const INVALID_REGULAR_EXPRESSION: i16 = 128;

/// One node, which several scenarios use at the same time.
struct Node {
    address: String,
    client: Client,
    _cluster: Cluster,
}

impl Node {
    async fn start() -> Self {
        let cluster = Cluster::start_with(ClusterOptions {
            node_count: 1,
            settings: vec![
                ("listen.kafka", String::new()),
                ("broker.transaction_timeout_ms_max", "3600000".to_owned()),
            ],
        })
        .await;
        Self {
            address: cluster.nodes()[0].kafka_address(),
            client: cluster.client().await,
            _cluster: cluster,
        }
    }

    /// A producer with a new topic of two partitions.
    async fn producer(&self, topic: &str, version: i16) -> Producer {
        create(&self.client, &name(topic), 2, 1).await;
        Producer::start(&self.address, topic, version).await
    }
}

/// The error code and the committed offset of the producer's group.
async fn committed(producer: &mut Producer, requires_stable: bool) -> (i16, i64) {
    let topic = OffsetFetchRequestTopic::default()
        .with_name(topic_name(&producer.name))
        .with_partition_indexes(vec![0]);
    let request = wire::OffsetFetchRequest::default()
        .with_group_id(text(&producer.name).into())
        .with_topics(Some(vec![topic]))
        .with_require_stable(requires_stable);
    let response = producer.connection.ask(7, &request).await;
    let found = &response.topics[0].partitions[0];
    (found.error_code, found.committed_offset)
}

async fn describe(connection: &mut Connection, id: &str) -> TransactionState {
    let request =
        wire::DescribeTransactionsRequest::default().with_transactional_ids(vec![text(id).into()]);
    let mut response = connection.ask(0, &request).await;
    response.transaction_states.remove(0)
}

async fn list(connection: &mut Connection, filter: wire::ListTransactionsRequest) -> Vec<String> {
    let response = connection.ask(2, &filter).await;
    assert_eq!(response.error_code, 0);
    let listed = response.transaction_states.iter();
    listed
        .map(|one| one.transactional_id.0.to_string())
        .collect()
}

/// A marker for the first partition of the producer's topic.
fn abort_marker(producer: &Producer) -> WritableTxnMarker {
    let topic = WritableTxnMarkerTopic::default()
        .with_name(topic_name(&producer.name))
        .with_partition_indexes(vec![0]);
    WritableTxnMarker::default()
        .with_producer_id(producer.id)
        .with_producer_epoch(producer.epoch)
        .with_topics(vec![topic])
}

async fn write_marker(connection: &mut Connection, marker: WritableTxnMarker) -> i16 {
    let request = wire::WriteTxnMarkersRequest::default().with_markers(vec![marker]);
    connection.ask(1, &request).await.markers[0].topics[0].partitions[0].error_code
}

/// Goal: in every version, records and offsets become visible together when the commit returns, and never after an abort. A
/// second producer with the same id fences the first one.
#[tokio::test(flavor = "multi_thread")]
async fn transactions_commit_abort_and_fence_in_every_version() {
    let node = &Node::start().await;
    let versions = (0..=NEWEST).map(|version| async move {
        let mut producer = node.producer(&format!("version-{version}"), version).await;
        commit_and_abort(&mut producer).await;
        fence(node, producer).await;
    });
    join_all(versions).await;

    phase("clients learn of version 2");
    let mut connection = Connection::open(&node.address).await;
    for version in 3..=4 {
        let request = wire::ApiVersionsRequest::default();
        let announced = connection.ask(version, &request).await;
        assert!(announced.finalized_features_epoch >= 0);
        let mut features = announced.finalized_features.iter();
        let feature = features.find(|one| one.name.as_str() == "transaction.version");
        assert_eq!(feature.unwrap().max_version_level, 2);
    }
}

/// Goal: if the marker of a successor overtakes the offsets of a producer, that producer is told that it is fenced. Kafka Streams
/// recovers from no other error.
#[tokio::test(flavor = "multi_thread")]
async fn producer_that_is_fenced_during_its_offsets_is_told_so() {
    const RACES: usize = 40;
    let node = Node::start().await;
    let mut old = node.producer("race", NEWEST).await;
    let mut successor = node.producer("race-successor", NEWEST).await;
    successor.name.clone_from(&old.name);
    for _ in 0..RACES {
        for producer in [&mut old, &mut successor] {
            producer.id = wire::ProducerId(-1);
            producer.epoch = -1;
        }
        assert_eq!(old.init(60_000).await, 0);
        let (error, _) = tokio::join!(old.send_offset(1), successor.init(60_000));
        assert!([0, INVALID_PRODUCER_EPOCH].contains(&error), "{error}");
    }
}

async fn commit_and_abort(producer: &mut Producer) {
    assert_eq!(producer.epoch, 0, "Flink recognises an unused id by it");
    assert_eq!(producer.send(0, "first").await, 0);
    assert_eq!(producer.send(1, "second").await, 0);
    assert_eq!(producer.send_offset(1).await, 0);
    assert!(producer.read(0, COMMITTED).await.is_empty());
    assert_eq!(producer.read(0, UNCOMMITTED).await, ["first"]);
    assert_eq!(committed(producer, false).await, (0, -1));
    assert_eq!(
        committed(producer, true).await,
        (UNSTABLE_OFFSET_COMMIT, -1)
    );

    let commit = producer.commit_request();
    assert_eq!(producer.end(&commit).await, 0);
    assert_eq!(producer.read(0, COMMITTED).await, ["first"]);
    assert_eq!(producer.read(1, COMMITTED).await, ["second"]);
    assert_eq!(committed(producer, true).await, (0, 1));
    assert_eq!(producer.end(&commit).await, 0, "a repeat succeeds");
    assert_eq!(producer.epoch, i16::from(producer.version == NEWEST));

    assert_eq!(producer.send(0, "aborted").await, 0);
    assert_eq!(producer.send_offset(2).await, 0);
    let commit = producer.commit_request();
    assert_eq!(producer.abort().await, 0);
    assert_eq!(producer.end(&commit).await, INVALID_TXN_STATE);
    assert_eq!(producer.end_offset(0, COMMITTED).await, 2);
    assert_eq!(producer.read(0, COMMITTED).await, ["first"]);
    assert_eq!(producer.read(0, UNCOMMITTED).await, ["first", "aborted"]);
    assert_eq!(committed(producer, true).await, (0, 1));
}

async fn fence(node: &Node, mut old: Producer) {
    assert_eq!(old.send(1, "of the old one").await, 0);
    let (topic, version) = (old.name.clone(), old.version);
    let mut new = Producer::start(&node.address, &topic, version).await;
    let fenced = |since: i16| {
        if version >= since {
            PRODUCER_FENCED
        } else {
            INVALID_PRODUCER_EPOCH
        }
    };
    assert_eq!(old.add_partitions(&topic, vec![0]).await, [fenced(2)]);
    assert_eq!(old.add_group(&topic).await, fenced(2));
    assert_eq!(
        old.write(1, "late", TRANSACTIONAL).await,
        INVALID_PRODUCER_EPOCH
    );
    assert_eq!(
        old.write_offset(&old.offset_request(9)).await,
        INVALID_PRODUCER_EPOCH
    );
    assert_eq!(old.commit().await, fenced(2));
    if version >= 3 {
        assert_eq!(old.init(60_000).await, fenced(4));
    }
    assert_eq!(new.send(1, "of the new one").await, 0);
    assert_eq!(new.commit().await, 0);
    assert_eq!(new.read(1, COMMITTED).await, ["second", "of the new one"]);
}

/// Goal: late, wrong and missing requests get Kafka's error codes, end no other transaction, and block no reader for long.
#[tokio::test(flavor = "multi_thread")]
async fn late_and_wrong_requests_harm_no_transaction() {
    let node = Node::start().await;
    join_all([
        delay_an_end(&node, 3).boxed_local(),
        delay_an_end(&node, NEWEST).boxed_local(),
        outlive_the_timeout(&node).boxed_local(),
        outlive_the_topic(&node).boxed_local(),
        write_wrong_batches(&node).boxed_local(),
        send_wrong_requests(&node).boxed_local(),
    ])
    .await;
}

/// KAFKA-17754: the client has given up on a connection, whose commit arrives during the next transaction.
async fn delay_an_end(node: &Node, version: i16) {
    let mut producer = node.producer(&format!("delayed-{version}"), version).await;
    assert_eq!(producer.send(0, "committed").await, 0);
    let delayed = producer.commit_request();
    let second = Connection::open(&node.address).await;
    let first = std::mem::replace(&mut producer.connection, second);
    // Unlike the first connection, this one has added no participant.
    let mut abandoned = Connection::open(&node.address).await;
    abandoned.ask(3, &wire::ApiVersionsRequest::default()).await;
    commit_on_a_new_connection(&mut producer, &node.address).await;

    assert_eq!(producer.send(0, "aborted").await, 0);
    for mut connection in [first, abandoned] {
        let response = connection.try_ask(version, &delayed).await;
        assert_eq!(response.is_some(), version == NEWEST);
    }
    assert_eq!(producer.abort().await, 0);
    assert_eq!(producer.read(0, COMMITTED).await, ["committed"]);
}

/// As a client does after a lost connection, and as Flink does with a restored transaction.
async fn commit_on_a_new_connection(producer: &mut Producer, address: &str) {
    let request = producer.commit_request();
    until("the commit succeeds", TIMEOUT, async || {
        producer.connection = Connection::open(address).await;
        let response = producer
            .connection
            .try_ask(producer.version, &request)
            .await;
        (response?.error_code == 0).then_some(())
    })
    .await;
    assert_eq!(producer.end(&request).await, 0);
}

async fn outlive_the_timeout(node: &Node) {
    let mut producer = node.producer("timeout", 4).await;
    assert_eq!(producer.init(1_000).await, 0);
    // On a busy machine, the transaction can time out before its record arrives.
    let sent = producer.send(0, "aborted").await;
    assert!([0, INVALID_PRODUCER_EPOCH].contains(&sent), "{sent}");
    until("the transaction is aborted", TIMEOUT, async || {
        let described = describe(&mut producer.connection, "timeout").await;
        (described.transaction_state.as_str() == "CompleteAbort").then_some(())
    })
    .await;
    let end = producer.end_offset(0, UNCOMMITTED).await;
    assert_eq!(producer.end_offset(0, COMMITTED).await, end);
    assert_eq!(producer.commit().await, PRODUCER_FENCED);

    assert_eq!(producer.init(60_000).await, 0, "nobody else has taken over");
    assert_eq!(producer.send(0, "committed").await, 0);
    assert_eq!(producer.commit().await, 0);
    assert_eq!(producer.read(0, COMMITTED).await, ["committed"]);
}

async fn outlive_the_topic(node: &Node) {
    let mut producer = node.producer("survivor", 3).await;
    let deleted = name("deleted");
    create(&node.client, &deleted, 1, 1).await;
    assert_eq!(producer.add_partitions("deleted", vec![0]).await, [0]);
    assert_eq!(producer.send(0, "committed").await, 0);
    node.client.admin().delete_topic(&deleted).await.unwrap();
    assert_eq!(producer.commit().await, 0);
    assert_eq!(producer.read(0, COMMITTED).await, ["committed"]);
}

async fn write_wrong_batches(node: &Node) {
    let mut producer = node.producer("batches", 3).await;
    let outside = producer.write(0, "not added", TRANSACTIONAL).await;
    assert_eq!(outside, INVALID_TXN_STATE);
    assert_eq!(producer.send(0, "committed").await, 0);
    assert_eq!(producer.write(0, "plain", 0).await, INVALID_TXN_STATE);
    let foreign = producer
        .write_as("other", 0, "foreign", TRANSACTIONAL)
        .await;
    assert_eq!(foreign, INVALID_PRODUCER_ID_MAPPING);
    let control = producer.write(0, "control", TRANSACTIONAL | CONTROL).await;
    assert_eq!(control, INVALID_RECORD);
    assert_eq!(producer.commit().await, 0);
    let late = producer.write(0, "late", TRANSACTIONAL).await;
    assert_eq!(late, INVALID_TXN_STATE);
    assert_eq!(producer.read(0, UNCOMMITTED).await, ["committed"]);
}

async fn send_wrong_requests(node: &Node) {
    let mut producer = node.producer("requests", 4).await;
    for timeout_ms in [-1, 0, 3_600_001] {
        assert_eq!(producer.init(timeout_ms).await, INVALID_TRANSACTION_TIMEOUT);
    }
    let mut patient = node.producer("patient", 4).await;
    assert_eq!(patient.init(3_600_000).await, 0);
    assert_eq!(producer.commit().await, INVALID_TXN_STATE);
    let errors = producer
        .add_partitions("requests", (0..10_000).collect())
        .await;
    assert_eq!(errors[..2], [OPERATION_NOT_ATTEMPTED; 2]);
    assert_eq!(errors[2..], [UNKNOWN_TOPIC_OR_PARTITION; 9_998]);

    let offset = producer.offset_request(1);
    assert_eq!(producer.write_offset(&offset).await, TRANSACTION_ABORTABLE);
    producer.version = 3;
    assert_eq!(producer.write_offset(&offset).await, INVALID_TXN_STATE);
    assert_eq!(producer.add_group("requests").await, 0);
    let of_member = offset.with_generation_id(3).with_member_id(text("gone"));
    let error = producer.write_offset(&of_member).await;
    assert!(
        [ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID].contains(&error),
        "{error}"
    );

    for epoch in [i16::MAX, -2] {
        let commit = producer.commit_request().with_producer_epoch(epoch);
        assert_eq!(producer.end(&commit).await, PRODUCER_FENCED);
    }
    for id in [producer.id.0 + 1_000_000, -1] {
        let commit = producer.commit_request().with_producer_id(id.into());
        assert_eq!(producer.end(&commit).await, INVALID_PRODUCER_ID_MAPPING);
    }
    assert_eq!(producer.abort().await, 0);
    producer.name = String::new();
    assert_eq!(producer.init(60_000).await, INVALID_REQUEST);
    Producer::start(&node.address, &"a long id: ".repeat(100), 4).await;
}

/// Goal: an open transaction is listed by one node, survives the loss of all nodes, and can be committed through any of them.
/// A commit that has not reached its partition survives too.
#[tokio::test(flavor = "multi_thread")]
async fn an_open_transaction_is_committed_after_a_restart() {
    let mut cluster = start(3).await;
    let mut producer = Producer::new(connect_to_leader(&cluster).await.0, "orders", 3);
    assert_eq!(producer.init(300_000).await, 0);
    until("the record is stored", TIMEOUT, async || {
        (producer.send(0, "restored").await == 0).then_some(())
    })
    .await;
    until("one node lists the transaction", TIMEOUT, async || {
        let mut listed = Vec::new();
        for node in cluster.nodes() {
            let mut connection = Connection::open(&node.kafka_address()).await;
            let request = wire::ListTransactionsRequest::default();
            listed.extend(connection.ask(0, &request).await.transaction_states);
        }
        (listed.len() == 1).then_some(())
    })
    .await;

    phase("after a restart");
    cluster.kill_all();
    cluster.start_all().await;
    commit_on_a_new_connection(&mut producer, &cluster.nodes()[2].kafka_address()).await;
    let records = crate::push::delivery::read(&cluster.client().await, &name("orders")).await;
    assert_eq!(records.len(), 1);

    phase("a restart between the verdict and its marker");
    Box::pin(restart_before_the_marker(&mut cluster)).await;
}

async fn restart_before_the_marker(cluster: &mut Cluster) {
    let (client, topic) = (cluster.client().await, name("single"));
    create(&client, &topic, 1, 1).await;
    let holder = leader_of(&cluster.wait_for_leaders(&client).await, &topic, FIRST).unwrap();
    let other = cluster.nodes().iter().find(|node| node.id() != holder);
    let other = other.unwrap().kafka_address();
    let address = cluster.node(holder).kafka_address();
    let mut producer = Producer::start(&address, "single", NEWEST).await;
    until("the record is stored", TIMEOUT, async || {
        (producer.send(0, "decided").await == 0).then_some(())
    })
    .await;

    cluster.node_mut(holder).kill();
    producer.connection = Connection::open(&other).await;
    let mut observer = Connection::open(&other).await;
    let decided = until("the verdict is stored", TIMEOUT, async || {
        let state = describe(&mut observer, "single").await.transaction_state;
        (state.as_str() == "PrepareCommit").then_some(())
    });
    tokio::select! {
        error = producer.commit() => panic!("the commit has ended with {error} before its marker"),
        () = decided => {}
    }

    cluster.kill_all();
    cluster.start_all().await;
    let client = cluster.client().await;
    until("the commit is completed", TIMEOUT, async || {
        let records = crate::push::delivery::read(&client, &topic).await;
        (records.len() == 1).then_some(())
    })
    .await;
}

/// Goal: tools find, describe and abort the transactions of their own team, and another team can do nothing with them.
#[tokio::test(flavor = "multi_thread")]
async fn transactions_belong_to_their_team() {
    let guarded = Guarded::start_with(1, &[("listen.kafka", "")]).await;
    let operator = guarded.client(&guarded.administrator).await.unwrap();
    let mut producers = Vec::new();
    for team in ["alpha", "bravo"] {
        let kinds = ["topic", "group", "transaction"];
        let rules = kinds.map(|kind| format!("key:{team} all {kind}:{team}.*"));
        let (admin, topic) = (operator.admin(), format!("{team}.orders"));
        let changed = admin.change_access_rules(rules.to_vec(), Vec::new()).await;
        changed.unwrap();
        create(&operator, &name(&topic), 2, 1).await;
        let key = admin.create_key_retrying(team).await.unwrap();
        let connection = plain(&guarded.cluster, &key).await.unwrap();
        let mut producer = Producer::new(connection, &topic, 3);
        assert_eq!(producer.init(60_000).await, 0);
        producers.push(producer);
    }
    let (mut bravo, mut alpha) = (producers.remove(1), producers.remove(0));
    assert_eq!(bravo.send(0, "open").await, 0);
    assert_eq!(bravo.send(1, "open").await, 0);

    phase("another team");
    let errors = alpha.add_partitions("bravo.orders", vec![0]).await;
    assert_eq!(errors, [TOPIC_AUTHORIZATION_FAILED]);
    assert_eq!(
        alpha.add_group("bravo.orders").await,
        GROUP_AUTHORIZATION_FAILED
    );
    let all = wire::ListTransactionsRequest::default();
    assert_eq!(list(&mut alpha.connection, all).await, ["alpha.orders"]);
    let marked = write_marker(&mut alpha.connection, abort_marker(&bravo)).await;
    assert_eq!(marked, TOPIC_AUTHORIZATION_FAILED);
    (alpha.name, alpha.id, alpha.epoch) = (bravo.name.clone(), bravo.id, bravo.epoch);
    let errors = [
        alpha.init(60_000).await,
        alpha.send(0, "foreign").await,
        alpha.add_group("alpha.orders").await,
        alpha.commit().await,
        describe(&mut alpha.connection, "bravo.orders")
            .await
            .error_code,
    ];
    assert_eq!(errors, [TRANSACTIONAL_ID_AUTHORIZATION_FAILED; 5]);

    phase("the own team");
    find_with_filters(&mut bravo).await;
    describe_and_abort(&mut bravo).await;
}

async fn find_with_filters(owner: &mut Producer) {
    let all = wire::ListTransactionsRequest::default;
    let pattern = |pattern: &str| all().with_transactional_id_pattern(Some(text(pattern)));
    for (filter, is_found) in [
        (all().with_state_filters(vec![text("Ongoing")]), true),
        (all().with_state_filters(vec![text("Empty")]), false),
        (all().with_state_filters(vec![text("Sleepy")]), false),
        (all().with_producer_id_filters(vec![owner.id]), true),
        (
            all().with_producer_id_filters(vec![wire::ProducerId(-7)]),
            false,
        ),
        (all().with_duration_filter(0), true),
        (all().with_duration_filter(3_600_000), false),
        (pattern("br.*s"), true),
        (pattern("bravo"), false),
    ] {
        let listed = list(&mut owner.connection, filter.clone()).await;
        assert_eq!(listed.len(), usize::from(is_found), "{filter:?}");
    }
    let refused = owner.connection.ask(2, &pattern("(")).await;
    assert_eq!(refused.error_code, INVALID_REGULAR_EXPRESSION);
}

async fn describe_and_abort(owner: &mut Producer) {
    let unknown = describe(&mut owner.connection, "bravo.unknown").await;
    assert_eq!(unknown.error_code, TRANSACTIONAL_ID_NOT_FOUND);
    let open = describe(&mut owner.connection, "bravo.orders").await;
    assert_eq!(open.transaction_state.as_str(), "Ongoing");
    assert_eq!(
        (open.producer_id, open.transaction_timeout_ms),
        (owner.id, 60_000)
    );
    assert_eq!(open.topics[0].partitions, [0, 1]);
    let topic = TopicRequest::default()
        .with_name(topic_name(&owner.name))
        .with_partition_indexes(vec![0, 2]);
    let request = wire::DescribeProducersRequest::default().with_topics(vec![topic]);
    let described = owner.connection.ask(0, &request).await;
    let partitions = &described.topics[0].partitions;
    let active = &partitions[0].active_producers[0];
    assert_eq!(
        (active.producer_id, active.current_txn_start_offset),
        (owner.id, 0)
    );
    assert_eq!(partitions[1].error_code, UNKNOWN_TOPIC_OR_PARTITION);

    let abort = abort_marker(owner);
    for (marker, expected) in [
        (abort.clone().with_transaction_result(true), INVALID_REQUEST),
        (abort.clone().with_producer_epoch(9), INVALID_PRODUCER_EPOCH),
        (abort.clone(), 0),
        (abort, INVALID_TXN_STATE),
    ] {
        assert_eq!(write_marker(&mut owner.connection, marker).await, expected);
    }
    assert_eq!(
        owner.end_offset(1, COMMITTED).await,
        1,
        "all partitions abort"
    );
    assert!(owner.read(1, COMMITTED).await.is_empty());
    assert_eq!(owner.commit().await, PRODUCER_FENCED);
}
