//! The configuration of topics, subscriptions and quotas: keys, values and defaults.
//!
//! This crate does no I/O. The settings of a node are in `crates/tools/server`.

mod decoding;
mod delivery_mode;
mod delivery_options;
mod delivery_order;
mod endpoint_options;
mod filter_error_policy;
mod fixed_header;
mod kafka_setting;
mod key_table;
pub mod limits;
mod local_retention;
mod message_format;
#[doc(hidden)]
pub mod optional_settings;
mod quota;
mod retry_policy;
mod schema_validation;
mod spelling;
mod subscription_config;
mod subscription_secret;
mod subscription_settings;
pub mod subscription_spelling;
mod subscription_values;
mod topic_config;
mod topic_defaults;
mod topic_profile;
pub mod topic_spelling;
mod topic_subjects;
pub mod units;

pub use decoding::Decoding;
pub use delivery_mode::DeliveryMode;
pub use delivery_options::DeliveryOptions;
pub use delivery_order::DeliveryOrder;
pub use endpoint_options::{ClientAuthentication, EndpointOptions, HeaderEncoding};
pub use filter_error_policy::FilterErrorPolicy;
pub use fixed_header::FixedHeader;
pub use kafka_setting::{KafkaEffect, KafkaSetting, KafkaValues};
pub use local_retention::LocalRetention;
pub use message_format::MessageFormat;
pub use quota::{QuotaError, QuotaKind, QuotaLimits, QuotaSubject};
pub use retry_policy::RetryPolicy;
pub use schema_validation::{SchemaValidation, ValidationLevel};
pub use spelling::SpellingError;
pub use subscription_config::{SubscriptionConfig, SubscriptionConfigError};
pub use subscription_secret::SubscriptionSecret;
pub use subscription_settings::{SubscriptionSettings, SubscriptionSettingsError};
pub use topic_config::{
    CleanupPolicy, TopicConfig, TopicConfigError, Visibility, advice_for_confluent_setting,
};
pub use topic_defaults::TopicDefaults;
pub use topic_profile::{TopicProfile, TopicProfileError};
pub use topic_subjects::{SubjectSelection, TopicSubjects};
