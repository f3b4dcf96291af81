//! Settings of direct calls.

use std::time::Duration;

/// How a [`ServiceChannel`](crate::ServiceChannel) chooses instances, and what it does if they fail.
#[derive(Clone, Debug, PartialEq)]
pub struct CallOptions {
    /// Only instances with a version in this range, such as `^1.4`. Default: all.
    pub version_range: String,
    pub balancing: Balancing,
    /// Timeout for a call with all of its attempts. A shorter deadline of the request or of the current handler takes
    /// precedence. Default 10 seconds.
    pub timeout: Duration,
    /// Timeout for one attempt. Default: none.
    pub attempt_timeout: Option<Duration>,
    /// Maximum number of attempts, each with another instance. Default 3.
    pub max_attempts: u32,
    /// Whether a call that may have been handled is tried again: after a broken connection or `attempt_timeout`. Otherwise it is
    /// only if no connection was made, or the instance has returned `UNAVAILABLE`. Default false.
    pub is_idempotent: bool,
    /// Retries per call over the last 10 seconds, in addition to 10 per second. 0 to 1000; default 0.2.
    pub retry_budget: f32,
    pub breaker: BreakerOptions,
}

/// How calls are distributed among instances.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Balancing {
    /// To the instance with the fewest calls of this channel in progress.
    #[default]
    LeastInFlight,
    RoundRobin,
}

/// The circuit breaker of each instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BreakerOptions {
    /// It opens when this many of the last 16 attempts have failed. More than 16 turns it off. Default 8.
    pub failures: u32,
    /// While it is open, one call passes at this interval. If that succeeds, it closes. Default 5 seconds.
    pub probe_interval: Duration,
}

impl Default for CallOptions {
    fn default() -> Self {
        Self {
            version_range: String::new(),
            balancing: Balancing::default(),
            timeout: Duration::from_secs(10),
            attempt_timeout: None,
            max_attempts: 3,
            is_idempotent: false,
            retry_budget: 0.2,
            breaker: BreakerOptions::default(),
        }
    }
}

impl Default for BreakerOptions {
    fn default() -> Self {
        Self {
            failures: 8,
            probe_interval: Duration::from_secs(5),
        }
    }
}
