//! Push delivery and scheduled messages.

mod control;
pub(crate) mod delivery;
mod faults;
mod filter_cost;
mod outage_figures;
mod outages;
mod parking;
mod policies;
mod receiver;
mod recovery;
mod redrive;
mod requests;
mod schedule_control;
mod scheduled;
mod secrets;
mod surplus;
