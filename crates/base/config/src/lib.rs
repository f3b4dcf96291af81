//! The configuration of topics: its keys, values and defaults.
//!
//! This crate does no I/O. The settings of a node are in `crates/tools/server`.

pub mod limits;
mod topic_config;
mod topic_profile;

pub use topic_config::{CleanupPolicy, TopicConfig, TopicConfigError, Visibility};
pub use topic_profile::{TopicProfile, TopicProfileError};
