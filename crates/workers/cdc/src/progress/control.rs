//! How far a connector has followed its offsets and signals. It is saved only from format level 2 on.

use minicbor::{Decode, Encode};

#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Control {
    /// The number of the latest change of the offset that was carried out.
    #[n(0)]
    pub(crate) last_offset_change: u64,
    /// A slot is being adopted without an offset, so its tables have to be copied.
    #[n(1)]
    pub(crate) owes_copy: bool,
    #[n(2)]
    pub(crate) written: Option<WrittenPart>,
    /// The latest signal that was handled: the number of the slot, the position of the commit, and its number there.
    #[n(3)]
    pub(crate) last_signal: (u64, u64, u64),
    /// Why that signal had no effect.
    #[n(4)]
    pub(crate) signal_warning: Option<String>,
}

/// The part of a transaction that the previous reader of a slot has written. See
/// [`PartialTransaction`](flotilla_client::admin::PartialTransaction).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct WrittenPart {
    /// The number of the slot.
    #[n(0)]
    pub(crate) slot: u64,
    #[n(1)]
    pub(crate) transaction: u32,
    #[n(2)]
    pub(crate) lsn: u64,
    #[n(3)]
    pub(crate) changes: u64,
}
