//! The time against which signatures and tokens are checked.

use std::time::SystemTime;

#[expect(
    clippy::disallowed_methods,
    reason = "a service has no other clock to compare with that of the sender"
)]
pub(crate) fn now() -> SystemTime {
    SystemTime::now()
}
