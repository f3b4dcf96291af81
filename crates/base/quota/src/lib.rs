//! What each principal uses on one node, and the enforcement of its quotas on rates and connections.
//!
//! ```text
//!   Accounts ──► Account of a principal ──┬── a Bucket for each rate ──► Reservation: wait, then proceed
//!      ▲                                  └── a Seat for each connection
//!      └── the broker: limits from the metadata, and a sample each second
//! ```
//!
//! All interfaces of a node share the accounts. This crate knows neither their protocols nor topics.

mod account;
mod accounts;
mod bucket;
pub mod limits;
mod meters;
mod seat;

pub use account::{Account, Rate, Reservation};
pub use accounts::Accounts;
pub use bucket::MaxDelay;
pub use seat::Seat;
