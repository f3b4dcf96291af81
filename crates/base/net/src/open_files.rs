//! Reserves file descriptors for storage, so that connections cannot exhaust them.
//!
//! The kernel allocates the lowest unused file descriptor, so the descriptor of a new socket is a lower bound on the number of
//! open files in the process.

use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::net::TcpStream;

static FILES_MAX: AtomicU64 = AtomicU64::new(u64::MAX);

/// Which connections the process can still afford. The later ones are scarcer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileSupply {
    Ample,
    /// Only the reserve of the ports for clients, and other nodes.
    ForAdministrators,
    ForPeers,
    Exhausted,
}

/// Sets the limit of open files of this process. Ports for clients are full when three quarters of it are in use.
pub fn set_open_files_max(files_max: u64) {
    FILES_MAX.store(files_max, Ordering::Relaxed);
}

pub(crate) fn open_files_max() -> u64 {
    FILES_MAX.load(Ordering::Relaxed)
}

impl FileSupply {
    pub(crate) fn after_accepting(tcp: &TcpStream) -> Self {
        Self::of(tcp.as_raw_fd().unsigned_abs().into(), open_files_max())
    }

    fn of(open: u64, files_max: u64) -> Self {
        match open.saturating_mul(32) / files_max.max(1) {
            ..24 => Self::Ample,
            24 => Self::ForAdministrators,
            25 => Self::ForPeers,
            26.. => Self::Exhausted,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_leave_files_for_storage() {
        assert_eq!(FileSupply::of(3_071, 4_096), FileSupply::Ample);
        assert_eq!(FileSupply::of(3_072, 4_096), FileSupply::ForAdministrators);
        assert_eq!(FileSupply::of(3_200, 4_096), FileSupply::ForPeers);
        assert_eq!(FileSupply::of(3_328, 4_096), FileSupply::Exhausted);
        assert_eq!(FileSupply::of(1 << 30, u64::MAX), FileSupply::Ample);
    }
}
