//! Checks of the order in which records are stored and read.

pub(super) mod cycle;
mod graph;
pub(super) mod int_nonmonotonic_poll;
pub(super) mod int_nonmonotonic_send;
pub(super) mod int_poll_skip;
pub(super) mod nonmonotonic_poll;
pub(super) mod nonmonotonic_send;
pub(super) mod poll_skip;
pub(super) mod real_time_order;
pub(super) mod send_order;
