//! Serves the handlers of a process on its gRPC port.

use std::sync::Arc;

use flotilla_client::ServiceReply;
use flotilla_protocol::v1;
use flotilla_protocol::v1::direct_calls_server::DirectCalls;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use crate::instance::Phase;
use crate::scope::time_left;
use crate::services::Services;
use crate::{Message, Recipient};

/// Further calls go to another instance.
const CALLS_MAX: usize = 4_096;

pub(crate) struct DirectServer {
    services: Arc<Services>,
    room: Semaphore,
}

impl DirectServer {
    pub(crate) fn new(services: Arc<Services>) -> Self {
        Self {
            services,
            room: Semaphore::new(CALLS_MAX),
        }
    }
}

#[tonic::async_trait]
impl DirectCalls for DirectServer {
    async fn call(
        &self,
        request: Request<v1::DirectCallRequest>,
    ) -> Result<Response<v1::CallServiceResponse>, Status> {
        let request = Message::from_wire(request.into_inner().message.unwrap_or_default())?;
        let router = &self.services.router;
        let is_addressed = match &request.recipient {
            Recipient::AnyInstance => true,
            Recipient::Instance(id) => *id == router.instance,
            Recipient::AllInstances => {
                return Err(Status::invalid_argument(
                    "a request cannot go to all instances",
                ));
            }
        };
        // The port can belong to another process by now.
        let instance = self
            .services
            .find(request.to.as_str())
            .filter(|instance| is_addressed && instance.phase() == Phase::Running);
        let instance = instance.ok_or_else(|| {
            Status::unavailable(format!("service {} is not running here", request.to))
        })?;
        if instance.probe.last_result() != Some(Ok(())) {
            return Err(Status::unavailable(format!(
                "instance {} of service {} is unhealthy",
                router.instance, request.to
            )));
        }
        let _room = self.room.try_acquire().map_err(|_| {
            Status::unavailable(format!("{CALLS_MAX} calls are already in progress"))
        })?;
        let result = instance
            .handle_request(
                request,
                Instant::now() + time_left(router.config.handler_timeout),
            )
            .await;
        let reply = ServiceReply {
            instance: router.instance.clone(),
            result,
        };
        Ok(Response::new(v1::CallServiceResponse {
            reply: Some(reply.into_wire()),
            leader_address: String::new(),
        }))
    }
}
