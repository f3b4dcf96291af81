//! Releases journal files. The writer of the journal copies the entries forward that are still needed in the oldest
//! files. The sealer requests this, continues with its work, and recycles the files when they are ready.

use super::pending::Pending;
use crate::engine::Engine;
use crate::error::StorageError;
use crate::journal::Released;

pub(super) enum Release {
    Idle,
    /// Entries have left the journal, or some time has passed, since the last request.
    Due,
    Requested(Pending, Released),
    /// Another request is due when this one is complete.
    Outdated(Pending, Released),
}

impl Release {
    pub(super) fn set_due(&mut self) {
        *self = match std::mem::replace(self, Self::Due) {
            Self::Idle | Self::Due => Self::Due,
            Self::Requested(pending, files) | Self::Outdated(pending, files) => {
                Self::Outdated(pending, files)
            }
        };
    }

    pub(super) const fn is_in_progress(&self) -> bool {
        matches!(self, Self::Requested(..) | Self::Outdated(..))
    }

    /// Recycles the files of the last request if it is complete, and returns whether it was.
    pub(super) fn recycle(&mut self, engine: &Engine) -> Result<bool, StorageError> {
        let (pending, files, next) = match self {
            Self::Idle | Self::Due => return Ok(false),
            Self::Requested(pending, files) => (pending, files, Self::Idle),
            Self::Outdated(pending, files) => (pending, files, Self::Due),
        };
        let Some(result) = pending.take_result() else {
            return Ok(false);
        };
        engine.journal.recycle(files)?;
        *self = next;
        engine.pressure.observe_journal(engine.journal.bytes());
        result.map(|()| true)
    }

    /// Returns whether it has sent a request.
    pub(super) fn request_if_due(
        &mut self,
        engine: &Engine,
        copy_bytes_max: impl FnOnce() -> u64,
    ) -> bool {
        if !matches!(self, Self::Due) || !engine.journal.has_full_file() {
            return false;
        }
        let (pending, done) = Pending::new();
        *self = Self::Requested(pending, engine.journal.copy_forward(copy_bytes_max(), done));
        true
    }
}
