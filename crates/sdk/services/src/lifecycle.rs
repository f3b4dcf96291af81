//! Starts and stops the services of a process.
//!
//! ```text
//!   start   HTTP port ─ register all as starting ─ for each: start, check, receive ─ gRPC port ─ report their health
//!   stop    report all as stopping ─ gRPC port ─ for each in reverse: finish messages, stop, deregister ─ HTTP port
//! ```
//!
//! All services are registered before the first one starts, so that it can send messages to the others.

use std::sync::Arc;
use std::time::Duration;

use flotilla_client::{Client, ClientError, ErrorCode, Inbox, NewInstance, Registration};
use flotilla_protocol::limits::INSTANCE_DESCRIPTION_BYTES_MAX;
use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;
use tonic_health::server::HealthReporter;
use tracing::{Instrument, info, warn};

use crate::LifecycleError;
use crate::error::guarded;
use crate::instance::{Instance, Phase};
use crate::monitor::{monitor, report_traffic};
use crate::order::start_order;
use crate::ports::{Addresses, Ports};
use crate::receiving::{LocalQueues, Receiver};
use crate::services::Services;

/// The cluster notices the end of a lease within this time.
const EXPIRY_TIME: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// Timeout for the last calls to the cluster. Without them, the lease ends by itself.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct Running {
    ports: Ports,
    /// In the order of their start.
    members: Vec<Member>,
}

struct Member {
    instance: Arc<Instance>,
    in_cluster: Option<InCluster>,
    /// Present once the service has started.
    receiver: Option<Receiver>,
    monitor: Option<AbortOnDropHandle<()>>,
}

struct InCluster {
    client: Client,
    description: NewInstance,
    registration: Arc<Registration>,
}

impl Running {
    pub(crate) async fn start(
        services: &Arc<Services>,
        queues: LocalQueues,
    ) -> Result<Self, LifecycleError> {
        let members = ordered(services)?.into_iter().map(|instance| Member {
            instance,
            in_cluster: None,
            receiver: None,
            monitor: None,
        });
        let mut running = Self {
            members: members.collect(),
            ports: Ports::open(services).await?,
        };
        match running.start_members(services, queues).await {
            Ok(()) => Ok(running),
            Err(error) => {
                // Its errors are logged.
                let _ = running.stop().await;
                Err(error)
            }
        }
    }

    pub(crate) const fn addresses(&self) -> Addresses {
        self.ports.addresses
    }

    async fn start_members(
        &mut self,
        services: &Arc<Services>,
        mut queues: LocalQueues,
    ) -> Result<(), LifecycleError> {
        let mut inboxes = Vec::new();
        for member in &mut self.members {
            inboxes.push(
                member
                    .join(&self.ports.advertised)
                    .await
                    .map_err(|source| member.failed(source))?,
            );
        }
        for (member, inbox) in self.members.iter_mut().zip(inboxes) {
            member.start(inbox, &mut queues).await?;
        }
        let reporter = self.ports.serve_grpc(services);
        let publishing = self
            .members
            .iter_mut()
            .map(|member| member.publish_health(reporter.clone()));
        join_all(publishing).await.into_iter().collect()
    }

    pub(crate) async fn stop(mut self) -> Result<(), LifecycleError> {
        for member in &mut self.members {
            member.withdraw().await;
        }
        self.ports.stop_grpc().await;
        let mut result = Ok(());
        while let Some(member) = self.members.pop() {
            result = result.and(member.stop().await);
        }
        self.ports.stop_http().await;
        result
    }
}

fn ordered(services: &Services) -> Result<Vec<Arc<Instance>>, LifecycleError> {
    let instances = services.local();
    let dependencies: Vec<_> = instances
        .iter()
        .map(|one| (one.service.service_type(), one.service.dependencies()))
        .collect();
    let mut edges = dependencies
        .iter()
        .flat_map(|(service, all)| all.iter().map(move |dependency| (service, dependency)));
    if let Some((service, dependency)) =
        edges.find(|(_, dependency)| services.find(dependency).is_none())
        && services.router.cluster.is_none()
    {
        return Err(LifecycleError::Dependency {
            service: (*service).to_owned(),
            dependency: (*dependency).to_owned(),
        });
    }
    let order = start_order(&dependencies).map_err(LifecycleError::Cycle)?;
    Ok(order
        .into_iter()
        .map(|position| Arc::clone(&instances[position]))
        .collect())
}

