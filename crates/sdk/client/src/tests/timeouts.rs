//! What a client promises about time when the nodes say nothing at all: they keep their connections,
//! as frozen processes do.

use std::sync::mpsc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::time::Instant;

use crate::tests::consume::append;
use crate::tests::fake_cluster::{FakeCluster, FetchFault, partition, topic};
use crate::tests::fake_groups::GROUP;
use crate::{
    Client, ClientConfig, ClientError, ConsumerConfig, ErrorCode, GroupConfig, GroupId, OffsetSpec,
    ProducerConfig, ProducerRecord, Settlement, Subscription, WorkName,
};

const TIMEOUT: Duration = Duration::from_secs(1);
/// What a busy machine may add. It is far below one attempt per node.
const TOLERANCE: Duration = Duration::from_secs(2);

/// Nodes that all run on one thread, so that they can be frozen by blocking it.
struct Freezable {
    cluster: FakeCluster,
    runtime: Option<Runtime>,
    /// The thread is blocked until this is gone.
    frozen: Option<mpsc::Sender<()>>,
}

impl Freezable {
    async fn start() -> Self {
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(1).enable_all().build().unwrap();
        let cluster = runtime.spawn(FakeCluster::start(3, 1)).await.unwrap();
        Self {
            cluster,
            runtime: Some(runtime),
            frozen: None,
        }
    }

    async fn freeze(&mut self) {
        let (until_dropped, thaw) = mpsc::channel::<()>();
        let (blocked, is_blocked) = tokio::sync::oneshot::channel();
        let runtime = self.runtime.as_ref().unwrap();
        runtime.spawn(async move {
            blocked.send(()).unwrap();
            // Always an error: no records are sent.
            let _ = thaw.recv();
        });
        is_blocked.await.unwrap();
        self.frozen = Some(until_dropped);
    }

    fn client_config(&self) -> ClientConfig {
        ClientConfig {
            deadline: TIMEOUT,
            ..self.cluster.client_config()
        }
    }

    async fn client(&self) -> Client {
        Client::connect(self.client_config()).await.unwrap()
    }
}

