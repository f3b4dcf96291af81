//! The gRPC services through which a real client reaches the simulated cluster, without a network.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_batch::RecordBatch;
use flotilla_client::{Client, ClientConfig, LocalNode, NodeChannel, Offset, Timestamp};
use flotilla_protocol::v1::produce_request::Payload;
use flotilla_protocol::{
    ApiError, Method, OffsetSpec, Rpc, UnaryHandler, WireMessage, fetch_response, receive_fetch,
    serve_produce_stream, serve_unary, v1,
};
use flotilla_types::ErrorCode;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use tokio::sync::watch;
use tokio::time::timeout;
use tonic::body::Body;
use tonic::codegen::http;
use tonic::{Request, Response, Status, Streaming};
use tower::service_fn;

use super::cluster::{Cluster, TOPIC};
use super::timeline::START_MS;

pub(super) const QUEUE: &str = "thumbnails";
/// No socket is opened for it.
const ADDRESS: &str = "cluster.invalid:1";

#[derive(Clone)]
struct Services {
    cluster: Arc<Cluster>,
    /// Requests wait while the process of the client is paused, and forever after its end.
    is_running: watch::Receiver<bool>,
}

pub(super) async fn connect(cluster: &Arc<Cluster>, is_running: watch::Receiver<bool>) -> Client {
    let services = Services {
        cluster: Arc::clone(cluster),
        is_running,
    };
    let node = LocalNode::new(service_fn(move |request| {
        services.clone().serve(request).map(Ok::<_, Infallible>)
    }));
    let config = ClientConfig {
        // Timers round up to a millisecond, which removes the client's jitter.
        backoff_min: Duration::from_millis(1),
        backoff_max: Duration::from_millis(1),
        clock: || Timestamp::from_millis(START_MS),
        ..ClientConfig::new([ADDRESS])
    };
    let factory = Arc::new(move |_: &str| Ok(NodeChannel::local(node.clone())));
    Client::over(factory, config).await.unwrap()
}

impl Services {
    async fn serve(self, request: http::Request<Body>) -> http::Response<Body> {
        self.wait_until_running().await;
        let path = request.uri().path().to_owned();
        if path == Method::FETCH.path() {
            let request = receive_fetch(request).await.unwrap();
            return self.fetch(request.into_inner());
        }
        if path == Method::PRODUCE_STREAM.path() {
            let handler = service_fn(move |requests: Request<Streaming<v1::ProduceRequest>>| {
                let services = self.clone();
                let requests = requests.into_inner();
                let responses = requests.and_then(move |request| services.clone().append(request));
                std::future::ready(Ok::<_, Status>(Response::new(responses.boxed())))
            });
            return serve_produce_stream(handler, request).await;
        }
        let handler: Box<UnaryHandler> = Box::new(move |request| {
            let response = self.clone().unary(path.clone(), request.into_inner());
            Box::pin(response.map(|response| response.map(Response::new)))
        });
        serve_unary(&*handler, request).await
    }

    async fn wait_until_running(&self) {
        let mut is_running = self.is_running.clone();
        let has_ended = is_running.wait_for(|running| *running).await.is_err();
        if has_ended {
            std::future::pending::<()>().await;
        }
    }

    /// Without the calls that are missing here, a delivery measures no lag and gets no questions.
    async fn unary(self, path: String, request: Bytes) -> Result<Bytes, Status> {
        let cluster = &self.cluster;
        cluster.timeline.latency(&path, 15..100).await;
        if let Some(request) = parse::<v1::GetMetadataRequest>(&path, &request) {
            return Ok(self.metadata(request.topics).to_bytes());
        }
        if let Some(request) = parse::<v1::DescribeTopicsRequest>(&path, &request) {
            return Ok(self.descriptions(request.names).to_bytes());
        }
        if parse::<v1::WatchSubscriptionsRequest>(&path, &request).is_some() {
            return Ok(subscriptions().to_bytes());
        }
        if let Some(request) = parse::<v1::AcquireJobRequest>(&path, &request) {
            let mut state = cluster.state();
            state.token += 1;
            let response = v1::AcquireJobResponse {
                token: state.token,
                session_timeout_ms: request.session_timeout_ms,
            };
            return Ok(response.to_bytes());
        }
        if let Some(request) = parse::<v1::RenewJobRequest>(&path, &request) {
            if request.token != cluster.state().token {
                return Err(ApiError::new(ErrorCode::StaleToken, "the job has moved").into());
            }
            return Ok(v1::RenewJobResponse {}.to_bytes());
        }
        if let Some(request) = parse::<v1::FenceProducerRequest>(&path, &request) {
            let response = v1::FenceProducerResponse {
                producer_epoch: cluster.fence(request.token)?,
                ..v1::FenceProducerResponse::default()
            };
            return Ok(response.to_bytes());
        }
        if let Some(request) = parse::<v1::DeleteRecordsRequest>(&path, &request) {
            let progress = &mut cluster.state().progress;
            progress.start = progress.start.max(request.before_offset.unwrap());
            let log_start = progress.start;
            return Ok(v1::DeleteRecordsResponse { log_start }.to_bytes());
        }
        if let Some(request) = parse::<v1::ProduceRequest>(&path, &request) {
            let Some(Payload::Records(letters)) = request.payload else {
                panic!("a dead letter is sent as a plain record");
            };
            cluster.append_dead_letter(&letters.records[0]).await?;
            return Ok(v1::ProduceResponse::default().to_bytes());
        }
        Err(Status::unimplemented(path))
    }

