//! The transactions of a coordinator, and the offsets that they commit. From format level 2 on.
//!
//! ```text
//!          Enlist               Decide, Abort, Init                Finish
//!   Idle ──────────► Open (5) ──────────────────────► Ending (5) ──────────► Idle ──► Open (9)
//! ```
//!
//! Invariants:
//! 1. A transaction gets one verdict, and from then on no further participant.
//! 2. The numbers of transactions increase, even if a transactional id was forgotten in between.
//! 3. A producer id and epoch that were fenced are never valid again.
//! 4. The offsets of a transaction are stored only by its commit, and never replace a later commit.
//!
//! This module does not check timeouts and does not send markers. It receives the results as commands.

mod apply;
mod command;
mod offsets;
mod outcome;
mod table;
mod transactional;

#[cfg(test)]
mod apply_test;
#[cfg(test)]
mod model_test;

pub use command::{Decision, ParticipantCommand, ParticipantStep, TransactionCommand};
pub(super) use offsets::{EndedNumbers, PendingOffsets, apply_participant};
pub use outcome::{StageRejection, TransactionRejection, TransactionStatus};
pub use table::Transactions;
pub(super) use table::TransactionsImage;
pub use transactional::{
    InvalidTransactionalId, Participants, Producer, Transaction, TransactionPhase, Transactional,
    TransactionalId,
};
