//! A port with its callers and a node that only has a status.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use flotilla_client::{
    ApiError, CallerCredentials, Client, ClientConfig, ClientError, ErrorCode, NodeChannel,
    Principal, Routing,
};
use flotilla_ingress::{Authenticator, Callers};
use flotilla_net::Security;
use flotilla_protocol::v1;
use flotilla_protocol::v1::metadata_server::{Metadata, MetadataServer};
use flotilla_types::{ClusterId, NodeId};
use futures::FutureExt;
use futures::future::BoxFuture;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};
use tower::util::BoxCloneSyncService;

use crate::{
    AllowedOrigins, Check, CheckOutcome, ConsoleConfig, HttpConfig, HttpServer, NodeStatus,
    StatusReport,
};

/// Longer than anything here takes on a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Default)]
pub(crate) struct FakeNode {
    pub(crate) starting: AtomicBool,
    pub(crate) failed: AtomicBool,
}

impl NodeStatus for FakeNode {
    fn report(&self) -> StatusReport {
        let outcome = if self.failed.load(Ordering::Relaxed) {
            CheckOutcome::Unhealthy
        } else {
            CheckOutcome::Degraded
        };
        let starting = self.starting.load(Ordering::Relaxed);
        StatusReport {
            node: NodeId::new(2),
            cluster: ClusterId::new([0xab; 16]),
            cluster_name: "orders".to_owned(),
            version: "1.2.3",
            uptime: Duration::from_secs(61),
            not_ready: starting
                .then(|| "recovering".to_owned())
                .into_iter()
                .collect(),
            checks: vec![Check {
                name: "peers",
                outcome,
                detail: "1 of 2".to_owned(),
            }],
        }
    }
}

/// Accepts callers without credentials, and refuses every token.
struct AnonymousOnly;

impl Authenticator for AnonymousOnly {
    fn identify<'a>(
        &'a self,
        credentials: CallerCredentials<'a>,
    ) -> BoxFuture<'a, Result<Principal, ClientError>> {
        let identified = match credentials.token {
            None => Ok(Principal::anonymous()),
            Some(_) => {
                let message = "the token expired 5 s ago";
                Err(ApiError::new(ErrorCode::Unauthenticated, message).into())
            }
        };
        async { identified }.boxed()
    }

    fn scram_key(&self, _: &str) -> Result<(Principal, flotilla_ingress::ScramKey), ClientError> {
        Err(ApiError::new(ErrorCode::Unauthenticated, "there are no keys").into())
    }
}

/// A cluster without nodes and topics.
struct EmptyCluster;

#[tonic::async_trait]
impl Metadata for EmptyCluster {
    async fn get_metadata(
        &self,
        _: Request<v1::GetMetadataRequest>,
    ) -> Result<Response<v1::GetMetadataResponse>, Status> {
        Ok(Response::new(v1::GetMetadataResponse {
            cluster_id: "00".repeat(16),
            ..v1::GetMetadataResponse::default()
        }))
    }

    async fn allocate_producer_id(
        &self,
        _: Request<v1::AllocateProducerIdRequest>,
    ) -> Result<Response<v1::AllocateProducerIdResponse>, Status> {
        Err(Status::unimplemented("no test produces"))
    }
}

pub(crate) async fn client_of_the_empty_cluster() -> Client {
    let service = BoxCloneSyncService::new(MetadataServer::new(EmptyCluster));
    let node = NodeChannel::local(service);
    let config = ClientConfig {
        routing: Routing::ThroughBootstrap,
        ..ClientConfig::new(["node:1"])
    };
    let client = Client::over(Arc::new(move |_| Ok(node.clone())), config);
    client.await.unwrap()
}

pub(crate) struct Port {
    pub(crate) address: String,
    pub(crate) node: Arc<FakeNode>,
    pub(crate) callers: Callers,
    pub(crate) stop: CancellationToken,
    pub(crate) serving: JoinHandle<()>,
}

pub(crate) struct RawResponse {
    pub(crate) status: u16,
    pub(crate) head: String,
    pub(crate) body: String,
}

