//! Receives the messages of a push subscription in an [axum] service.
//!
//! ```no_run
//! use axum::{Router, routing::post};
//! use flotilla_receiver::{Message, Receiver, Refusal};
//!
//! #[derive(serde::Deserialize)]
//! struct Order {
//!     id: u64,
//! }
//!
//! async fn handle(message: Message) -> Result<(), Refusal> {
//!     // Another attempt would not make it valid.
//!     let order: Order = message.json().map_err(Refusal::dead_letter)?;
//!     std::fs::write(format!("order-{}", order.id), message.body)?; // after an error, the message is retried
//!     Ok(())
//! }
//!
//! # fn example() -> Result<Router, Box<dyn std::error::Error>> {
//! let receiver = Receiver::builder()
//!     .signing_secrets([std::env::var("WEBHOOK_SECRET")?])
//!     .deduplicate(10_000)
//!     .build()?;
//! let service = Router::new().route("/events", post(handle)).layer(receiver);
//! # Ok(service)
//! # }
//! ```
//!
//! [`Receiver`] is a layer. It verifies who has sent a request, and acknowledges repeated messages without the handler.
//! [`Message`] is an extractor, which works only below this layer. So a handler never receives a message that was not
//! verified.
//!
//! This crate knows only the HTTP requests of subscriptions. It depends neither on the client nor on the broker. With the
//! feature `oidc`, it also accepts access tokens of an issuer.

mod bearer;
mod builder;
mod clock;
mod handled;
mod identity;
mod keyed_lock;
mod message;
#[cfg(feature = "oidc")]
mod oidc;
mod receiver;
mod refusal;
mod signature;
#[cfg(test)]
mod tests;

pub use builder::{ReceiverBuilder, ReceiverError};
pub use handled::HandledMessages;
pub use message::Message;
pub use receiver::{Receiver, ReceiverService};
pub use refusal::Refusal;

#[cfg(feature = "oidc")]
pub use flotilla_identity::{IssuerConfig, IssuersError};
#[cfg(feature = "oidc")]
pub use flotilla_kbroker_config::{AllowedClients, KavakError};
