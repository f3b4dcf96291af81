//! Services: their registry, and the messages and calls between them.
//!
//! ```text
//!   register, renew ──► coordinator of the type ◄── checks, on its leader
//!
//!   send, call ──► inbox of the type, a topic ──► an instance
//!         ▲                                           │ reply
//!         └── each node follows the topic of replies ◄┘
//! ```
//!
//! Instances and their health are replicated by the coordinator of their type. Renewals are kept in memory, as for the members
//! of groups: see [`crate::core::coordinators`]. Only nodes write to an inbox, so that the sender of a message is the one that they
//! have authorized.

mod availability;
mod calls;
mod check;
mod checks;
mod descriptions;
mod eviction;
mod failover;
mod inbox;
mod instances;
mod list;
mod message_service;
mod messages;
mod replies;
mod service;
mod traffic;

pub(crate) use checks::run as run_checks;
pub(crate) use failover::run as run_failover;
pub(crate) use instances::leases;
pub(crate) use message_service::MessageService;
pub(crate) use service::RegistryService;
pub(crate) use traffic::run as store_traffic;
