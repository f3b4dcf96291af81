//! The registry of services, their messages and their library.

mod calls;
pub(crate) mod fixtures;
mod lifecycle;
mod messages;
mod registry;
