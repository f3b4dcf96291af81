//! Decides what the settings, ACLs and quotas of Kafka become here, and what does not carry over. It does no I/O.

pub(crate) mod acls;
pub(crate) mod quotas;
pub(crate) mod settings;
