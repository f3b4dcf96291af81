//! Sends one message. Its owner calls [`Transfer::fill`] and [`Transfer::send`] in turns.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::os::fd::BorrowedFd;
use std::os::unix::fs::FileExt;

use bytes::{Buf, Bytes};

use crate::{FileBytes, Part, Pipe, TransferError, crc32c_append};

/// Bytes are verified in steps that stay in the cache of the processor.
const STEP_BYTES: usize = 128 << 10;

#[derive(Debug)]
pub struct Transfer {
    pipe: Pipe,
    parts: VecDeque<Part>,
    /// What precedes `parts`, and can be sent.
    queued: VecDeque<Queued>,
    buffer: Vec<u8>,
}

#[derive(Debug)]
enum Queued {
    Memory(Bytes),
    /// So many bytes in the pipe.
    Piped(usize),
}

impl Transfer {
    pub fn new(pipe: Pipe, parts: impl IntoIterator<Item = Part>) -> Self {
        Self {
            pipe,
            parts: parts.into_iter().filter(|part| part.size() > 0).collect(),
            queued: VecDeque::new(),
            buffer: vec![0; STEP_BYTES],
        }
    }

    /// Whether everything has been sent.
    pub fn is_complete(&self) -> bool {
        self.parts.is_empty() && self.queued.is_empty()
    }

    pub fn has_queued(&self) -> bool {
        !self.queued.is_empty()
    }

    /// Queues the next bytes, until the pipe is full. It waits for the disk. After an error, nothing is left that could be sent.
    pub fn fill(mut self) -> Result<Self, TransferError> {
        while let Some(part) = self.parts.pop_front() {
            let mut bytes = match part {
                Part::Memory(bytes) => {
                    self.queued.push_back(Queued::Memory(bytes));
                    continue;
                }
                Part::File(bytes) => bytes,
            };
            match queue_verified(&self.pipe, &mut bytes, &mut self.buffer) {
                Ok(count) => self.queued.push_back(Queued::Piped(count)),
                Err(TransferError::Io(error))
                    if error.kind() == ErrorKind::WouldBlock && self.has_queued() => {}
                Err(error) => {
                    (bytes.on_fault)(&error);
                    return Err(error);
                }
            }
            if bytes.size() > 0 {
                self.parts.push_front(Part::File(bytes));
                break;
            }
        }
        Ok(self)
    }

    /// Passes some queued bytes to a socket that does not block, and returns their number.
    pub fn send(&mut self, socket: BorrowedFd<'_>) -> io::Result<usize> {
        let (count, rest) = match self.queued.front_mut() {
            None => return Ok(0),
            Some(Queued::Memory(bytes)) => {
                let count = rustix::io::write(socket, bytes)?;
                bytes.advance(count);
                (count, bytes.len())
            }
            Some(Queued::Piped(bytes)) => {
                let count = self.pipe.send_to(socket, *bytes)?;
                *bytes -= count;
                (count, *bytes)
            }
        };
        if rest == 0 {
            self.queued.pop_front();
        }
        Ok(count)
    }
}

/// Moves the start of `bytes` into the pipe, and then reads the same pages for the checksum.
fn queue_verified(
    pipe: &Pipe,
    bytes: &mut FileBytes,
    buffer: &mut [u8],
) -> Result<usize, TransferError> {
    let file = &bytes.file.file;
    let count = pipe.take_from(file, bytes.range.start, bytes.size())?;
    if count == 0 {
        return Err(io::Error::from(ErrorKind::UnexpectedEof).into());
    }
    let end = bytes.range.start + count as u64;
    while bytes.range.start < end {
        let step = &mut buffer[..STEP_BYTES.min((end - bytes.range.start) as usize)];
        // The pages are in the pipe already, so this must not look like an error after which the call is repeated.
        file.read_exact_at(step, bytes.range.start)
            .map_err(io::Error::other)?;
        bytes.checksum_before = crc32c_append(bytes.checksum_before, step);
        bytes.range.start += step.len() as u64;
    }
    if bytes.range.is_empty() && bytes.checksum_before != bytes.checksum {
        return Err(TransferError::Checksum);
    }
    Ok(count)
}
