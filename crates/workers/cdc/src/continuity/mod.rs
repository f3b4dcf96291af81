//! Decides whether the topics of a connector have every change, from what was saved and what the database says now.
//!
//! ```text
//!   Continuity (saved) ──┬── server, slot ──────► resume ──► Ledger ──► Checkpoint
//!            ▲           └── Survey of tables ──► Plan ────► copies, or a Gap
//!            └────────────────── Finding ◄──────────┘
//! ```
//!
//! Nothing here talks to the database or the cluster: `capture::proof` collects the evidence and acts on the results.
//!
//! Invariants:
//!
//! - The database learns a confirmed position only after it is saved. So a slot that is further was moved by somebody else.
//! - A finding about a change is saved before the position after that change is confirmed.

pub(crate) mod baseline;
mod gap;
mod log;
#[cfg(test)]
mod log_test;
mod plan;
#[cfg(test)]
mod plan_test;
mod publication;
mod table;

use std::collections::{BTreeMap, BTreeSet};

use flotilla_postgres::{Lsn, VisibleTransactions};
use minicbor::{Decode, Encode};

pub(crate) use self::gap::{Cause, Gap, Loss, list};
pub(crate) use self::log::{
    Checkpoint, History, Ledger, Record, ResumeError, Server, Written, resume,
};
pub(crate) use self::plan::{Plan, Policy, Survey};
pub(crate) use self::publication::{Operations, PublicationMark};
pub(crate) use self::table::{Coverage, File, FileRows, Seen, TableMark};

/// The evidence that a connector has saved.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Continuity {
    /// `None` until the connector has connected with a release that saves evidence.
    #[n(0)]
    pub(crate) server: Option<Server>,
    /// The position at which the connector has created the slot.
    #[n(1)]
    pub(crate) origin: Option<u64>,
    /// The position before which an operator has asked to leave out all transactions.
    #[n(2)]
    pub(crate) start: Option<u64>,
    #[n(3)]
    pub(crate) checkpoint: Checkpoint,
    /// The stream has lacked a record that it had delivered before.
    #[n(4)]
    pub(crate) has_diverged: bool,
    #[n(5)]
    pub(crate) publication: Option<PublicationMark>,
    /// By their names, as in `public.orders`, because the name decides about the topic.
    #[n(6)]
    pub(crate) tables: BTreeMap<String, TableMark>,
    /// Tables whose topics may have rows that were deleted during a gap.
    #[n(7)]
    pub(crate) stale: BTreeSet<String>,
}

/// A change of the saved evidence. The numbers are permanent.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Finding {
    /// The log of this server continues the one that was captured.
    #[n(0)]
    Server(#[n(0)] Server),
    /// The capture of a new or adopted slot begins.
    #[n(1)]
    Begin {
        #[n(0)]
        origin: Option<u64>,
        #[n(1)]
        start: Option<u64>,
    },
    #[n(2)]
    Checkpoint(#[n(0)] Checkpoint),
    #[n(3)]
    Diverged,
    #[n(4)]
    Publication(#[n(0)] PublicationMark),
    #[n(5)]
    Table {
        #[n(0)]
        table: String,
        /// `None` forgets the table.
        #[n(1)]
        mark: Option<TableMark>,
    },
    /// The topic of the table lacks changes.
    #[n(6)]
    Missed {
        #[n(0)]
        table: String,
        #[n(1)]
        cause: Cause,
    },
    /// The stream has a `TRUNCATE` of the whole partitioned table.
    #[n(7)]
    Truncated {
        #[n(0)]
        table: String,
        #[n(1)]
        commit: u64,
    },
    #[n(8)]
    Stale {
        #[n(0)]
        table: String,
    },
    /// The topic of the table has no deleted rows any more.
    #[n(9)]
    Repaired {
        #[n(0)]
        table: String,
    },
}

impl Continuity {
    /// The stream leaves out the transactions before this position.
    pub(crate) fn start(&self) -> Option<Lsn> {
        self.start.map(Lsn::new)
    }

    /// All changes before this position are stored. The slot is never further.
    pub(crate) fn confirmed(&self) -> Lsn {
        Lsn::new(self.checkpoint.confirmed)
    }

    /// The captured tables whose topics may have rows that were deleted during a gap.
    pub(crate) fn stale_tables(&self) -> impl Iterator<Item = &String> {
        let is_captured = |mark: &TableMark| mark.is_captured() && !mark.is_away;
        let stale = self.stale.iter();
        stale.filter(move |table| self.tables.get(*table).is_some_and(is_captured))
    }

    /// The rows of this outbox that these transactions have written have events, so its present copy leaves them out.
    pub(crate) fn delivered_before(&self, table: &str) -> Option<VisibleTransactions> {
        let oldest = self.tables.get(table)?.delivered_before?;
        VisibleTransactions::parse(&format!("{oldest}:{oldest}:"))
    }

    pub(crate) fn apply(&mut self, finding: &Finding) {
        match finding {
            Finding::Server(server) => self.server = Some(server.clone()),
            Finding::Begin { origin, start } => (self.origin, self.start) = (*origin, *start),
            Finding::Checkpoint(checkpoint) => self.checkpoint = *checkpoint,
            Finding::Diverged => self.has_diverged = true,
            Finding::Publication(mark) => self.publication = Some(mark.clone()),
            Finding::Table { table, mark } => {
                match mark {
                    Some(mark) => self.tables.insert(table.clone(), mark.clone()),
                    None => self.tables.remove(table),
                };
            }
            Finding::Missed { table, cause } => {
                if let Some(mark) = self.tables.get_mut(table) {
                    mark.missed.get_or_insert(*cause);
                }
            }
            Finding::Truncated { table, commit } => {
                if let Some(mark) = self.tables.get_mut(table) {
                    mark.truncated_at = mark.truncated_at.max(Some(*commit));
                }
            }
            Finding::Stale { table } => {
                self.stale.insert(table.clone());
            }
            Finding::Repaired { table } => {
                self.stale.remove(table);
            }
        }
    }

    /// The evidence about a slot says nothing about the next one.
    pub(crate) fn on_new_slot(&mut self) {
        *self = Self {
            stale: std::mem::take(&mut self.stale),
            ..Self::default()
        };
    }

    /// A release that saves no evidence has moved the slot and handled new tables. Gaps that are known stay.
    pub(crate) fn on_earlier_release(&mut self) {
        (self.server, self.publication, self.origin) = (None, None, None);
        self.checkpoint = Checkpoint::default();
        self.tables.retain(|_, mark| mark.missed.is_some());
    }
}

/// Whether a name in a request, which may lack the schema, means this table.
pub(crate) fn is_named(table: &str, name: &str) -> bool {
    table == name || table.split_once('.').is_some_and(|(_, rest)| rest == name)
}
