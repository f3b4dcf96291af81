//! A connection to a server of another system, with large buffers in both directions.
//!
//! All operations run in the task that uses the connection, so that no other task must be woken. A server that does
//! not read while it writes cannot cause a deadlock.

use std::io::{Error, ErrorKind};

use anyhow::{Context, Result};
use bytes::{Buf, BytesMut};
use tokio::io::Interest;
use tokio::net::TcpStream;

/// Buffer space for one read.
const READ_BYTES: usize = 1 << 20;
/// Limit of the output buffer. Beyond it, the writer waits for the server.
const OUTPUT_BYTES_MAX: usize = 1 << 20;

pub(crate) struct Wire {
    stream: TcpStream,
    input: BytesMut,
    output: BytesMut,
}

impl Wire {
    pub(crate) async fn connect(port: u16) -> Result<Self> {
        let stream = TcpStream::connect(("127.0.0.1", port)).await;
        let stream = stream.with_context(|| format!("nobody listens on port {port}"))?;
        stream.set_nodelay(true)?;
        Ok(Self {
            stream,
            input: BytesMut::with_capacity(2 * READ_BYTES),
            output: BytesMut::with_capacity(2 * OUTPUT_BYTES_MAX),
        })
    }

    /// Received data that has not been consumed yet.
    pub(crate) fn input(&mut self) -> &mut BytesMut {
        &mut self.input
    }

    /// Buffer for data to send. [`Self::push`] sends it.
    pub(crate) fn output(&mut self) -> &mut BytesMut {
        &mut self.output
    }

    /// Sends as much as possible without waiting.
    pub(crate) fn push(&mut self) -> Result<()> {
        while !self.output.is_empty() {
            match self.stream.try_write(&self.output) {
                Ok(count) => self.output.advance(count),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) => return Err(error.into()),
            }
        }
        // Reuses the start of the allocation.
        self.output.reserve(OUTPUT_BYTES_MAX);
        Ok(())
    }

    /// Sends and receives until there is room for more output.
    pub(crate) async fn relieve(&mut self) -> Result<()> {
        while self.output.len() > OUTPUT_BYTES_MAX {
            self.turn().await?;
        }
        Ok(())
    }

    /// Sends the output, and waits for new input.
    pub(crate) async fn receive(&mut self) -> Result<()> {
        self.push()?;
        while !self.turn().await? {}
        Ok(())
    }

    /// Waits until the connection is readable, or writable if there is output. Returns whether data was read.
    async fn turn(&mut self) -> Result<bool> {
        let interest = if self.output.is_empty() {
            Interest::READABLE
        } else {
            Interest::READABLE | Interest::WRITABLE
        };
        let ready = self.stream.ready(interest).await?;
        if ready.is_writable() {
            self.push()?;
        }
        if !ready.is_readable() {
            return Ok(false);
        }
        self.input.reserve(READ_BYTES);
        match self.stream.try_read_buf(&mut self.input) {
            Ok(0) => Err(Error::from(ErrorKind::UnexpectedEof)).context("the server hung up"),
            Ok(_) => Ok(true),
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}
