//! Authentication: finds out who makes a call. [`access`](crate::core::access) decides what this caller may do.
//!
//! ```text
//!   client     ──► token, key, certificate ──► principal ┐
//!   interface  ──► the principal that it authenticated ──┼──► Origin ──► Call::access
//!   other node ──► the caller that it forwards ──────────┘                 └─► forwarded with the call
//! ```

mod auth_layer;
mod authenticator;
mod config;
pub(crate) mod forwarded_caller;
mod open_calls;
mod valid_until;

pub(crate) use auth_layer::{accept_forwarded_callers, authenticate_clients};
pub(crate) use authenticator::{Authenticator, BOOTSTRAP, scram_key_of};
pub use config::{AuthConfig, BootstrapKey};
pub(crate) use open_calls::limit_open_calls;
pub(crate) use valid_until::ValidUntil;
