//! The source of the current time.

use std::sync::Arc;

use flotilla_types::Timestamp;

/// Returns the current time. The clock should match those of the issuers: if it is slower by more than the
/// leeway, expired tokens are accepted; if it is faster, valid tokens are refused.
pub type Clock = Arc<dyn Fn() -> Timestamp + Send + Sync>;
