//! The limits that this crate enforces. `docs/limits.md` lists them.

use flotilla_batch::limits::BATCH_BYTES_MAX;

/// Maximum size of a coordinator command in the raft log, in bytes.
pub(crate) const GROUP_COMMAND_BYTES_MAX: usize = 8 << 20;

/// With fewer voters than this, the others cannot commit a membership without one of them.
pub(crate) const VOTERS_MIN: usize = 3;

const _: () = assert!(GROUP_COMMAND_BYTES_MAX <= BATCH_BYTES_MAX);
