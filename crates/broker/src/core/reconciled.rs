//! Progress of applying the metadata on this node.

/// The progress of this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reconciled {
    /// Version of the metadata that is fully applied. `None` before the first.
    pub(crate) version: Option<u64>,
    /// Number of partitions that were opened so far. A change wakes the tasks that wait for a partition.
    pub(crate) opened: u64,
}
