//! The `Produce` service.

use std::pin::Pin;
use std::sync::Arc;

use flotilla_protocol::v1;
use flotilla_protocol::v1::produce_server::Produce;
use futures::{Stream, StreamExt};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::intake::{Intake, Patience};
use crate::limits::PRODUCE_STREAM_IN_FLIGHT_MAX;
use crate::meters::count_error;
use crate::node::{Node, shutting_down};
use crate::origin::Origin;
use crate::status_layer::Callers;

pub(crate) struct ProduceService {
    node: Arc<Node>,
}

impl ProduceService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { node }
    }
}

/// Processes a single request.
pub(crate) async fn produce_one(
    node: &Arc<Node>,
    request: v1::ProduceRequest,
    origin: Origin,
) -> Result<v1::ProduceResponse, Status> {
    let (sender, mut answers) = mpsc::channel(1);
    let mut intake = Intake::new(Arc::clone(node), origin, Patience::None, sender);
    intake.take(request).await;
    drop(intake);
    // There is no response only if the pipeline was dropped, which happens when the runtime ends.
    let answer = answers.recv().await.ok_or_else(shutting_down)??;
    Ok(answer.into_response()?)
}

#[tonic::async_trait]
impl Produce for ProduceService {
    async fn produce(
        &self,
        request: Request<v1::ProduceRequest>,
    ) -> Result<Response<v1::ProduceResponse>, Status> {
        let origin = Origin::of(&request, self.node.peers.cluster())?;
        let response = produce_one(&self.node, request.into_inner(), origin).await?;
        Ok(Response::new(response))
    }

    async fn fence_producer(
        &self,
        request: Request<v1::FenceProducerRequest>,
    ) -> Result<Response<v1::FenceProducerResponse>, Status> {
        let origin = Origin::of(&request, self.node.peers.cluster())?;
        let fenced = self.node.fence_producer(request.into_inner(), &origin);
        Ok(Response::new(fenced.await?))
    }

    type ProduceStreamStream =
        Pin<Box<dyn Stream<Item = Result<v1::ProduceResponse, Status>> + Send>>;

    async fn produce_stream(
        &self,
        request: Request<Streaming<v1::ProduceRequest>>,
    ) -> Result<Response<Self::ProduceStreamStream>, Status> {
        let origin = Origin::of(&request, self.node.peers.cluster())?;
        self.node.refuse_when_stopping()?;
        let (sender, answers) = mpsc::channel(PRODUCE_STREAM_IN_FLIGHT_MAX);
        // Requests from other nodes must not wait for memory here. Both nodes hold memory for a forwarded
        // request, so they could wait for each other.
        let patience = if origin.is_node() {
            Patience::None
        } else {
            Patience::UntilDeadline
        };
        let is_counted = Callers::count_errors_of(request.extensions());
        let intake = Intake::new(self.node.clone(), origin, patience, sender);
        self.node.tasks.spawn(intake.run(request.into_inner()));
        let messages = ReceiverStream::new(answers).map(move |answer| {
            let answer = answer?;
            if let Err(error) = &answer.result
                && is_counted
            {
                count_error(error.code);
            }
            Ok(answer.into_message())
        });
        Ok(Response::new(Box::pin(messages)))
    }
}
