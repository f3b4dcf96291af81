//! Authentication and authorization.
//!
//! ```text
//!   client     ──► token, key, certificate ──► principal ┐
//!   interface  ──► the principal that it authenticated ──┼──► Origin ──► Node::allow, in each service
//!   other node ──► the caller that it forwards ──────────┘                 └─► forwarded with the call
//! ```
//!
//! Rules are replicated with the metadata. They are checked on the node that receives a call, and again on the
//! node that processes it. If `auth.enabled` is off, everything is allowed.

mod auth_layer;
mod authenticator;
mod config;
pub(crate) mod forwarded_caller;
mod guard;
mod service;
mod valid_until;

pub(crate) use auth_layer::{accept_forwarded_callers, authenticate_clients};
pub(crate) use authenticator::Authenticator;
pub use config::{AuthConfig, BootstrapKey};
pub(crate) use service::AccessService;
pub(crate) use valid_until::ValidUntil;
