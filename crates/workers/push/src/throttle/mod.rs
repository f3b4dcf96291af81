//! Limits the load on the endpoint: the number of open requests, the circuit breaker, and the rate after an outage.

mod recovery;
mod window;

use std::time::Duration;

use flotilla_client::Timestamp;
use tokio::time::Instant;

pub(crate) use self::window::Window;
use crate::progress::{Event, Ledger, Progress};

/// Creates a window that continues the rate limit and the outage of the previous owner.
pub(crate) fn restore(max_in_flight: u32, ledger: &Ledger, clock: Timestamp) -> Window {
    let now = Instant::now();
    let mut window = Window::new(max_in_flight, now);
    if let Some(limit) = ledger.catch_up {
        window.resume(limit, now, clock);
    }
    if let Some(failing) = &ledger.failing {
        let failing_ms = clock.as_millis() - failing.since_ms;
        let failing_for = Duration::from_millis(u64::try_from(failing_ms).unwrap_or_default());
        window.note_outage(failing_for, now);
    }
    window
}

/// Stores the rate limit if it has changed, because a successor has to apply it as well.
pub(crate) fn save(window: &Window, progress: &mut Progress, clock: Timestamp) {
    let limit = window.limit(Instant::now(), clock);
    let is_saved = match (&limit, &progress.ledger().catch_up) {
        (Some(limit), Some(saved)) => limit.is_like(saved),
        (limit, saved) => limit.is_none() && saved.is_none(),
    };
    if !is_saved {
        progress.change(Event::CatchUp(limit));
    }
}
