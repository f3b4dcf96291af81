//! What a node knows about an open connection, and how the connections of a port share its limit.

mod handle;
mod slots;

pub(crate) use handle::Pace;
pub use handle::{ConnectionHandle, PortFullError, Role};
pub(crate) use slots::{Allotment, Slots};
