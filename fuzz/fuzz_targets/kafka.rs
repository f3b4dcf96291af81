//! Arbitrary bytes as a request of a Kafka client, and then as the rest of its connection: nothing panics, the first response
//! belongs to the request, all responses are whole, and the memory does not depend on the lengths that a request claims.
//!
//! The node behind the interface has no topics and refuses all other calls, so that every request is read and gets a response.

#![no_main]

use std::pin::Pin;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use flotilla_client::{
    ApiError, CallerCredentials, Client, ClientConfig, ClientError, ErrorCode, LocalNode,
    NodeChannel, NodeId, Principal, Routing,
};
use flotilla_identity::ApiKey;
use flotilla_ingress::{Authenticator, Callers, ScramKey};
use flotilla_kafka::{KafkaConfig, KafkaServer};
use flotilla_local::{Append, Appender, Appending, LocalBroker, PartitionReader, ReadTarget};
use flotilla_net::RemoteCertificate;
use flotilla_protocol::v1;
use flotilla_protocol::v1::metadata_server::{Metadata, MetadataServer};
use libfuzzer_sys::fuzz_target;
use peak_alloc::PeakAlloc;
use tokio::runtime::Runtime;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

/// An item of one byte can get an error with a message.
const BYTES_PER_BYTE: usize = 2 << 10;
const BYTES_ALWAYS: usize = 2 << 20;

static NODE: LazyLock<(Runtime, KafkaServer)> = LazyLock::new(|| {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build();
    let runtime = runtime.expect("a runtime without I/O needs nothing");
    let server = runtime.block_on(start());
    (runtime, server)
});

fuzz_target!(|request: &[u8]| {
    let (runtime, server) = &*NODE;
    let length = request.len() as u32;
    let sent = [&length.to_be_bytes(), request, request].concat();
    let mut responses = Vec::new();
    let (address, certificate) = (([127, 0, 0, 1], 1).into(), RemoteCertificate::default());
    let connection = tokio::io::join(&sent[..], &mut responses);
    MEMORY.reset_peak_usage();
    let before = MEMORY.current_usage();
    runtime.block_on(server.serve_connection(
        connection,
        address,
        certificate,
        CancellationToken::new(),
    ));
    let used = MEMORY.peak_usage() - before;
    assert!(
        used <= BYTES_ALWAYS + BYTES_PER_BYTE * sent.len(),
        "{used} bytes"
    );

    // A producer can ask for no response.
    if !responses.is_empty() && request[..2] != [0, 0] {
        assert_eq!(responses[4..8], request[4..8], "the correlation id");
    }
    let mut rest = &responses[..];
    while let Some((length, more)) = rest.split_first_chunk() {
        rest = &more[u32::from_be_bytes(*length) as usize..];
    }
    assert!(rest.is_empty(), "the last response is whole");
});

async fn start() -> KafkaServer {
    let node = NodeChannel::local(LocalNode::new(MetadataServer::new(EmptyCluster)));
    let config = ClientConfig {
        routing: Routing::ThroughBootstrap,
        deadline: Duration::from_millis(100),
        ..ClientConfig::new(["node:1"])
    };
    let client = Client::over(Arc::new(move |_| Ok(node.clone())), config).await;
    let everyone = Everyone(ScramKey::of(&ApiKey::generate().0));
    let callers = Callers::new(Arc::new(everyone), Duration::from_secs(1));
    callers.open(client.expect("the node responds"));
    KafkaServer::new(
        KafkaConfig::new(NodeId::new(1)),
        callers,
        Arc::new(EmptyCluster),
    )
}

/// Accepts every caller without a token, and has one key for all names.
struct Everyone(ScramKey);

impl Authenticator for Everyone {
    fn identify<'a>(
        &'a self,
        shown: CallerCredentials<'a>,
    ) -> Pin<Box<dyn Future<Output = Result<Principal, ClientError>> + Send + 'a>> {
        Box::pin(std::future::ready(match shown.token {
            None => Ok(Principal::anonymous()),
            Some(_) => Err(ApiError::new(ErrorCode::Unauthenticated, "unknown token").into()),
        }))
    }

    fn scram_key(&self, _: &str) -> Result<(Principal, ScramKey), ClientError> {
        Ok((Principal::anonymous(), self.0.clone()))
    }
}

struct EmptyCluster;

impl LocalBroker for EmptyCluster {
    fn open_reader(
        &self,
        _: Principal,
        _: ReadTarget,
    ) -> Pin<Box<dyn Future<Output = Result<Box<dyn PartitionReader>, ApiError>> + Send + '_>> {
        Box::pin(async {
            Err(ApiError::new(
                ErrorCode::UnknownTopic,
                "there are no topics",
            ))
        })
    }

    fn appending(&self) -> Appending {
        Appending {
            appender: Box::new(Self),
            work: Box::pin(std::future::pending()),
        }
    }
}

impl Appender for EmptyCluster {
    fn append<'a>(
        &'a mut self,
        _: &'a Principal,
        appends: Vec<Append>,
    ) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        for append in appends {
            let error = ApiError::new(ErrorCode::UnknownTopic, "there is no such topic");
            append.reply.send(Err(error));
        }
        Box::pin(std::future::ready(()))
    }
}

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
        Ok(Response::new(v1::AllocateProducerIdResponse::default()))
    }
}
