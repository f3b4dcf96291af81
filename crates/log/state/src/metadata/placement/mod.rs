//! Decides which nodes hold replicas, lead groups and vote in the metadata group. Nothing here changes the state.

mod balance;
mod initial;
mod leader_balance;
mod planner;
mod voters;

#[cfg(test)]
mod initial_test;
#[cfg(test)]
mod leader_balance_test;
#[cfg(test)]
mod planner_test;
#[cfg(test)]
mod voters_test;

pub(super) use initial::{NodeLoad, place};
pub use leader_balance::LeaderTransfer;
pub use planner::{Goal, Plan, PlanError, PlannedMove};
