//! The registry of services.
//!
//! Instances and their health are replicated by the coordinator of their type. Renewals are kept in memory, as for the members
//! of groups: see [`crate::coordinators`].

mod instances;
mod list;
mod messages;
mod service;

pub(crate) use instances::leases;
pub(crate) use list::SharedList;
pub(crate) use service::RegistryService;
