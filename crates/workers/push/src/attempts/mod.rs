//! Runs the delivery attempts: one task for each request to the endpoint, at the permitted rate.

mod traced_attempt;

use std::sync::Arc;

use flotilla_client::admin::{AttemptOutcome, DeliveryStepKind};
use flotilla_worker::Tasks;
use tokio::time::Instant;

use self::traced_attempt::TracedAttempt;
use crate::attempted::Attempted;
use crate::backlog::{Message, Operation};
use crate::context::Context;
use crate::endpoint::Recipient;
use crate::pace::Pace;
use crate::throttle::Throttle;
use crate::trace::Recorder;

pub(crate) struct Attempts {
    context: Arc<Context>,
    recorder: Recorder,
    tasks: Tasks<Attempted>,
    pace: Pace,
    /// How often the configuration was corrected.
    corrections: u64,
}

impl Attempts {
    pub(crate) fn new(context: Arc<Context>, recorder: Recorder) -> Self {
        Self {
            context,
            recorder,
            tasks: Tasks::new(),
            pace: Pace::new(Instant::now()),
            corrections: 0,
        }
    }

    pub(crate) fn in_flight(&self) -> usize {
        self.tasks.len()
    }

    /// Earliest start of the next attempt, according to the limits on attempts per second.
    pub(crate) fn next_start(&self) -> Instant {
        self.pace.next_start()
    }

    /// The configuration was corrected, so the attempts in flight say nothing about the endpoint.
    pub(crate) fn on_corrected(&mut self) {
        self.corrections += 1;
    }

    pub(crate) fn is_outdated(&self, attempted: &Attempted) -> bool {
        attempted.corrections != self.corrections
    }

    /// Sends a message to the endpoint.
    pub(crate) fn start(
        &mut self,
        operation: Operation,
        message: Message,
        attempt: u32,
        recipient: &Arc<Recipient>,
        throttle: &mut Throttle,
    ) {
        let rate = throttle.rate_max(&recipient.config);
        self.pace.on_start(Instant::now(), rate);
        throttle.on_start();
        let (context, corrections) = (&self.context, self.corrections);
        let (recipient, outbound) = (Arc::clone(recipient), context.outbound.clone());
        let started_at = context.now();
        let traced = context.tracer.as_ref().and_then(|tracer| {
            TracedAttempt::begin(tracer, message.delivered(), &context.subscription, attempt)
        });
        self.tasks.spawn(async move {
            let started = Instant::now();
            let record = traced
                .as_ref()
                .map_or_else(|| message.delivered(), |traced| &traced.record);
            let ended = recipient
                .deliver(&outbound, record, message.id_suffix, attempt)
                .await;
            if let Some(traced) = traced {
                traced.finish(&ended);
            }
            Attempted {
                operation,
                message,
                attempt,
                started_at,
                duration: started.elapsed(),
                ended,
                corrections,
            }
        });
    }

    /// The next attempt that ends, or `None` if none is in flight. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<Attempted> {
        self.tasks.join_next().await
    }

    /// Adds an attempt to the trace of its message.
    pub(crate) fn record(&self, attempted: &Attempted, outcome: AttemptOutcome) {
        let kind = DeliveryStepKind::Attempt {
            number: attempted.attempt,
            duration: attempted.duration,
            status: attempted.ended.status,
            detail: attempted.ended.detail.clone(),
            outcome,
        };
        let (place, record) = (attempted.operation.place(), &attempted.message.record);
        self.recorder
            .note(place, record, attempted.started_at, kind);
    }
}
