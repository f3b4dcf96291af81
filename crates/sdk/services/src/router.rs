//! Sends messages and requests: through the cluster, directly, or inside the process.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use flotilla_client::{Client, ErrorCode, ServiceReply, TrafficKind};
use flotilla_protocol::v1;
use flotilla_protocol::v1::direct_calls_client::DirectCallsClient;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, timeout};

use crate::direct::OnlyInstance;
use crate::health_state::HealthState;
use crate::local_message::LocalMessage;
use crate::meters::Meters;
use crate::scope::{outgoing_trace, time_left};
use crate::{
    CallError, CallOptions, Config, InstanceId, Message, Recipient, ServiceChannel, ServiceError,
    ServiceType,
};

/// What the broker and the contexts of its services share.
pub(crate) struct Router {
    pub(crate) config: Config,
    /// The id of all instances in this process.
    pub(crate) instance: InstanceId,
    pub(crate) cluster: Option<Client>,
    pub(crate) meters: Arc<Meters>,
    /// The queues of the services, if there is no cluster.
    pub(crate) queues: Mutex<HashMap<ServiceType, LocalInbox>>,
    /// For direct calls, by sender and addressee.
    channels: Mutex<HashMap<(Option<ServiceType>, ServiceType), ServiceChannel>>,
}

/// A service of this process, as its senders see it.
#[derive(Clone)]
pub(crate) struct LocalInbox {
    pub(crate) queue: mpsc::Sender<LocalMessage>,
    pub(crate) health: watch::Receiver<HealthState>,
}

impl Router {
    pub(crate) fn new(config: Config, cluster: Option<Client>) -> Self {
        let random = || {
            InstanceId::parse(&format!("{:016x}", rand::random::<u64>()))
                .expect("invariant: this is a short name")
        };
        Self {
            instance: config.instance_id.clone().unwrap_or_else(random),
            config,
            cluster,
            meters: Arc::new(Meters::new()),
            queues: Mutex::default(),
            channels: Mutex::default(),
        }
    }

    pub(crate) async fn send(&self, mut messages: Vec<Message>) -> Result<(), CallError> {
        for message in &mut messages {
            message.trace.get_or_insert_with(outgoing_trace);
        }
        for run in messages.chunk_by(|one, next| one.to == next.to) {
            if let Some(cluster) = &self.cluster {
                let stored = cluster
                    .service_messages()
                    .send_all(run.iter().cloned())
                    .await;
                stored.map_err(|error| CallError::of_cluster(run[0].to.clone(), error))?;
            } else {
                for message in run {
                    self.enqueue(LocalMessage {
                        message: message.clone(),
                        request: None,
                    })
                    .await?;
                }
            }
            run.iter()
                .for_each(|message| self.meters.on_sent(message.from.as_ref(), &message.to));
        }
        Ok(())
    }

    pub(crate) async fn call(&self, mut request: Message) -> Result<Bytes, CallError> {
        request.trace.get_or_insert_with(outgoing_trace);
        let (began, waited) = (Instant::now(), time_left(self.config.call_timeout));
        let (from, service) = (request.from.clone(), request.to.clone());
        let late = |source| CallError::Timeout {
            service: service.clone(),
            waited,
            source,
        };
        let replied = match &self.cluster {
            _ if waited.is_zero() => Err(late(None)),
            Some(cluster) => match cluster.service_messages().call(request, waited).await {
                Ok(reply) => Ok(reply.result),
                Err(error) if error.code() == ErrorCode::Timeout => {
                    Err(late(Some(Box::new(error))))
                }
                Err(error) => Err(CallError::of_cluster(service.clone(), error)),
            },
            None => timeout(waited, self.call_here(request, began + waited))
                .await
                .unwrap_or_else(|_| Err(late(None))),
        };
        self.outcome((from, service, TrafficKind::Call), began, replied)
    }

    pub(crate) async fn call_direct(&self, mut request: Message) -> Result<Bytes, CallError> {
        if self.cluster.is_none() {
            return self.call(request).await;
        }
        request.trace.get_or_insert_with(outgoing_trace);
        let (began, from, service) = (Instant::now(), request.from.clone(), request.to.clone());
        let channel = (self.channels.lock().entry((from.clone(), service.clone())))
            .or_insert_with(|| {
                ServiceChannel::new(
                    self.cluster.clone(),
                    service.clone(),
                    self.config.direct_calls.clone(),
                )
            })
            .clone();
        let recipient = request.recipient.clone();
        let mut request = tonic::Request::new(v1::DirectCallRequest {
            message: Some(request.into_wire()),
        });
        if let Recipient::Instance(instance) = recipient {
            request.extensions_mut().insert(OnlyInstance(instance));
        }
        let replied = match DirectCallsClient::new(channel).call(request).await {
            Ok(response) => ServiceReply::from_wire(response.into_inner())
                .map_err(|error| tonic::Status::internal(error.to_string())),
            Err(status) => Err(status),
        };
        let replied = replied
            .map(|reply| reply.result)
            .map_err(|status| match status.code() {
                tonic::Code::DeadlineExceeded => CallError::Timeout {
                    service: service.clone(),
                    waited: began.elapsed(),
                    source: None,
                },
                _ => CallError::Direct {
                    service: service.clone(),
                    source: Box::new(status),
                },
            });
        self.outcome((from, service, TrafficKind::Direct), began, replied)
    }

    pub(crate) fn channel(
        &self,
        from: Option<ServiceType>,
        to: ServiceType,
        options: CallOptions,
    ) -> ServiceChannel {
        ServiceChannel::new(self.cluster.clone(), to, options)
            .counted(from, Arc::clone(&self.meters))
    }

    /// Counts a call, and flattens its result.
    fn outcome(
        &self,
        edge: (Option<ServiceType>, ServiceType, TrafficKind),
        began: Instant,
        replied: Result<Result<Bytes, ServiceError>, CallError>,
    ) -> Result<Bytes, CallError> {
        let service = edge.1.clone();
        let result = replied
            .and_then(|reply| reply.map_err(|source| CallError::Service { service, source }));
        // An unknown name must not become a label.
        if !matches!(result, Err(CallError::UnknownService(_))) {
            self.meters.on_called(edge, result.is_ok(), began.elapsed());
        }
        result
    }

    async fn call_here(
        &self,
        message: Message,
        deadline: Instant,
    ) -> Result<Result<Bytes, ServiceError>, CallError> {
        let (service, (sender, reply)) = (message.to.clone(), oneshot::channel());
        self.enqueue(LocalMessage {
            message,
            request: Some((sender, deadline)),
        })
        .await?;
        reply.await.map_err(|_| CallError::NotRunning(service))
    }

    /// Waits while the queue is full. A request for an unhealthy service fails at once.
    async fn enqueue(&self, local: LocalMessage) -> Result<(), CallError> {
        let service = local.message.to.clone();
        let inbox = self.queues.lock().get(&service).cloned();
        let inbox = inbox.ok_or_else(|| CallError::UnknownService(service.clone()))?;
        let is_for_another =
            matches!(&local.message.recipient, Recipient::Instance(id) if *id != self.instance);
        if is_for_another || inbox.queue.is_closed() {
            return Err(CallError::NotRunning(service));
        }
        let health = inbox.health.borrow().result();
        if let (Some(_), Some(Err(cause))) = (&local.request, health) {
            let source = cause.into();
            return Err(CallError::Unhealthy { service, source });
        }
        let sent = inbox.queue.send(local).await;
        sent.map_err(|_| CallError::NotRunning(service))
    }
}
