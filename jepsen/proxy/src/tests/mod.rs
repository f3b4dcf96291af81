//! Tests the effect of faults on both ends of a connection, with real sockets.

mod cut;
mod half_open;
mod late_end;
mod limits;
mod link;
mod reset;
mod schedules;
mod shared;
mod sides;
mod slow;
mod speed;
