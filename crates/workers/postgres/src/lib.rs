//! Reads changes and rows from PostgreSQL.
//!
//! ```text
//!   Source ──► socket ──► Session        queries, and COPY of tables
//!                   └───► Replication    the changes of a slot ──► pgoutput::Decoder ──► Message
//! ```
//!
//! Values are in PostgreSQL's text format in both cases, so a row has the same values whether it was copied or changed.
//! This crate does not know what happens to the rows.

mod catalog;
mod copy_text;
mod error;
mod history;
mod login;
mod lsn;
pub mod pgoutput;
mod replication;
mod result_row;
mod row;
mod session;
mod snapshot;
mod socket;
mod source;
mod sql;

pub use catalog::{ColumnDefinition, TableDefinition, TypeDefinition, TypeKind};
pub use copy_text::{CopyTextError, read_copy_row};
pub use error::{PostgresError, SqlState};
pub use history::{ServerHistory, identify};
pub use lsn::{Lsn, LsnError};
pub use replication::{Replication, ReplicationEvent, StartReplication, create_slot};
pub use result_row::ResultRow;
pub use row::{Row, Value};
pub use session::{CopiedRows, Session};
pub use snapshot::{TransactionId, VisibleTransactions};
pub use source::{Source, TlsMode, TlsSettings};
pub use sql::{quote_identifier, quote_literal, quote_table};
