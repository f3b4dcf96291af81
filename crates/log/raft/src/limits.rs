//! The limits that this crate enforces. `docs/limits.md` lists them.

use flotilla_batch::limits::BATCH_BYTES_MAX;

/// Maximum size of a coordinator command in the raft log, in bytes.
pub(crate) const GROUP_COMMAND_BYTES_MAX: usize = 8 << 20;

const _: () = assert!(GROUP_COMMAND_BYTES_MAX <= BATCH_BYTES_MAX);
