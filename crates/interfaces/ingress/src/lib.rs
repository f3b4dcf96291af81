//! What the interfaces of a node share: HTTP, the text protocol and Kafka's protocol.
//!
//! ```text
//!   credentials ──► Callers ──► CallerClient ──► the public client, on behalf of the caller ──► the node
//!                      │             └── Publisher: records that arrive one by one are sent in batches
//!                      └── Authenticator
//! ```
//!
//! [`serve_connections`] accepts the connections of protocols that have no server library.

mod allowance;
mod callers;
mod connections;
mod publisher;
pub mod told_errors;

pub use allowance::Allowance;
pub use callers::{
    AuthenticationError, Authenticator, BorrowedCredentials, CallerClient, Callers,
    OwnedCredentials,
};
pub use connections::serve_connections;
pub use flotilla_identity::ScramKey;
pub use flotilla_quota::{Account, MaxDelay, Rate, Seat};
pub use publisher::{Publisher, Submitted};