impl Drop for Freezable {
    fn drop(&mut self) {
        self.frozen = None;
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Expects that it was given up, neither too early nor much too late.
fn assert_gave_up(error: &ClientError, began: Instant) {
    let ClientError::GaveUp { last, .. } = error else {
        panic!("{error:?}");
    };
    assert_eq!(error.code(), ErrorCode::Timeout);
    assert!(!last.message.contains("gave up"), "{}", last.message);
    let took = began.elapsed();
    assert!(took < TIMEOUT + TOLERANCE, "it took {took:?}: {error:?}");
}

#[tokio::test]
async fn connect_to_silent_nodes_ends_at_the_deadline() {
    let mut nodes = Freezable::start().await;
    nodes.freeze().await;
    let began = Instant::now();
    let error = Client::connect(nodes.client_config()).await.unwrap_err();
    assert_gave_up(&error, began);
    assert!(began.elapsed() >= TIMEOUT);
}

#[tokio::test]
async fn an_administrative_call_to_silent_nodes_ends_at_the_deadline() {
    let mut nodes = Freezable::start().await;
    let client = nodes.client().await;
    nodes.freeze().await;
    let began = Instant::now();
    let error = client.admin().list_topics().await.unwrap_err();
    assert_gave_up(&error, began);
    assert!(began.elapsed() >= TIMEOUT);
    assert!(error.is_definite(), "a read changes nothing");
}

#[tokio::test]
async fn idempotent_change_for_silent_nodes_may_be_applied() {
    let mut nodes = Freezable::start().await;
    let admin = nodes.client().await.admin();
    nodes.freeze().await;
    let began = Instant::now();
    let settings = [("retention_ms".to_owned(), "3600000".to_owned())];
    let altered = admin
        .alter_topic(&topic(), settings.into(), Vec::new())
        .await;
    let error = altered.unwrap_err();
    assert_gave_up(&error, began);
    assert!(!error.is_definite());
}

#[tokio::test]
async fn settlement_for_silent_nodes_may_be_stored() {
    let mut nodes = Freezable::start().await;
    let queue = nodes.client().await.queue(WorkName::parse("work").unwrap());
    nodes.freeze().await;
    let began = Instant::now();
    let error = queue
        .settle(&[Settlement::accept("receipt")])
        .await
        .unwrap_err();
    assert_gave_up(&error, began);
    assert!(!error.is_definite());
    let message = &error.api_error().unwrap().message;
    assert!(message.contains("subscription describe work"), "{message}");
}

#[tokio::test]
async fn record_for_silent_nodes_expires_in_time() {
    for has_delivered in [false, true] {
        let mut nodes = Freezable::start().await;
        let client = nodes.client().await;
        let config = ProducerConfig {
            delivery_timeout: TIMEOUT,
            ..ProducerConfig::default()
        };
        let producer = client.producer(config).unwrap();
        let record = || ProducerRecord::new(topic(), "x").partition(partition(0));
        if has_delivered {
            producer.send(record()).await.unwrap().await.unwrap();
        } else {
            // The topic is known, an identity is not.
            let mut consumer = client.consumer(ConsumerConfig::default()).unwrap();
            let start = OffsetSpec::Earliest;
            consumer.assign_topic(&topic(), start).await.unwrap();
        }
        nodes.freeze().await;
        let began = Instant::now();
        let error = producer.send(record()).await.unwrap().await.unwrap_err();
        assert_gave_up(&error, began);
        assert_eq!(error.is_definite(), !has_delivered, "{error:?}");
    }
}

#[tokio::test]
async fn consumer_reports_silent_nodes_in_time() {
    let mut nodes = Freezable::start().await;
    let client = nodes.client().await;
    let producer = client.producer(ProducerConfig::default()).unwrap();
    let record = ProducerRecord::new(topic(), "x").partition(partition(0));
    producer.send(record).await.unwrap().await.unwrap();
    let config = ConsumerConfig {
        retry_timeout: TIMEOUT,
        ..ConsumerConfig::default()
    };
    for has_read in [true, false] {
        let mut consumer = client.consumer(config.clone()).unwrap();
        consumer.assign(&topic(), partition(0), OffsetSpec::Earliest);
        if has_read {
            assert_eq!(consumer.poll(1).await.unwrap().len(), 1);
            nodes.freeze().await;
        }
        let began = Instant::now();
        let error = consumer.poll(1).await.unwrap_err();
        assert_gave_up(&error, began);
    }
}

/// Stops this thread, and with it all of the client: the nodes have one of their own.
fn stop_this_process(time: Duration) {
    let (_sender, never) = mpsc::channel::<()>();
    never.recv_timeout(time).unwrap_err();
}

/// Goal: time during which a process is stopped (Ctrl-Z, `docker pause`, a laptop that sleeps) causes no timeout.
#[tokio::test]
async fn consumer_resumes_after_a_long_process_pause() {
    let nodes = Freezable::start().await;
    let client = nodes.client().await;
    append(&nodes.cluster, 0..1);
    let config = ConsumerConfig {
        retry_timeout: 2 * TIMEOUT,
        ..ConsumerConfig::default()
    };
    let mut consumer = client.consumer(config).unwrap();
    consumer.assign(&topic(), partition(0), OffsetSpec::Earliest);
    assert_eq!(consumer.poll(2).await.unwrap().len(), 2);
    // A node does not keep the connection of a client that says nothing.
    let breaking = Some(FetchFault::Break);
    nodes.cluster.state().fetch_faults.push_back(breaking);
    append(&nodes.cluster, 1..2);
    stop_this_process(3 * TIMEOUT);
    assert!(nodes.cluster.state().fetch_faults.is_empty());
    assert_eq!(consumer.poll(2).await.unwrap().len(), 2);
}

#[tokio::test]
async fn member_resumes_after_a_long_process_pause() {
    let nodes = Freezable::start().await;
    let client = nodes.client().await;
    let producer = client.producer(ProducerConfig::default()).unwrap();
    let record = || ProducerRecord::new(topic(), "x").partition(partition(0));
    producer.send(record()).await.unwrap().await.unwrap();
    nodes
        .cluster
        .change(|state| state.group.for_next = vec![(0, 1)]);
    let topics = Subscription::Topics(vec![topic()]);
    let config = GroupConfig {
        session_timeout: 2 * TIMEOUT,
        ..GroupConfig::new(GroupId::parse(GROUP).unwrap(), topics)
    };
    let mut consumer = client.group_consumer(config).unwrap();
    assert_eq!(consumer.poll(1).await.unwrap().len(), 1);
    nodes.cluster.shared.responding.send_replace(false);
    stop_this_process(3 * TIMEOUT);
    nodes.cluster.shared.responding.send_replace(true);
    producer.send(record()).await.unwrap().await.unwrap();
    assert!(!consumer.poll(1).await.unwrap().is_empty());
}

/// An address that accepts connections and never responds, like a frozen node.
struct SilentAddress {
    address: String,
    _listener: TcpListener,
}

impl SilentAddress {
    async fn start() -> Self {
        // The kernel completes connections that are never accepted.
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        Self {
            address: listener.local_addr().unwrap().to_string(),
            _listener: listener,
        }
    }
}

#[tokio::test]
async fn one_silent_node_does_not_use_up_the_time_of_the_others() {
    let cluster = FakeCluster::start(1, 1).await;
    let mute = SilentAddress::start().await;
    for deadline in [TIMEOUT / 2, TIMEOUT, 2 * TIMEOUT] {
        let mut bootstrap = vec![mute.address.clone()];
        bootstrap.extend(cluster.client_config().bootstrap);
        let config = ClientConfig {
            bootstrap,
            deadline,
            ..cluster.client_config()
        };
        let client = Client::connect(config).await.unwrap();
        client.admin().list_topics().await.unwrap();
    }
}

#[tokio::test]
async fn unbounded_timeouts_are_accepted() {
    let cluster = FakeCluster::start(1, 1).await;
    let config = ClientConfig {
        deadline: Duration::MAX,
        ..cluster.client_config()
    };
    let client = Client::connect(config).await.unwrap();
    let config = ProducerConfig {
        delivery_timeout: Duration::MAX,
        ..ProducerConfig::default()
    };
    let producer = client.producer(config).unwrap();
    let record = ProducerRecord::new(topic(), "x").partition(partition(0));
    producer.send(record).await.unwrap().await.unwrap();
    let config = ConsumerConfig {
        retry_timeout: Duration::MAX,
        ..ConsumerConfig::default()
    };
    let mut consumer = client.consumer(config).unwrap();
    consumer.assign(&topic(), partition(0), OffsetSpec::Earliest);
    assert_eq!(consumer.poll(1).await.unwrap().len(), 1);
}
