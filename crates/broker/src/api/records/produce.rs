//! The `Produce` service.

use std::pin::Pin;
use std::sync::Arc;

use flotilla_protocol::limits::GRPC_MESSAGE_BYTES_MAX;
use flotilla_protocol::v1::produce_request::Payload;
use flotilla_protocol::{ApiError, Method, Rpc, serve_produce_stream, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::JobName;
use futures::{Stream, StreamExt};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::codegen::http;
use tonic::{Request, Status, Streaming};
use tower::service_fn;

use super::appending::{BatchRules, OnFull};
use super::fence::Fence;
use super::intake::Intake;
use super::paced::{admit_call, throttle_ms};
use super::submission::Submission;
use super::validation::SchemasInForce;
use crate::api::compiled_schemas::CompiledSchemas;
use crate::api::transactions::TransactionService;
use crate::core::call::{
    Access, ApiService, Audit, Call, Local, LocalCall, StreamingCall, dispatch_stream, route,
};
use crate::core::meters::count_error;
use crate::core::node::{Node, shutting_down};
use crate::core::origin::Origin;
use crate::core::router::Located;
use crate::limits::PRODUCE_STREAM_IN_FLIGHT_MAX;

pub(crate) type ProduceResponses =
    Pin<Box<dyn Stream<Item = Result<v1::ProduceResponse, Status>> + Send>>;

/// Clones share their state.
#[derive(Clone)]
pub(crate) struct ProduceService {
    pub(super) node: Arc<Node>,
    /// Limits the total size of produce requests. One permit is one byte.
    pub(super) room: Arc<Semaphore>,
    pub(super) schemas: Arc<SchemasInForce>,
    pub(super) transactions: Arc<TransactionService>,
    round_robin: Arc<Mutex<u32>>,
}

impl ProduceService {
    pub(crate) fn new(
        node: Arc<Node>,
        transactions: Arc<TransactionService>,
        registered: Arc<CompiledSchemas>,
    ) -> Self {
        let room = node.config.produce_bytes_in_flight_max;
        let room = room.clamp(GRPC_MESSAGE_BYTES_MAX, Semaphore::MAX_PERMITS);
        Self {
            node,
            room: Arc::new(Semaphore::new(room)),
            schemas: Arc::new(SchemasInForce::new(registered)),
            transactions,
            round_robin: Arc::default(),
        }
    }

    /// Processes a single request.
    pub(crate) async fn produce_one(
        &self,
        request: v1::ProduceRequest,
        origin: Origin,
    ) -> Result<v1::ProduceResponse, ApiError> {
        let (sender, mut responses) = mpsc::channel(1);
        let mut intake = Intake::new(self.clone(), origin, OnFull::Reject, sender);
        intake.take(request).await;
        drop(intake);
        // There is no response only if the pipeline was dropped, which happens when the runtime ends.
        let response = responses.recv().await.ok_or_else(shutting_down)??;
        response.into_response()
    }

    /// Fails if a record could not be appended to the partition now.
    pub(crate) async fn refuse_record(
        &self,
        located: &Located,
        record: v1::Record,
        origin: &Origin,
    ) -> Result<(), ApiError> {
        let payload = Payload::Records(v1::PlainRecords {
            records: vec![record],
        });
        let rules = BatchRules::own(&self.node.state());
        let read = Submission::read(
            &self.node,
            &self.schemas,
            &payload,
            located,
            rules,
            self.node.now(),
            &origin.share(),
        )
        .await;
        read.map(drop)
    }

    /// A counter to distribute records without a key.
    pub(super) fn next_turn(&self) -> u32 {
        let mut turn = self.round_robin.lock();
        *turn = turn.wrapping_add(1);
        *turn
    }
}

impl ApiService for ProduceService {
    fn node(&self) -> &Node {
        &self.node
    }
}

impl Call for v1::ProduceRequest {
    type Service = ProduceService;
    type Route = Local;

    /// `Publish` on the topic. [`Intake`] checks it, as for each request of a stream.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::ProduceRequest {
    async fn handle(
        self,
        service: &ProduceService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        admit_call(&origin, &self).await?;
        service.produce_one(self, origin).await
    }
}

impl Call for v1::FenceProducerRequest {
    type Service = ProduceService;
    type Route = Local;

    /// Fencing excludes all owners with a smaller token, so the caller must have the right to own the job. The handler
    /// continues with the call [`Fence`], which needs `Publish` on the topic.
    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Own, Resource::Job(&self.job))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }

    fn validate(&self, _: &Node) -> Result<(), ApiError> {
        JobName::parse(&self.job)?;
        Ok(())
    }
}

impl LocalCall for v1::FenceProducerRequest {
    async fn handle(
        self,
        service: &ProduceService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        route(service, Fence::read(self)?, origin).await
    }
}

/// The call `ProduceStream`.
pub(crate) struct ProduceStream(Streaming<v1::ProduceRequest>);

impl Rpc for ProduceStream {
    type Response = ProduceResponses;

    const METHOD: Method = Method::PRODUCE_STREAM;
}

impl StreamingCall for ProduceStream {
    async fn serve(
        service: Arc<ProduceService>,
        request: http::Request<Body>,
    ) -> http::Response<Body> {
        let handler = service_fn(|request: Request<_>| {
            dispatch_stream(Arc::clone(&service), request.map(Self))
        });
        serve_produce_stream(handler, request).await
    }
}

impl Call for ProduceStream {
    type Service = ProduceService;
    type Route = Local;

    /// `Publish` on the topic of each request. [`Intake`] checks it.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for ProduceStream {
    async fn handle(
        self,
        service: &ProduceService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.node.refuse_when_stopping()?;
        let (sender, responses) = mpsc::channel(PRODUCE_STREAM_IN_FLIGHT_MAX);
        // Requests from other nodes must not wait for memory here. Both nodes hold memory for a forwarded
        // request, so they could wait for each other.
        let on_full = if origin.is_node() {
            OnFull::Reject
        } else {
            OnFull::Wait
        };
        let is_counted = origin.counts_errors();
        let intake = Intake::new(service.clone(), origin.clone(), on_full, sender);
        service.node.tasks.spawn(intake.run(self.0));
        let messages = ReceiverStream::new(responses).map(move |response| {
            let response = response?;
            if let Err(error) = &response.result
                && is_counted
            {
                count_error(error);
            }
            Ok(v1::ProduceResponse {
                throttle_ms: throttle_ms(&origin),
                ..response.into_message()
            })
        });
        Ok(Box::pin(messages))
    }
}
