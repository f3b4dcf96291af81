//! What a service gets when it starts.

use std::sync::Arc;

use bytes::Bytes;

use crate::handlers::Handlers;
use crate::router::Router;
use crate::{
    BoxError, CallError, CallOptions, Config, InstanceId, IntoPayload, Message, ServiceChannel,
    ServiceType,
};

/// The handle with which a service receives and sends. Cheap to clone. Its messages have the service as their sender.
#[derive(Clone)]
pub struct Context {
    service: ServiceType,
    pub(crate) router: Arc<Router>,
    pub(crate) handlers: Arc<Handlers>,
}

impl Context {
    pub(crate) fn new(service: ServiceType, router: Arc<Router>) -> Self {
        Self {
            service,
            router,
            handlers: Arc::default(),
        }
    }

    pub const fn service_type(&self) -> &ServiceType {
        &self.service
    }

    pub fn instance_id(&self) -> &InstanceId {
        &self.router.instance
    }

    pub fn config(&self) -> &Config {
        &self.router.config
    }

    /// The registry that all services of the process share, and that `/metrics` shows.
    pub fn metrics(&self) -> &prometheus::Registry {
        &self.router.meters.registry
    }

    /// Sets the handler for messages and requests of a type.
    ///
    /// A [`ServiceError`](crate::ServiceError) is final: it is the reply to a request, and it makes a message a dead letter. After
    /// any other error, a panic or [`Config::handler_timeout`], a message is tried again, and a request fails.
    pub fn handle<F, R>(
        &self,
        message_type: &str,
        handler: impl Fn(Message) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<R, BoxError>> + Send + 'static,
        R: IntoPayload,
    {
        self.handlers.insert(message_type, handler);
    }

    /// See [`Broker::send_message`](crate::Broker::send_message).
    pub async fn send_message(&self, message: Message) -> Result<(), CallError> {
        self.send_messages([message]).await
    }

    /// See [`Broker::send_messages`](crate::Broker::send_messages).
    pub async fn send_messages(
        &self,
        messages: impl IntoIterator<Item = Message>,
    ) -> Result<(), CallError> {
        let messages = messages
            .into_iter()
            .map(|message| message.from(self.service.clone()));
        self.router.send(messages.collect()).await
    }

    /// See [`Broker::call`](crate::Broker::call).
    pub async fn call(&self, request: Message) -> Result<Bytes, CallError> {
        self.router.call(request.from(self.service.clone())).await
    }

    /// See [`Broker::call_direct`](crate::Broker::call_direct).
    pub async fn call_direct(&self, request: Message) -> Result<Bytes, CallError> {
        self.router
            .call_direct(request.from(self.service.clone()))
            .await
    }

    /// See [`Broker::channel`](crate::Broker::channel).
    pub fn channel(&self, to: &str, options: CallOptions) -> Result<ServiceChannel, CallError> {
        Ok(self
            .router
            .channel(Some(self.service.clone()), ServiceType::parse(to)?, options))
    }
}

impl std::fmt::Debug for Context {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Context")
            .field("service", &self.service)
            .finish_non_exhaustive()
    }
}
