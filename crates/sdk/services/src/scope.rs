//! The trace and the deadline of the message or call that a task handles. Its own messages and calls inherit them.

use std::num::{NonZeroU64, NonZeroU128};
use std::time::Duration;

use tokio::time::Instant;

use crate::TraceParent;

tokio::task_local! {
    static SCOPE: Scope;
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Scope {
    trace: TraceParent,
    deadline: Option<Instant>,
}

/// The trace of the handler or gRPC method that this task runs. Tasks that it spawns do not inherit it.
pub fn current_trace() -> Option<TraceParent> {
    SCOPE.try_with(|scope| scope.trace).ok()
}

impl Scope {
    /// A new span in the trace of the sender.
    pub(crate) fn continuing(parent: Option<TraceParent>, deadline: Option<Instant>) -> Self {
        let new = new_trace();
        let trace = parent.map_or(new, |parent| TraceParent {
            span_id: new.span_id,
            ..parent
        });
        Self { trace, deadline }
    }

    pub(crate) fn trace_id(&self) -> String {
        format!("{:032x}", self.trace.trace_id)
    }

    pub(crate) async fn around<T>(self, work: impl Future<Output = T>) -> T {
        SCOPE.scope(self, work).await
    }
}

/// The trace for a message or call that this task sends.
pub(crate) fn outgoing_trace() -> TraceParent {
    current_trace().unwrap_or_else(new_trace)
}

/// `timeout`, or less if the caller of this task does not wait as long.
pub(crate) fn time_left(timeout: Duration) -> Duration {
    let deadline = SCOPE.try_with(|scope| scope.deadline).ok().flatten();
    deadline.map_or(timeout, |deadline| {
        deadline
            .saturating_duration_since(Instant::now())
            .min(timeout)
    })
}

fn new_trace() -> TraceParent {
    TraceParent {
        trace_id: NonZeroU128::new(rand::random()).unwrap_or(NonZeroU128::MIN),
        span_id: NonZeroU64::new(rand::random()).unwrap_or(NonZeroU64::MIN),
        is_sampled: false,
    }
}
