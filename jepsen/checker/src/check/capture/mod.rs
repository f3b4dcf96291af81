//! Checks of change data capture.

pub(super) mod captured_rows;
pub(super) mod change_order;
pub(super) mod lost_change;
pub(super) mod repeated_change;
