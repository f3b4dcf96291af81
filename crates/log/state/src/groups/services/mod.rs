//! The services of a coordinator: the registry of their instances.
//!
//! ```text
//!                 Register                 Deregister, Expire
//!   not listed ─────────────► instance ───────────────────────► not listed
//!                              │    ▲
//!                              └────┘ Report, Checked
//! ```
//!
//! Invariants:
//! 1. An instance belongs to one registration. Commands of other registrations do not change it.
//! 2. Every change gives its service a revision that no service of this coordinator had before.
//! 3. A service stays known without instances, so that it can be reported as down, until it is deleted.
//!
//! Leases and checks are timed outside of this module.

mod apply;
#[cfg(test)]
mod apply_test;
mod command;
mod service;

pub use command::{ServiceCommand, ServiceRejection};
pub use service::{Instance, InstanceDescription, InstanceKey, Service, Services};
