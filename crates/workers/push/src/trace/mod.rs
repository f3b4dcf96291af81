//! Records what happened to messages, and answers questions about one of them.
//!
//! ```text
//!   Delivery ──► Recorder ──► Recording, once a second ──► attempts topic
//!      ▲                                                        │
//!      └── state ──────────── Answers ◄── recent steps ─────────┘
//! ```
//!
//! Recording never delays deliveries: if there are too many steps, or the topic cannot be written, steps are counted
//! instead of stored. The topic keeps them for a day at most.

mod entry;
mod log;
mod recorder;
mod replies;

pub(crate) use recorder::{Recorder, Recording};
pub(crate) use replies::{Answers, StateQuestion};