impl RawResponse {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap()
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let lines = self.head.lines().filter_map(|line| line.split_once(": "));
        let mut found = lines.filter(|(found, _)| found.eq_ignore_ascii_case(name));
        found.next().map(|(_, value)| value)
    }

    /// The response is a problem with this status and code.
    #[track_caller]
    pub(crate) fn assert_problem(&self, status: u16, code: &str) {
        assert_eq!(self.status, status, "{}", self.head);
        assert!(self.has_header("content-type: application/problem+json"));
        assert_eq!(self.json()["code"], code);
        assert_eq!(self.json()["status"], status);
    }

    pub(crate) fn has_header(&self, line: &str) -> bool {
        self.head
            .lines()
            .any(|found| found.eq_ignore_ascii_case(line))
    }
}

pub(crate) const CONFIG: HttpConfig = HttpConfig {
    allowed_origins: AllowedOrigins::none(),
    allowed_hosts: crate::AllowedHosts::All,
    connect_allowed_hosts: crate::AllowedHosts::All,
    registry_allowed_hosts: crate::AllowedHosts::All,
    metrics_key: None,
    console: ConsoleConfig {
        has_authentication: false,
        oidc: None,
    },
    has_tls: false,
    body_bytes_max: 1_000,
    bodies_bytes_max: 100_000,
    body_limit: Duration::from_secs(10),
    header_timeout: Duration::from_secs(10),
    idle_limit: Duration::from_secs(10),
    write_stall_limit: Duration::from_secs(10),
    connections_max: 8,
    tails_max: 8,
    drain_limit: Duration::from_secs(10),
};

impl Port {
    /// It accepts no callers, like a node that is starting.
    pub(crate) async fn open(config: HttpConfig) -> Self {
        Self::open_with(config, "flotilla_up 1\n".to_owned()).await
    }

    pub(crate) async fn open_with(config: HttpConfig, metrics: String) -> Self {
        Self::serve(config, metrics, |server, _| server).await
    }

    /// The port of Kafka Connect's REST interface.
    pub(crate) async fn open_connect() -> Self {
        let connect = |server: HttpServer, node: Arc<FakeNode>| server.kafka_connect(node);
        Self::serve(CONFIG, String::new(), connect).await
    }

    async fn serve(
        config: HttpConfig,
        metrics: String,
        choose: impl FnOnce(HttpServer, Arc<FakeNode>) -> HttpServer,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let node = Arc::new(FakeNode::default());
        let callers = Callers::new(Arc::new(AnonymousOnly), Duration::from_secs(1));
        let text = Arc::new(move || metrics.clone());
        let server = HttpServer::new(config, callers.clone(), node.clone(), text);
        let server = choose(server, node.clone());
        let stop = CancellationToken::new();
        let serving =
            tokio::spawn(server.serve(listener.into(), Security::default(), stop.clone()));
        Self {
            address,
            node,
            callers,
            stop,
            serving,
        }
    }

    pub(crate) async fn connect(&self) -> TcpStream {
        TcpStream::connect(&self.address).await.unwrap()
    }

    pub(crate) async fn get(&self, path: &str) -> RawResponse {
        self.request("GET", path, "").await
    }

    /// A request without a body; `headers` are lines that end with CRLF.
    pub(crate) async fn request(&self, method: &str, path: &str, headers: &str) -> RawResponse {
        self.send(&format!(
            "{method} {path} HTTP/1.1\r\nhost: node\r\nconnection: close\r\n{headers}\r\n"
        ))
        .await
    }

    pub(crate) async fn send(&self, request: &str) -> RawResponse {
        let mut stream = self.connect().await;
        stream.write_all(request.as_bytes()).await.unwrap();
        read_response(&mut stream).await
    }
}

pub(crate) async fn read_response(stream: &mut TcpStream) -> RawResponse {
    let mut text = String::new();
    let read = tokio::time::timeout(TIMEOUT, stream.read_to_string(&mut text)).await;
    read.expect("the connection was not closed").unwrap();
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or((&text, ""));
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok());
    RawResponse {
        status: status.unwrap_or_else(|| panic!("no status in {head:?}")),
        head: head.to_owned(),
        body: body.to_owned(),
    }
}

/// Polls until there is a result.
pub(crate) async fn until<T>(what: &str, mut poll: impl AsyncFnMut() -> Option<T>) -> T {
    let polling = async {
        loop {
            if let Some(response) = poll().await {
                return response;
            }
        }
    };
    let response = tokio::time::timeout(TIMEOUT, polling).await;
    response.unwrap_or_else(|_| panic!("timed out waiting until {what}"))
}
