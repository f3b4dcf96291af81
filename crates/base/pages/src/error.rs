//! The error of a transfer.

use std::io;

/// Why a message cannot be completed.
#[derive(Debug, thiserror::Error)]
pub enum TransferError {
    #[error("stored records do not match their checksum")]
    Checksum,
    #[error("stored records cannot be read")]
    Io(#[from] io::Error),
}
