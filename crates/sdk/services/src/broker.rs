//! The registry object of a process.

use std::any::Any;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use flotilla_client::{Client, ClientError};
use parking_lot::Mutex;

use crate::instance::Instance;
use crate::lifecycle::Running;
use crate::ports::Addresses;
use crate::receiving::LocalQueues;
use crate::router::{LocalInbox, Router};
use crate::services::Services;
use crate::{
    CallError, CallOptions, Config, Context, LifecycleError, Message, RegisterError, Service,
    ServiceChannel, ServiceType,
};

/// Registers, starts, monitors and stops the services of a process, and routes their messages.
///
/// If it is dropped while it runs, its tasks end at once, as in a crash. Call [`stop`](Self::stop) first.
pub struct Broker {
    services: Arc<Services>,
    /// `None` once the broker was started.
    queues: Mutex<Option<LocalQueues>>,
    running: tokio::sync::Mutex<Option<Running>>,
    addresses: Mutex<Addresses>,
}

impl Broker {
    /// Opens no connection and no port yet. Call it inside a tokio runtime if the configuration has a cluster.
    pub fn new(config: Config) -> Result<Self, ClientError> {
        let cluster = config
            .cluster
            .clone()
            .map(Client::unconnected)
            .transpose()?;
        let router = Arc::new(Router::new(config, cluster));
        Ok(Self {
            services: Arc::new(Services::new(router)),
            queues: Mutex::new(Some(LocalQueues::default())),
            running: tokio::sync::Mutex::default(),
            addresses: Mutex::default(),
        })
    }

    /// Adds a service, before [`start`](Self::start).
    pub fn register_service(&self, service: impl Service) -> Result<(), RegisterError> {
        self.register(Arc::new(service))
    }

    pub(crate) fn register(&self, service: Arc<dyn Service>) -> Result<(), RegisterError> {
        let (name, version) = (service.service_type(), service.version());
        let kind = ServiceType::parse(name).map_err(|source| RegisterError::Name {
            name: name.to_owned(),
            source,
        })?;
        if semver::Version::parse(version.strip_prefix('v').unwrap_or(version)).is_err() {
            return Err(RegisterError::Version {
                service: kind,
                version: version.to_owned(),
            });
        }
        let mut queues = self.queues.lock();
        let queues = queues
            .as_mut()
            .ok_or_else(|| RegisterError::Started(kind.clone()))?;
        if self.services.find(name).is_some() {
            return Err(RegisterError::Exists(kind));
        }
        let router = &self.services.router;
        let instance = Instance::new(service, Context::new(kind.clone(), Arc::clone(router)));
        if router.cluster.is_none() {
            let inbox = LocalInbox {
                queue: queues.add(kind.clone()),
                health: instance.probe.watch(),
            };
            router.queues.lock().insert(kind, inbox);
        }
        self.services.add(instance);
        Ok(())
    }

    /// The service of this type in this process, if it is an `S`.
    pub fn get_service<S: Service>(&self, service_type: &str) -> Option<Arc<S>> {
        let service: Arc<dyn Any + Send + Sync> = self.services.find(service_type)?.service.clone();
        service.downcast().ok()
    }

    /// Opens the ports, and starts the services in the order of their dependencies. If one fails, the others are stopped again.
    pub async fn start(&self) -> Result<(), LifecycleError> {
        let mut running = self.running.lock().await;
        let queues = self.queues.lock().take().ok_or(LifecycleError::Started)?;
        let started = running.insert(Running::start(&self.services, queues).await?);
        *self.addresses.lock() = started.addresses();
        Ok(())
    }

    /// Stops the services in reverse order. Each first finishes the messages that it has taken. All are stopped even if one fails.
    pub async fn stop(&self) -> Result<(), LifecycleError> {
        let mut running = self.running.lock().await;
        match running.take() {
            Some(started) => started.stop().await,
            None => Ok(()),
        }
    }

    /// Starts the services, and stops them when `shutdown` completes.
    pub async fn run_until(&self, shutdown: impl Future) -> Result<(), LifecycleError> {
        self.start().await?;
        shutdown.await;
        self.stop().await
    }

    /// The health of each service; an error says why it is unhealthy. A service in this process is asked now. One in other
    /// processes is healthy if any of its instances is.
    pub async fn health_check(&self) -> BTreeMap<ServiceType, Result<(), String>> {
        self.services.health_check().await
    }

    /// Returns when the message is stored in the cluster, where it waits until an instance has handled it. Without a cluster,
    /// returns when the message is in the queue of the service.
    pub async fn send_message(&self, message: Message) -> Result<(), CallError> {
        self.send_messages([message]).await
    }

    /// Sends messages in the given order, much faster than one at a time. After an error, some of them may have been sent.
    pub async fn send_messages(
        &self,
        messages: impl IntoIterator<Item = Message>,
    ) -> Result<(), CallError> {
        self.services
            .router
            .send(messages.into_iter().collect())
            .await
    }

    /// Sends a request through the cluster, and returns the payload of its reply. It waits for [`Config::call_timeout`], or inside
    /// a handler for as long as the caller of that handler does.
    pub async fn call(&self, request: Message) -> Result<Bytes, CallError> {
        self.services.router.call(request).await
    }

    /// As [`call`](Self::call), but to the gRPC port of an instance, with [`Config::direct_calls`]. The request is not stored.
    pub async fn call_direct(&self, request: Message) -> Result<Bytes, CallError> {
        self.services.router.call_direct(request).await
    }

    /// A channel for a tonic client, which distributes its calls among the healthy instances of a service. It needs a cluster.
    pub fn channel(&self, to: &str, options: CallOptions) -> Result<ServiceChannel, CallError> {
        Ok(self
            .services
            .router
            .channel(None, ServiceType::parse(to)?, options))
    }

    pub fn config(&self) -> &Config {
        &self.services.router.config
    }

    /// The registry that all services of the process share, and that `/metrics` shows.
    pub fn metrics(&self) -> &prometheus::Registry {
        &self.services.router.meters.registry
    }

    /// The client of the cluster, for example to find instances by their version.
    pub fn client(&self) -> Option<&Client> {
        self.services.router.cluster.as_ref()
    }

    /// The address of the shared gRPC server, after the start.
    pub fn grpc_address(&self) -> Option<SocketAddr> {
        self.addresses.lock().grpc
    }

    /// The address of the HTTP port, after the start.
    pub fn http_address(&self) -> Option<SocketAddr> {
        self.addresses.lock().http
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        for instance in self.services.local() {
            instance.context.handlers.clear();
        }
    }
}

impl std::fmt::Debug for Broker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Broker")
            .field("instance", &self.services.router.instance)
            .finish_non_exhaustive()
    }
}
