//! Background loops. Each brings a part of the node or of the cluster into the state that the metadata specifies, and runs
//! until the node stops.

pub(crate) mod archive;
pub(crate) mod audit_writer;
pub(crate) mod capacity;
pub(crate) mod clocks;
pub(crate) mod compaction;
pub(crate) mod coordinators;
pub(crate) mod damage;
pub(crate) mod deletion_clock;
pub(crate) mod format_level;
pub(crate) mod joining;
pub(crate) mod kafka_address;
pub(crate) mod lagging;
pub(crate) mod leader_balance;
mod led;
pub(crate) mod metadata_members;
pub(crate) mod moves;
pub(crate) mod open_transactions;
mod queue_owners;
pub(crate) mod quotas;
pub(crate) mod reconcile;
pub(crate) mod retention;
pub(crate) mod storage_layout;
pub(crate) mod takeover;
pub(crate) mod upkeep;
pub(crate) mod zone;
