//! A connection between two hosts, consisting of one pipe per direction.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::{Content, Host, Network, Packet};

/// Maximum number of bytes in transit or unread. Beyond it, writers wait.
const WINDOW_BYTES: usize = 256 << 10;

/// One end of a connection.
pub(crate) struct SimStream {
    network: Network,
    here: Host,
    there: Host,
    incoming: Arc<Mutex<Pipe>>,
    outgoing: Arc<Mutex<Pipe>>,
}

/// One direction of a connection.
#[derive(Default)]
struct Pipe {
    arrived: VecDeque<u8>,
    /// Bytes in transit, or arrived and not read yet.
    unread: usize,
    last_due: u64,
    is_closed: bool,
    is_reset: bool,
    has_reader: bool,
    /// The pipe leads to the host that has opened the connection.
    carries_responses: bool,
    /// A lost packet blocks the pipe, until the network is healed.
    is_blocked: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

/// Both directions of a connection from the perspective of a packet: the pipe that it travels in, and the opposite
/// one.
#[derive(Clone)]
pub(super) struct Ends {
    along: Arc<Mutex<Pipe>>,
    against: Arc<Mutex<Pipe>>,
}

impl SimStream {
    pub(super) fn pair(network: &Network, near: Host, far: Host) -> (Self, Self) {
        let pipe = |carries_responses| {
            Arc::new(Mutex::new(Pipe {
                has_reader: true,
                carries_responses,
                ..Pipe::default()
            }))
        };
        let (there, back) = (pipe(false), pipe(true));
        let end = |here, there, incoming: &Arc<_>, outgoing: &Arc<_>| Self {
            network: network.clone(),
            here,
            there,
            incoming: Arc::clone(incoming),
            outgoing: Arc::clone(outgoing),
        };
        (end(near, far, &back, &there), end(far, near, &there, &back))
    }

    fn send(&self, content: impl FnOnce(Ends) -> Content) {
        let ends = Ends {
            along: Arc::clone(&self.outgoing),
            against: Arc::clone(&self.incoming),
        };
        self.network.send(Packet {
            from: self.here,
            to: self.there,
            content: content(ends),
        });
    }
}

impl Ends {
    pub(super) fn carries_responses(&self) -> bool {
        self.along.lock().carries_responses
    }

    pub(super) fn is_blocked(&self) -> bool {
        self.along.lock().is_blocked
    }

    pub(super) fn set_blocked(&self, is_blocked: bool) {
        self.along.lock().is_blocked = is_blocked;
    }

    /// Returns the arrival time, delayed if necessary so that data does not overtake earlier data.
    pub(super) fn in_order(&self, due: u64) -> u64 {
        let mut pipe = self.along.lock();
        pipe.last_due = pipe.last_due.max(due);
        pipe.last_due
    }

    /// Delivers bytes. If the reader is gone, it returns the ends in reverse, to reset the sender.
    pub(super) fn arrive(self, bytes: Vec<u8>) -> Result<(), Self> {
        let mut pipe = self.along.lock();
        if !pipe.has_reader {
            drop(pipe);
            return Err(Self {
                along: self.against,
                against: self.along,
            });
        }
        pipe.arrived.extend(bytes);
        wake(&mut pipe.reader);
        Ok(())
    }

    pub(super) fn close(self) {
        let mut pipe = self.along.lock();
        pipe.is_closed = true;
        wake(&mut pipe.reader);
    }

    /// Resets the connection in both directions.
    pub(super) fn reset(self) {
        for pipe in [&self.along, &self.against] {
            let mut pipe = pipe.lock();
            pipe.is_reset = true;
            wake(&mut pipe.reader);
            wake(&mut pipe.writer);
        }
    }
}

fn wake(waker: &mut Option<Waker>) {
    if let Some(waker) = waker.take() {
        waker.wake();
    }
}

impl AsyncRead for SimStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut pipe = self.incoming.lock();
        if pipe.arrived.is_empty() {
            if pipe.is_reset {
                return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
            }
            if pipe.is_closed {
                return Poll::Ready(Ok(()));
            }
            pipe.reader = Some(context.waker().clone());
            return Poll::Pending;
        }
        let length = pipe.arrived.len().min(buffer.remaining());
        let bytes: Vec<u8> = pipe.arrived.drain(..length).collect();
        buffer.put_slice(&bytes);
        pipe.unread -= length;
        wake(&mut pipe.writer);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for SimStream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let length = {
            let mut pipe = self.outgoing.lock();
            if pipe.is_reset || pipe.is_closed {
                return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
            }
            let room = WINDOW_BYTES.saturating_sub(pipe.unread);
            if room == 0 {
                pipe.writer = Some(context.waker().clone());
                return Poll::Pending;
            }
            let length = bytes.len().min(room);
            pipe.unread += length;
            length
        };
        self.send(|ends| Content::Bytes(ends, bytes[..length].to_vec()));
        Poll::Ready(Ok(length))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.send(Content::Close);
        Poll::Ready(Ok(()))
    }
}

impl Drop for SimStream {
    fn drop(&mut self) {
        self.incoming.lock().has_reader = false;
        self.send(Content::Close);
    }
}
