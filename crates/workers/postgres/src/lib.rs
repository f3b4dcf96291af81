//! Reads changes and rows from PostgreSQL.
//!
//! ```text
//!   Source ──► connection ──► Session        queries, and COPY of tables
//!                       └───► Replication    the changes of a slot ──► pgoutput::decode ──► Message
//! ```
//!
//! Values are in PostgreSQL's text format in both cases, so a row has the same values whether it was copied or changed.
//! This crate does not know what happens to the rows.

mod catalog;
mod connection;
mod copy_text;
mod error;
mod history;
mod log;
mod lsn;
pub mod pgoutput;
mod replication;
mod result_row;
mod row;
mod server;
mod session;
mod snapshot;
mod source;
mod sql;
mod transcoder;

pub use catalog::{ColumnDefinition, TableDefinition, TypeDefinition, TypeKind};
pub use copy_text::{CopyTextError, read_copy_row};
pub use error::{Notice, PostgresError, SqlState};
pub use history::{ServerHistory, identify};
pub use log::LOG_END;
pub use lsn::{Lsn, LsnError};
pub use replication::{
    Replication, ReplicationEvent, StartReplication, create_slot, enable_failover,
};
pub use result_row::ResultRow;
pub use row::{Row, Value};
pub use server::{Host, Server};
pub use session::{CopiedRows, Session};
pub use snapshot::{TransactionId, VisibleTransactions};
pub use source::{ServerPin, Source, Target, TlsMode, TlsSettings};
pub use sql::{quote_identifier, quote_literal, quote_table};
pub use transcoder::INVALID_BYTE_BASE;
