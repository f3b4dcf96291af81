//! Writes responses to a connection.

use std::io;
use std::time::Duration;

use bytes::BytesMut;
use flotilla_net::ConnectionHandle;
use flotilla_net::memory::{Lease, budget};
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::time::Instant;

use crate::response::Response;

/// A larger buffer is freed when it is empty.
const KEPT_BYTES_MAX: usize = 64 << 10;

pub(crate) struct ResponseWriter<W> {
    sink: W,
    buffer: BytesMut,
    needs_flush: bool,
    /// The memory of the buffer, if it exceeds [`KEPT_BYTES_MAX`].
    large: Option<Lease>,
    /// The time since which the client has not received any of the buffered data.
    stalled_since: Instant,
}

impl<W: AsyncWrite + Unpin> ResponseWriter<W> {
    pub(crate) fn new(sink: W) -> Self {
        Self {
            sink,
            buffer: BytesMut::new(),
            needs_flush: false,
            large: None,
            stalled_since: Instant::now(),
        }
    }

    pub(crate) fn push(&mut self, response: &Response) {
        if self.is_empty() {
            self.stalled_since = Instant::now();
        }
        response.write(&mut self.buffer);
        self.needs_flush = true;
        if self.buffer.len() > KEPT_BYTES_MAX {
            let connection = ConnectionHandle::current();
            self.large = Some(
                budget()
                    .responses
                    .charge(self.buffer.len(), connection.as_ref()),
            );
        }
    }

    /// Whether all data is written and flushed.
    pub(crate) fn is_empty(&self) -> bool {
        self.buffer.is_empty() && !self.needs_flush
    }

    pub(crate) fn bytes(&self) -> usize {
        self.buffer.len()
    }

    /// The time at which the client exceeds `timeout` if it receives no data until then.
    pub(crate) fn stalls_at(&self, timeout: Duration) -> Instant {
        self.stalled_since + timeout
    }

    /// Writes as much as the client can receive now. Cancel safe.
    pub(crate) async fn write_some(&mut self) -> io::Result<()> {
        if !self.buffer.is_empty() {
            let written = self.sink.write_buf(&mut self.buffer).await?;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            self.stalled_since = Instant::now();
        }
        if self.buffer.is_empty() {
            self.sink.flush().await?;
            self.needs_flush = false;
            if self.large.take().is_some() {
                self.buffer = BytesMut::new();
            }
        }
        Ok(())
    }

    /// Closes the sending side of the connection.
    pub(crate) async fn shut_down(&mut self) -> io::Result<()> {
        self.sink.shutdown().await
    }
}
