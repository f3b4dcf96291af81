//! Where a process writes its log: to a file, or to a full pipe that nobody reads for a while.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::Arc;

use parking_lot::{Condvar, Mutex};

/// The capacity of a pipe on Linux.
const PIPE_BYTES: usize = 64 * 1_024;

#[derive(Clone, Debug, Default)]
pub(super) struct Output(Arc<Stall>);

#[derive(Debug, Default)]
struct Stall {
    is_on: Mutex<bool>,
    ended: Condvar,
}

impl Output {
    pub(super) fn set_stalled(&self, is_stalled: bool) {
        *self.0.is_on.lock() = is_stalled;
        self.0.ended.notify_all();
    }

    /// The output of a new process. What it writes during a stall reaches `log` afterwards.
    pub(super) fn open(&self, log: &Path) -> io::Result<OwnedFd> {
        let mut log = File::options().create(true).append(true).open(log)?;
        if !*self.0.is_on.lock() {
            return Ok(log.into());
        }
        let (mut reader, mut writer) = io::pipe()?;
        let mut filling = vec![0; PIPE_BYTES];
        writer.write_all(&filling)?;
        let stall = Arc::clone(&self.0);
        std::thread::spawn(move || {
            stall
                .ended
                .wait_while(&mut stall.is_on.lock(), |is_on| *is_on);
            reader.read_exact(&mut filling)?;
            io::copy(&mut reader, &mut log)
        });
        Ok(writer.into())
    }
}
