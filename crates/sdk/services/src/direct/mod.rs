//! Calls from one instance to another, which do not pass through the cluster.
//!
//! ```text
//!   tonic client ── channel: timeout, retries within a budget ── pool: balancing ── breaker ── an instance
//!                                                                    ▲
//!                                                   the registry: healthy instances with an address
//! ```

mod breaker;
mod channel;
mod options;
mod pool;

pub(crate) use channel::OnlyInstance;
pub use channel::ServiceChannel;
pub use options::{Balancing, BreakerOptions, CallOptions};
