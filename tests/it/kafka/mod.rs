//! The port for Kafka's clients.

mod acls;
mod administration;
mod bad_input;
mod defaults;
mod fetch;
mod groups;
mod limits;
mod old_versions;
pub(crate) mod operators;
mod produce;
pub(crate) mod protocol;
mod requests;
pub(crate) mod security;
mod stored_acls;
pub(crate) mod tools;
mod transactional_producer;
mod transactional_reads;
mod transactions;