    async fn append(self, request: v1::ProduceRequest) -> Result<v1::ProduceResponse, Status> {
        self.wait_until_running().await;
        let Some(Payload::Batch(batch)) = request.payload else {
            panic!("progress is sent as a batch");
        };
        let batch = RecordBatch::parse(batch).unwrap();
        let mut response = v1::ProduceResponse {
            correlation_id: request.correlation_id,
            ..v1::ProduceResponse::default()
        };
        match self.cluster.append_progress(batch).await {
            Ok(offset) => response.base_offset = offset,
            Err(error) => response.error = Some(error.into()),
        }
        Ok(response)
    }

    fn fetch(self, request: v1::FetchRequest) -> http::Response<Body> {
        let start = OffsetSpec::parse(request.start).unwrap();
        let responses = stream::unfold(Some(start), move |start| {
            let cluster = Arc::clone(&self.cluster);
            let request = request.clone();
            async move {
                let start = start?;
                let topic = &request.topic;
                let partition = request.partition;
                let mut published = cluster.published.subscribe();
                if request.follow && cluster.read(topic, partition, start).batches.is_empty() {
                    let wait = Duration::from_millis(request.max_wait_ms.into());
                    // A response without records shows that the stream is alive.
                    let _ = timeout(wait, published.changed()).await;
                }
                let purpose = ("fetch", topic, partition, request.follow);
                cluster.timeline.latency(purpose, 15..500).await;
                let response = cluster.read(topic, partition, start);
                let next = OffsetSpec::Offset(Offset::new(response.next_offset));
                Some((Ok(response), request.follow.then_some(next)))
            }
        });
        fetch_response(Response::new(responses.boxed()))
    }

    fn metadata(&self, names: Vec<String>) -> v1::GetMetadataResponse {
        let node = v1::Node {
            id: 1,
            client_address: ADDRESS.to_owned(),
            alive: true,
            ..v1::Node::default()
        };
        let topics = names.into_iter().map(|name| v1::TopicMetadata {
            id: 1,
            partitions: self.partitions(&name),
            name,
            ..v1::TopicMetadata::default()
        });
        v1::GetMetadataResponse {
            cluster_id: "00".repeat(16),
            nodes: vec![node],
            topics: topics.collect(),
        }
    }

    fn descriptions(&self, names: Vec<String>) -> v1::DescribeTopicsResponse {
        let topics = names.into_iter().map(|name| {
            let topic = v1::Topic {
                id: 1,
                name: name.clone(),
                partitions: self.partitions(&name),
                ..v1::Topic::default()
            };
            let result = Some(v1::topic_description::Result::Topic(topic));
            v1::TopicDescription { name, result }
        });
        v1::DescribeTopicsResponse {
            topics: topics.collect(),
        }
    }

    fn partitions(&self, topic: &str) -> Vec<v1::PartitionMetadata> {
        let partition = |index| v1::PartitionMetadata {
            index,
            leader: Some(v1::PartitionLeader {
                node_id: 1,
                leader_epoch: 1,
            }),
            ..v1::PartitionMetadata::default()
        };
        let indexes = 0..self.cluster.partition_count(topic);
        indexes.map(partition).collect()
    }
}

/// `None` if the path belongs to another call.
fn parse<R: Rpc + WireMessage>(path: &str, request: &Bytes) -> Option<R> {
    (path == R::METHOD.path()).then(|| R::from_bytes(request.clone()).unwrap())
}

fn subscriptions() -> v1::WatchSubscriptionsResponse {
    let subscription = v1::PushSubscription {
        name: QUEUE.to_owned(),
        topic: TOPIC.to_owned(),
        version: 1,
        created_at_ms: START_MS,
        config: [("endpoint".to_owned(), "http://queue.invalid/".to_owned())].into(),
        later_config: [("delivery".to_owned(), "pull".to_owned())].into(),
        has_unique_ids: true,
        ..v1::PushSubscription::default()
    };
    v1::WatchSubscriptionsResponse {
        version: 1,
        subscriptions: vec![subscription],
    }
}
