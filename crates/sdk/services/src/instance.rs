//! A service in this process.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::services::{STARTING, STOPPING};
use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::{Instrument, Span, info_span};

use crate::error::{TimedOut, described, guarded};
use crate::health::HealthProbe;
use crate::health_state::Health;
use crate::scope::Scope;
use crate::{BoxError, Context, Message, Service, ServiceError};

pub(crate) struct Instance {
    pub(crate) service: Arc<dyn Service>,
    pub(crate) context: Context,
    phase: Mutex<Phase>,
    pub(crate) probe: HealthProbe,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Starting,
    Running,
    Stopping,
    Stopped,
}

impl Instance {
    pub(crate) fn new(service: Arc<dyn Service>, context: Context) -> Self {
        Self {
            service,
            context,
            phase: Mutex::new(Phase::Starting),
            probe: HealthProbe::default(),
        }
    }

    pub(crate) fn phase(&self) -> Phase {
        *self.phase.lock()
    }

    pub(crate) fn enter(&self, phase: Phase) {
        *self.phase.lock() = phase;
    }

    /// Adds the service to all log lines inside it.
    pub(crate) fn span(&self) -> Span {
        info_span!(parent: None, "service", service = %self.context.service_type(), instance = %self.context.instance_id())
    }

    pub(crate) async fn health(&self) -> Health {
        let health = match self.phase() {
            Phase::Running => {
                self.probe
                    .check(&self.service)
                    .instrument(self.span())
                    .await
            }
            Phase::Starting => Err(STARTING.to_owned()),
            Phase::Stopping => Err(STOPPING.to_owned()),
            Phase::Stopped => Err("it has stopped".to_owned()),
        };
        self.context
            .router
            .meters
            .on_health(self.context.service_type(), health.is_ok());
        health
    }

    /// Whether a check that begins now passes. It also runs while the service stops.
    pub(crate) async fn is_still_healthy(&self) -> bool {
        let checking = self.probe.check_anew(&self.service);
        checking.instrument(self.span()).await.is_ok()
    }

    /// Runs the handler once. Only a request has a deadline.
    pub(crate) async fn handle(
        &self,
        message: Message,
        deadline: Option<Instant>,
    ) -> Result<Bytes, BoxError> {
        let Context {
            router, handlers, ..
        } = &self.context;
        let began = Instant::now();
        let left = deadline.map_or(Duration::MAX, |deadline| {
            deadline.saturating_duration_since(began)
        });
        let scope = Scope::continuing(message.trace, deadline);
        let span = info_span!(
            parent: None,
            "handler",
            service = %self.context.service_type(),
            instance = %self.context.instance_id(),
            message_type = message.message_type,
            message_id = message.id,
            trace_id = scope.trace_id(),
        );
        let known_type = handlers
            .has(&message.message_type)
            .then(|| message.message_type.clone());
        let handled = guarded(
            router.config.handler_timeout.min(left),
            handlers.run(message),
        );
        let result = scope.around(handled).instrument(span.clone()).await;
        if let Some(error) = result
            .as_ref()
            .err()
            .filter(|error| !error.is::<ServiceError>())
        {
            tracing::warn!(parent: &span, error = described(error), "a handler has failed");
            self.probe.on_failed_handler();
        }
        router.meters.on_handled(
            self.context.service_type(),
            known_type.as_deref(),
            result.is_ok(),
            began.elapsed(),
        );
        result
    }

    /// Handles a request.
    pub(crate) async fn handle_request(
        &self,
        request: Message,
        deadline: Instant,
    ) -> Result<Bytes, ServiceError> {
        let handled = self.handle(request, Some(deadline)).await;
        handled.map_err(|error| match error.downcast::<ServiceError>() {
            Ok(own) => *own,
            Err(error) if error.is::<TimedOut>() => {
                ServiceError::new(ServiceError::DEADLINE_EXCEEDED, described(&error))
            }
            Err(error) => ServiceError::new(ServiceError::INTERNAL, described(&error)),
        })
    }
}
