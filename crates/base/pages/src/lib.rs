//! Sends stored bytes from the page cache to a socket without a copy, and verifies them on the way.
//!
//! ```text
//!   file ──splice──► pipe ──splice──► socket
//!     └──read──► checksum: the pipe holds the pages, so the kernel cannot replace them in between
//! ```
//!
//! Storage *lends* ranges of its files. A [`Transfer`] sends them as parts of one message. If a checksum is wrong, the end of the
//! message is never sent, so the receiver must ignore incomplete messages.
//!
//! This crate knows neither the formats of the files nor the protocol of the socket. Only Linux has the system calls.

mod checksum;
mod error;
mod part;
mod pipe;
mod slots;
mod transfer;

#[cfg(test)]
#[cfg(target_os = "linux")]
mod transfer_test;

pub use checksum::crc32c_append;
pub use error::TransferError;
pub use part::{FileBytes, LentFile, Part};
pub use pipe::Pipe;
pub use transfer::Transfer;
