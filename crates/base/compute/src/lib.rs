//! The pool for computations whose cost a caller controls: filters, searches, regular expressions, schemas, topics files,
//! decompression and signatures of tokens.
//!
//! ```text
//!   run(share, work) ──► a place of the share ──► a place of the pool ──► a background thread
//! ```
//!
//! The threads that serve requests and Raft never run such work. A [`Share`], which is usually a principal, gets only a part
//! of the places, and its further work waits behind its own. The pool cannot stop a computation: each one needs its own
//! budget of steps, and a long one asks [`is_abandoned`] whether its caller has left.

mod places;
mod pool;
mod share;

pub use places::{Place, Places};
pub use pool::{Panicked, Turn, is_abandoned, run};
pub use share::Share;
