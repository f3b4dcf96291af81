//! The `ServiceMessages` service.

use std::sync::Arc;

use flotilla_protocol::v1::service_messages_server::ServiceMessages;
use flotilla_protocol::{ApiError, v1};
use tonic::{Request, Response, Status};

use super::{calls, inbox, messages, traffic};
use crate::node::Node;
use crate::origin::Origin;

pub(crate) struct MessageService {
    node: Arc<Node>,
}

impl MessageService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { node }
    }

    async fn accept<T>(&self, request: Request<T>) -> Result<(T, Origin), ApiError> {
        let origin = Origin::of(&request, self.node.peers.cluster())?;
        let message = request.into_inner();
        self.node.refuse_when_stopping()?;
        self.node.refuse_early("messages between services").await?;
        Ok((message, origin))
    }
}

#[tonic::async_trait]
impl ServiceMessages for MessageService {
    async fn send_service_messages(
        &self,
        request: Request<v1::SendServiceMessagesRequest>,
    ) -> Result<Response<v1::SendServiceMessagesResponse>, Status> {
        let (request, origin) = self.accept(request).await?;
        Ok(Response::new(
            messages::send(&self.node, request.messages, &origin).await?,
        ))
    }

    async fn call_service(
        &self,
        request: Request<v1::CallServiceRequest>,
    ) -> Result<Response<v1::CallServiceResponse>, Status> {
        let (request, origin) = self.accept(request).await?;
        Ok(Response::new(
            calls::call(&self.node, request, &origin).await?,
        ))
    }

    async fn open_inbox(
        &self,
        request: Request<v1::OpenInboxRequest>,
    ) -> Result<Response<v1::OpenInboxResponse>, Status> {
        let (request, origin) = self.accept(request).await?;
        Ok(Response::new(
            inbox::open(&self.node, request, &origin).await?,
        ))
    }

    async fn reply_to_call(
        &self,
        request: Request<v1::ReplyToCallRequest>,
    ) -> Result<Response<v1::ReplyToCallResponse>, Status> {
        let (request, origin) = self.accept(request).await?;
        let leader_address = calls::reply(&self.node, request, &origin).await?;
        Ok(Response::new(v1::ReplyToCallResponse { leader_address }))
    }

    async fn report_service_traffic(
        &self,
        request: Request<v1::ReportServiceTrafficRequest>,
    ) -> Result<Response<v1::ReportServiceTrafficResponse>, Status> {
        let (request, origin) = self.accept(request).await?;
        traffic::report(&self.node, &request, &origin)?;
        Ok(Response::new(v1::ReportServiceTrafficResponse {}))
    }

    async fn get_service_graph(
        &self,
        request: Request<v1::GetServiceGraphRequest>,
    ) -> Result<Response<v1::GetServiceGraphResponse>, Status> {
        let (request, origin) = self.accept(request).await?;
        Ok(Response::new(
            traffic::graph(&self.node, request.period_ms, &origin).await?,
        ))
    }
}
