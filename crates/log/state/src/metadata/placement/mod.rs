//! Decides which nodes hold replicas, lead groups and vote in the metadata group. Nothing here changes the state.

mod balance;
mod initial;
mod leader_balance;
mod planner;
mod replica_planner;
mod risks;
mod voters;
mod warnings;
mod zone_rule;

#[cfg(test)]
mod initial_test;
#[cfg(test)]
mod leader_balance_test;
#[cfg(test)]
mod planner_test;
#[cfg(test)]
mod replica_planner_test;
#[cfg(test)]
mod voters_test;

pub(super) use initial::NodeLoad;
pub use leader_balance::LeaderTransfer;
pub use planner::{Availability, Goal, Plan, PlanError, PlannedMove};
pub use replica_planner::{Assignment, ReplicaGoal};
pub use risks::GroupRisk;
pub use warnings::PlanWarning;
