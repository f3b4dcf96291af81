//! Queues: the calls of workers, on their way to the node that delivers.
//!
//! ```text
//!   receive, settle ──► access, limits, quota ──► the node that delivers ──► local interface ──► its leases
//! ```
//!
//! A queue is a subscription, so [`subscriptions`](super::subscriptions) has its configuration and its state.

mod calls;
mod cancel;
mod owners;
mod retries;
mod route;
mod service;
mod watch;

pub(crate) use service::QueueService;