impl Member {
    /// Registers the instance as unhealthy, and opens its inbox.
    async fn join(&mut self, address: &str) -> Result<Option<Inbox>, ClientError> {
        let (context, router) = (&self.instance.context, &self.instance.context.router);
        let Some(client) = router.cluster.clone() else {
            return Ok(None);
        };
        let mut description = NewInstance::new(
            context.service_type().clone(),
            self.instance.service.version(),
        )
        .id(router.instance.clone())
        .address(address)
        .lease_duration(router.config.lease);
        description
            .description
            .metadata
            .clone_from(&router.config.metadata);
        // After a crash, the lease of the earlier process still has this id.
        let deadline = Instant::now() + router.config.lease + EXPIRY_TIME;
        let mut has_waited = false;
        let registration = loop {
            match client
                .services()
                .register_with_health(description.clone(), self.instance.health().await)
                .await
            {
                Err(error)
                    if error.code() == ErrorCode::InstanceExists && Instant::now() < deadline =>
                {
                    if !std::mem::replace(&mut has_waited, true) {
                        info!(parent: &self.instance.span(), "another process has this id: waiting for the end of its lease");
                    }
                    sleep(RETRY_DELAY).await;
                }
                registered => break Arc::new(registered?),
            }
        };
        let messages = client.service_messages();
        self.in_cluster = Some(InCluster {
            client,
            description,
            registration,
        });
        messages
            .open_inbox(context.service_type(), &router.instance)
            .await
            .map(Some)
    }

    async fn start(
        &mut self,
        inbox: Option<Inbox>,
        queues: &mut LocalQueues,
    ) -> Result<(), LifecycleError> {
        let (instance, context) = (&self.instance, &self.instance.context);
        let service = context.service_type().clone();
        let started = guarded(
            context.config().start_timeout,
            instance.service.start(context),
        )
        .instrument(instance.span())
        .await;
        started.map_err(|source| LifecycleError::Start {
            service: service.clone(),
            source,
        })?;
        instance.enter(Phase::Running);
        // The receiver starts no handler before a check has passed.
        let _ = instance.health().await;
        self.receiver = Some(match self.in_cluster.as_ref().zip(inbox) {
            Some((joined, inbox)) => {
                Receiver::of_cluster(Arc::clone(instance), &joined.client, inbox)
            }
            None => Receiver::of_queue(Arc::clone(instance), queues.take(&service)),
        });
        info!(parent: &instance.span(), "the service has started");
        Ok(())
    }

    /// Registers the types of messages and the first health, and then keeps the health up to date.
    async fn publish_health(&mut self, reporter: HealthReporter) -> Result<(), LifecycleError> {
        let health = self.instance.health().await;
        if let Some(joined) = &self.in_cluster {
            let mut description = joined.description.clone();
            let mut room = INSTANCE_DESCRIPTION_BYTES_MAX / 2;
            let fits = |name: &String| {
                room.checked_sub(name.len())
                    .inspect(|left| room = *left)
                    .is_some()
            };
            description.description.endpoints = self
                .instance
                .context
                .handlers
                .message_types()
                .into_iter()
                .take_while(fits)
                .collect();
            joined.registration.report_health(health.clone());
            let registered = joined
                .client
                .services()
                .register_with_health(description, health)
                .await;
            let registration = Arc::new(registered.map_err(|source| self.failed(source))?);
            self.in_cluster
                .as_mut()
                .expect("invariant: it was just used")
                .registration = registration;
        }
        let registration = self
            .in_cluster
            .as_ref()
            .map(|joined| Arc::clone(&joined.registration));
        let monitoring = monitor(Arc::clone(&self.instance), registration, reporter)
            .instrument(self.instance.span());
        self.monitor = Some(AbortOnDropHandle::new(tokio::spawn(monitoring)));
        Ok(())
    }

    /// Tells others to call another instance.
    async fn withdraw(&mut self) {
        if let Some(monitor) = self.monitor.take() {
            monitor.abort();
            let _ = monitor.await;
        }
        self.instance.enter(Phase::Stopping);
        if let Some(joined) = &self.in_cluster {
            joined
                .registration
                .report_health(self.instance.health().await);
        }
    }

    async fn stop(self) -> Result<(), LifecycleError> {
        let (instance, span) = (&self.instance, self.instance.span());
        let mut result = Ok(());
        if let Some(receiver) = self.receiver {
            receiver.stop().await;
            result = guarded(
                instance.context.config().stop_timeout,
                instance.service.stop(),
            )
            .instrument(span.clone())
            .await;
            match &result {
                Ok(()) => info!(parent: &span, "the service has stopped"),
                Err(error) => warn!(parent: &span, %error, "the service has not stopped cleanly"),
            }
        }
        instance.enter(Phase::Stopped);
        instance.context.handlers.clear();
        if let Some(registration) = self
            .in_cluster
            .and_then(|joined| Arc::into_inner(joined.registration))
        {
            let leaving =
                async { tokio::join!(report_traffic(instance), registration.deregister()).1 };
            if !matches!(timeout(LEAVE_TIMEOUT, leaving).await, Ok(Ok(()))) {
                warn!(parent: &span, "cannot deregister the instance: it is listed until its lease ends");
            }
        }
        result.map_err(|source| LifecycleError::Stop {
            service: instance.context.service_type().clone(),
            source,
        })
    }

    fn failed(&self, source: ClientError) -> LifecycleError {
        LifecycleError::Cluster {
            service: self.instance.context.service_type().clone(),
            source: Box::new(source),
        }
    }
}
