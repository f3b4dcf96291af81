//! What a successor has to know about a copy besides how far it is: which rows it covers, and in which order.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

/// The numbers of the fields of these types are permanent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct CopyScope {
    /// The order to which the bounds of the pieces belong. `None` until the first rows are read.
    #[n(0)]
    pub(crate) order: Option<RowOrder>,
    /// A condition, or a whole `SELECT`.
    #[n(1)]
    pub(crate) restriction: Option<String>,
    /// `snapshot.include.collection.list` does not apply to it.
    #[n(2)]
    pub(crate) is_requested: bool,
    /// The topic lacks nothing without it, so it may end early.
    #[n(3)]
    pub(crate) is_optional: bool,
    /// It does not cover all rows.
    #[n(4)]
    pub(crate) is_partial: bool,
    /// An update had no event. So the stream may lack a row although a later transaction has written it.
    #[n(5)]
    pub(crate) lacks_updates: bool,
}

/// Identifies the order in which the rows of a table are read. Chunks cover all rows only if they share one order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct RowOrder {
    /// Of the table, the definition of its key, and what selects its rows.
    #[n(0)]
    pub(crate) digest: u64,
    /// If rows are read by their place: the file of each partition, or of the table.
    #[n(1)]
    pub(crate) files: BTreeMap<u32, u32>,
}

/// A change of a copy, which applies before the pieces of its event.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct CopyNote {
    #[n(0)]
    pub(crate) scope: CopyScope,
    #[n(1)]
    pub(crate) rewind: Option<Rewind>,
}

/// Where a copy goes on, with new pieces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Rewind {
    #[n(0)]
    ToStart,
    #[n(1)]
    ToPiece(#[n(0)] u64),
}

impl RowOrder {
    /// Whether a position in the earlier order means the same in this one. Partitions may come and go.
    pub(crate) fn continues(&self, earlier: &Self) -> bool {
        let is_kept = |(table, file)| self.files.get(table).is_none_or(|now| now == file);
        self.digest == earlier.digest && earlier.files.iter().all(is_kept)
    }
}
