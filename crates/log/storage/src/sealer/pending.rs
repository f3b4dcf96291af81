//! A request to the writer of the journal, for which the sealer does not wait.

use crossbeam_channel::{Receiver, TryRecvError, bounded};

use crate::entry::Completion;
use crate::error::StorageError;

pub(super) struct Pending(Receiver<Result<(), StorageError>>);

impl Pending {
    pub(super) fn new() -> (Self, Completion) {
        let (sender, receiver) = bounded(1);
        let done = Box::new(move |result| {
            // The sealer may have ended already.
            let _ = sender.send(result);
        });
        (Self(receiver), done)
    }

    /// `None` until the request is complete.
    pub(super) fn take_result(&self) -> Option<Result<(), StorageError>> {
        match self.0.try_recv() {
            Ok(result) => Some(result),
            Err(TryRecvError::Empty) => None,
            Err(TryRecvError::Disconnected) => Some(Err(StorageError::Closed)),
        }
    }
}
