//! The stream of a connection. Its reader and its writer run in one task, and share it.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use flotilla_net::Connection;
use flotilla_pages::Transfer;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::task::spawn_blocking;

use crate::codec::writer::Frame;

/// A stream that the port can serve.
pub trait Stream: AsyncRead + AsyncWrite + Unpin {
    /// The connection, if pages of files can be written to its socket.
    fn plain(&mut self) -> Option<&mut Connection> {
        None
    }

    /// See [`Connection::acknowledge_now`].
    fn acknowledge_now(&self) {}
}

impl Stream for Connection {
    fn plain(&mut self) -> Option<&mut Connection> {
        self.is_plain().then_some(self)
    }

    fn acknowledge_now(&self) {
        Self::acknowledge_now(self);
    }
}

impl<R: AsyncRead + Unpin, W: AsyncWrite + Unpin> Stream for tokio::io::Join<R, W> {}

pub(crate) struct Socket<S>(Mutex<S>);

impl<S: Stream> Socket<S> {
    pub(crate) const fn new(stream: S) -> Self {
        Self(Mutex::new(stream))
    }

    pub(crate) fn acknowledge_now(&self) {
        self.0.lock().acknowledge_now();
    }

    /// After an error, the client may have a part of the response, so the connection must be closed.
    pub(crate) async fn send(mut self: &Self, frame: Frame) -> io::Result<()> {
        match frame {
            Frame::InMemory(mut frame) => self.write_all_buf(&mut frame).await?,
            Frame::WithFiles(transfer, _) => self.transfer(*transfer).await?,
        }
        self.flush().await
    }

    async fn transfer(&self, mut transfer: Transfer) -> io::Result<()> {
        while !transfer.is_complete() {
            transfer = spawn_blocking(move || transfer.fill()).await?.map_err(|error| {
                tracing::warn!(?error, "closed the connection of a Kafka client within a response: it will fetch again");
                io::Error::other(error)
            })?;
            while transfer.has_queued() {
                poll_fn(|context| match self.0.lock().plain() {
                    Some(connection) => {
                        connection.poll_write_with(context, |socket| transfer.send(socket))
                    }
                    None => Poll::Ready(Err(io::ErrorKind::Unsupported.into())),
                })
                .await?;
            }
        }
        Ok(())
    }
}

impl<S: Stream> AsyncRead for &Socket<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0.lock()).poll_read(context, buffer)
    }
}

impl<S: Stream> AsyncWrite for &Socket<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.0.lock()).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.0.lock()).poll_write_vectored(context, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.lock().is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0.lock()).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0.lock()).poll_shutdown(context)
    }
}
