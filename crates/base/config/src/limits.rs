//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Default time for which a message id is remembered, in milliseconds.
pub const DEDUPLICATION_WINDOW_MS_DEFAULT: u32 = 10 * 60 * 1_000;
/// Maximum time for which a message id can be remembered, in milliseconds.
pub const DEDUPLICATION_WINDOW_MS_MAX: u32 = 24 * 60 * 60 * 1_000;

/// Default minimum delay of a scheduled message, in milliseconds.
pub const SCHEDULED_DELAY_MIN_MS_DEFAULT: u64 = 5 * 60 * 1_000;
/// Maximum delay of a scheduled message, in milliseconds.
pub const SCHEDULED_DELAY_MS_MAX: u64 = 366 * 24 * 60 * 60 * 1_000;

/// Maximum length of the URL of an endpoint, in bytes.
pub const ENDPOINT_BYTES_MAX: usize = 2_048;
/// Maximum number of attempts to deliver a message, and of its redrives without force.
pub const DELIVERY_ATTEMPTS_MAX: u32 = 1_000;
/// Maximum time that an attempt can wait for a response, in milliseconds.
pub const DELIVERY_TIMEOUT_MS_MAX: u32 = 600_000;
/// Maximum pause before a retry, in milliseconds.
pub const RETRY_DELAY_MS_MAX: u32 = 7 * 24 * 60 * 60 * 1_000;
/// Maximum time without a successful attempt after which a subscription pauses itself, in milliseconds.
pub const PAUSE_AFTER_MS_MAX: u32 = 30 * 24 * 60 * 60 * 1_000;
/// Maximum number of requests of a subscription that are in flight.
pub const SUBSCRIPTION_IN_FLIGHT_MAX: u32 = 1_024;
/// Maximum number of secrets that sign the messages of a subscription.
pub const SECRETS_PER_SUBSCRIPTION_MAX: usize = 4;
/// Maximum number of fixed headers of a subscription.
pub const FIXED_HEADERS_MAX: usize = 16;

/// Maximum value of a quota. JavaScript and Kafka's protocol represent all numbers up to this one exactly.
pub const QUOTA_VALUE_MAX: u64 = 1 << 53;
