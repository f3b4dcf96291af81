//! Releases journal files. The writer of the journal copies the entries forward that are still needed in the oldest
//! files. The sealer requests this, continues with its work, and recycles the files when they are ready.

use crossbeam_channel::{Receiver, TryRecvError, bounded};

use crate::error::StorageError;
use crate::journal::Released;
use crate::sealer::Sealer;

/// A request to release files.
pub(crate) struct Release {
    released: Released,
    receiver: Receiver<Result<(), StorageError>>,
}

impl Sealer {
    /// Processes the result of the last request and recycles its files. Then sends a new request if more files may
    /// have become free. Returns true if files were recycled or requested.
    pub(crate) fn release_files(&mut self) -> Result<bool, StorageError> {
        let mut recycled = 0;
        if let Some(release) = &self.release {
            let result = match release.receiver.try_recv() {
                Ok(result) => result,
                Err(TryRecvError::Empty) => return Ok(false),
                Err(TryRecvError::Disconnected) => Err(StorageError::Closed),
            };
            recycled = self.engine.journal.recycle(&release.released)?;
            self.release = None;
            let journal_bytes = self.engine.journal.bytes();
            self.engine.pressure.observe_journal(journal_bytes);
            result?;
        }
        if self.may_release && self.engine.journal.has_full_file() {
            self.may_release = false;
            let (sender, receiver) = bounded(1);
            let done = Box::new(move |result| {
                // The sealer may have ended already.
                let _ = sender.send(result);
            });
            let released = self
                .engine
                .journal
                .copy_forward(self.copy_bytes_max(), done);
            self.release = Some(Release { released, receiver });
            return Ok(true);
        }
        Ok(recycled > 0)
    }
}
