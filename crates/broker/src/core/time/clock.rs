//! The wall clock as a parameter, so that simulations can provide their own.

use std::time::UNIX_EPOCH;

use flotilla_types::Timestamp;

/// Returns the current wall-clock time. It may jump, also backwards. Code that needs a monotonic value must
/// ensure this itself.
pub trait Clock: Send + Sync + 'static {
    fn now(&self) -> Timestamp;
}

/// The clock of the operating system.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    #[expect(
        clippy::disallowed_methods,
        reason = "this is the clock that is handed in everywhere else"
    )]
    fn now(&self) -> Timestamp {
        let millis = match std::time::SystemTime::now().duration_since(UNIX_EPOCH) {
            Ok(since) => i64::try_from(since.as_millis()).unwrap_or(i64::MAX),
            // The clock was never set. The log uses the larger of this value and its own time.
            Err(_) => 0,
        };
        Timestamp::from_millis(millis)
    }
}
