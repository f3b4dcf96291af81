//! The `KafkaAdmin` service: users with passwords, and settings of groups.

mod group_settings;
mod service;
mod users;

pub(crate) use group_settings::{heartbeat_interval_ms, session_timeout_ms};
pub(crate) use service::KafkaAdminService;
