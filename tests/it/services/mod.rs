//! The registry of services, their messages and their library.

mod calls;
mod failover;
mod failover_under_load;
pub(crate) mod fixtures;
mod lifecycle;
mod messages;
mod patient;
mod registry;
