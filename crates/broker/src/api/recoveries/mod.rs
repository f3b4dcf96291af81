//! The `Recoveries` service: what recoveries from a lost majority have kept, and what they may have lost.

mod service;

pub(crate) use service::RecoveryService;
