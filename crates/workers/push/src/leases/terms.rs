//! The time and the settings by which leases begin and end.

use std::time::Duration;

use flotilla_client::Timestamp;
use flotilla_local::QueueFormat;
use tokio::time::Instant;

use crate::context::Context;
use crate::settings::Settings;

#[derive(Clone, Copy)]
pub(crate) struct Terms {
    pub(super) lease: Duration,
    pub(super) attempts_max: u32,
    pub(super) max_per_second: Option<f64>,
    pub(super) max_in_flight: Option<u32>,
    /// Whether the cluster is at format level 4. Before, only an orderly move saves leases.
    pub(super) can_save: bool,
    pub(super) now: Instant,
    pub(crate) clock: Timestamp,
}

impl Terms {
    pub(super) fn new(settings: &Settings, context: &Context, format: &dyn QueueFormat) -> Self {
        let config = settings.config();
        Self {
            lease: config.attempt_timeout,
            attempts_max: config.attempts_max(),
            max_per_second: config.max_per_second.map(f64::from),
            max_in_flight: settings.leases_max(),
            can_save: format.has_saved_leases(),
            now: Instant::now(),
            clock: context.now(),
        }
    }

    pub(crate) fn lease_ms(self) -> u32 {
        u32::try_from(self.lease.as_millis()).unwrap_or(u32::MAX)
    }

    /// The end of a lease that starts now.
    pub(super) fn expiry(self) -> Instant {
        self.now + self.lease
    }
}
