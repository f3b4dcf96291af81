//! The configuration of topics, subscriptions and quotas: keys, values and defaults.
//!
//! This crate does no I/O. The settings of a node are in `crates/tools/server`.

mod delivery_order;
mod key_table;
pub mod limits;
mod message_format;
mod quota;
mod retry_policy;
mod subscription_config;
mod subscription_secret;
mod subscription_values;
mod topic_config;
mod topic_profile;

pub use delivery_order::DeliveryOrder;
pub use message_format::MessageFormat;
pub use quota::{QuotaError, QuotaKind, QuotaLimits, QuotaSubject};
pub use retry_policy::RetryPolicy;
pub use subscription_config::{SubscriptionConfig, SubscriptionConfigError};
pub use subscription_secret::SubscriptionSecret;
pub use topic_config::{CleanupPolicy, TopicConfig, TopicConfigError, Visibility};
pub use topic_profile::{TopicProfile, TopicProfileError};
