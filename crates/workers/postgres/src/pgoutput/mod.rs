//! Messages of `pgoutput`, the output plug-in for logical replication that is part of PostgreSQL.
//!
//! A transaction is sent when it is committed: `Begin`, its changes, `Commit`. A `Relation` describes a table before its
//! first change, and again after its columns have changed. The format is described in the chapter "Logical Replication
//! Message Formats" of PostgreSQL's manual.

mod decoder;
#[cfg(test)]
mod decoder_test;

use bytes::Bytes;

pub(crate) use decoder::decode_with;
pub use decoder::{DecodeError, decode};

use crate::{Lsn, Row, TransactionId};

/// The id of a table, which it keeps when it is renamed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RelationId(pub u32);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    Begin(Begin),
    Commit(Commit),
    /// The transaction comes from another server.
    Origin {
        lsn: Lsn,
        name: String,
    },
    Relation(Relation),
    /// Name of a type that is not built in.
    Type {
        id: u32,
        schema: String,
        name: String,
    },
    Insert {
        relation: RelationId,
        new: Row,
    },
    Update {
        relation: RelationId,
        old: Option<OldRow>,
        new: Row,
    },
    Delete {
        relation: RelationId,
        old: OldRow,
    },
    Truncate {
        relations: Vec<RelationId>,
    },
    /// A message of `pg_logical_emit_message`.
    Logical(LogicalMessage),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Begin {
    /// Where the commit is in the log. Later transactions have greater positions.
    pub commit: Lsn,
    /// In microseconds since 1970.
    pub committed_at_micros: i64,
    pub transaction: TransactionId,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Commit {
    pub commit: Lsn,
    /// The position after the transaction.
    pub end: Lsn,
    pub committed_at_micros: i64,
}

/// A table, as it was when the following changes were made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Relation {
    pub id: RelationId,
    pub schema: String,
    pub name: String,
    pub replica_identity: ReplicaIdentity,
    pub columns: Vec<Column>,
}

/// The part of the old row that the log contains when a row is updated or deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicaIdentity {
    /// The primary key.
    Default,
    Nothing,
    Full,
    /// The columns of an index.
    Index,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    pub name: String,
    /// Whether the column is part of the replica identity.
    pub is_key: bool,
    pub type_id: u32,
    /// For example the precision of a `numeric`, or -1.
    pub type_modifier: i32,
}

/// The old values of a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OldRow {
    /// Only the columns of the replica identity have values.
    Key(Row),
    Full(Row),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogicalMessage {
    pub is_transactional: bool,
    pub lsn: Lsn,
    pub prefix: String,
    pub content: Bytes,
}

impl OldRow {
    pub fn row(&self) -> &Row {
        match self {
            Self::Key(row) | Self::Full(row) => row,
        }
    }
}
