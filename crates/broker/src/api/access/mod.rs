//! Access rules and API keys. [`crate::core::access`] enforces the rules.

mod rotation;
mod service;

pub(crate) use service::{AccessService, read_rules};
