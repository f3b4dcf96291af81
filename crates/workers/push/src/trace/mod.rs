//! Records what happened to messages, and replies to questions about one of them.
//!
//! ```text
//!   Delivery ──► Recorder ──► Recording, once a second ──► attempts topic
//!      ▲                                                        │
//!      └── state ──────────── Replies ◄── recent steps ─────────┘
//! ```
//!
//! Recording never delays deliveries: if there are too many steps, or the topic cannot be written, steps are counted
//! instead of stored. The topic keeps them for a day at most.

mod entry;
mod log;
mod recorder;
mod replies;
mod state;

pub(crate) use recorder::{Recorder, Recording};
pub(crate) use replies::Replies;
pub(crate) use state::StateQuestion;
