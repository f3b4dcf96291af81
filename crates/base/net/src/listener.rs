//! Accepts connections up to a limit. Further connections are refused immediately with a message instead of
//! waiting, because the open ones may stay open indefinitely. A port for clients first fills its reserve.

use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use metrics::{Counter, Gauge};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use tokio_util::sync::WaitForCancellationFutureOwned;

use crate::admission::Gate;
use crate::certificate::RemoteCertificate;
use crate::connection::{Allotment, ConnectionHandle, Slots};
use crate::keyring::{HTTP_2, Security};
use crate::open_files::FileSupply;
use crate::port::Port;
use crate::stream::{HandshakeSettings, ServerStream};

/// Pause after the operating system has failed to accept a connection. It lacks a resource, so an immediate
/// retry would only use CPU time.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);
/// Maximum number of refused connections that are sent a message at the same time. Further ones are closed
/// without a message.
const REFUSALS_MAX: usize = 64;
/// Timeout for a refused client to read the message.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum amount of data that is read from a refused client, in bytes.
const REFUSAL_BYTES_MAX: u64 = 64 << 10;
/// Minimum time between two reports of refused connections. Each one searches the addresses of all connections.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The messages of a port to refused clients, in its protocol.
#[derive(Clone, Debug)]
pub struct RefusalMessages {
    /// For connections above the limit.
    pub too_many: Arc<[u8]>,
    /// For unencrypted connections to a port that requires TLS.
    pub plaintext: Arc<[u8]>,
}

/// The connection limit of a port, and its metrics.
#[derive(Clone)]
pub struct PortLimits {
    /// Maximum number of concurrent connections.
    pub connections_max: usize,
    /// Number of open connections.
    pub open: Gauge,
    /// Number of connections that were refused because of the limit.
    pub refused: Counter,
    pub refusals: RefusalMessages,
    /// Timeout for the TLS handshake.
    pub handshake_limit: Duration,
}

/// The listening socket of a port.
pub struct Listener {
    port: Port,
    settings: HandshakeSettings,
    limits: PortLimits,
    slots: Arc<Slots>,
    refusal_slots: Arc<Semaphore>,
    refusing: JoinSet<()>,
    reported_at: Option<Instant>,
}

/// An accepted connection. It counts towards the limit until it is dropped.
pub struct Connection {
    stream: ServerStream,
    closed: Pin<Box<WaitForCancellationFutureOwned>>,
    gate: Option<Gate>,
    slot: Slot,
}

struct Slot {
    handle: ConnectionHandle,
    open: Gauge,
}

impl Listener {
    pub fn new(port: impl Into<Port>, security: Security, limits: PortLimits) -> Self {
        // Ports can share the gauge, so it is not set to 0.
        limits.open.increment(0.0);
        let settings = HandshakeSettings {
            failed: security.failed_handshakes(),
            security,
            timeout: limits.handshake_limit,
            plaintext_refusal: limits.refusals.plaintext.clone(),
        };
        let port = port.into();
        Self {
            slots: Slots::new(limits.connections_max, port.reserved_max()),
            port,
            settings,
            limits,
            refusal_slots: Arc::new(Semaphore::new(REFUSALS_MAX)),
            refusing: JoinSet::new(),
            reported_at: None,
        }
    }

    /// Accepts the next connection within the limit. This method is cancel-safe.
    pub async fn accept(&mut self) -> Connection {
        loop {
            while self.refusing.try_join_next().is_some() {}
            match self.port.tcp.accept().await {
                Ok((tcp, address)) => match self.allot(&tcp, address) {
                    Allotment::Regular(handle) => return self.connection(tcp, handle),
                    Allotment::Reserved(handle) => {
                        self.report_exhaustion();
                        return self.connection(tcp, handle);
                    }
                    Allotment::Replacing(handle) => {
                        self.limits.refused.increment(1);
                        self.report_exhaustion();
                        return self.connection(tcp, handle);
                    }
                    Allotment::Refused => self.refuse(tcp),
                },
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                }
            }
        }
    }

    fn allot(&self, tcp: &TcpStream, address: SocketAddr) -> Allotment {
        let supply = FileSupply::after_accepting(tcp);
        let is_for_clients = self.port.reserved_max() > 0;
        self.slots.set_lacks_files(match supply {
            FileSupply::Ample => false,
            FileSupply::ForAdministrators | FileSupply::ForPeers => is_for_clients,
            FileSupply::Exhausted => true,
        });
        match supply {
            FileSupply::Exhausted => Allotment::Refused,
            FileSupply::ForPeers if is_for_clients => Allotment::Refused,
            _ => self.slots.allot(address),
        }
    }

    fn connection(&self, tcp: TcpStream, handle: ConnectionHandle) -> Connection {
        self.limits.open.increment(1.0);
        self.port.limit_buffers(&tcp);
        Connection {
            stream: self.stream(tcp, Some(handle.clone())),
            closed: Box::pin(handle.closed()),
            gate: None,
            slot: Slot {
                handle,
                open: self.limits.open.clone(),
            },
        }
    }

    fn stream(&self, tcp: TcpStream, handle: Option<ConnectionHandle>) -> ServerStream {
        // If the client has already disconnected, the first read fails.
        let _ = tcp.set_nodelay(true);
        ServerStream::new(
            tcp,
            &self.settings,
            RemoteCertificate::of_connection(handle),
        )
    }

    fn report_exhaustion(&mut self) {
        if self
            .reported_at
            .is_none_or(|at| at.elapsed() >= REPORT_INTERVAL)
        {
            self.reported_at = Some(Instant::now());
            self.port.report_exhaustion(&self.slots);
        }
    }

    fn refuse(&mut self, tcp: TcpStream) {
        self.limits.refused.increment(1);
        self.report_exhaustion();
        if FileSupply::after_accepting(&tcp) == FileSupply::Exhausted {
            return;
        }
        let Ok(turn) = Arc::clone(&self.refusal_slots).try_acquire_owned() else {
            return;
        };
        let stream = self.stream(tcp, None);
        let message = self.limits.refusals.too_many.clone();
        self.refusing.spawn(async move {
            // If the client does not read the message, the connection is closed.
            let _ = timeout(REFUSAL_TIMEOUT, send_and_close(stream, &message)).await;
            drop(turn);
        });
    }
}

async fn send_and_close(mut stream: ServerStream, message: &[u8]) -> io::Result<()> {
    stream.write_all(message).await?;
    stream.shutdown().await?;
    // Closing a connection with unread data could discard the message.
    let mut rest = stream.take(REFUSAL_BYTES_MAX);
    let mut discarded = [0; 1_024];
    while rest.read(&mut discarded).await? > 0 {}
    Ok(())
}

impl Connection {
    /// Waits for the TLS handshake, if TLS is used. Otherwise, the handshake happens during the first read or
    /// write.
    pub async fn handshake(&mut self) -> io::Result<()> {
        tokio::select! {
            biased;
            ended = self.stream.handshake() => ended,
            () = &mut self.closed => Err(io::ErrorKind::ConnectionAborted.into()),
        }
    }

    /// Limits what is read until the [`Admission`](crate::Admission) of [`Self::remote`] is given. Without it, reads fail after
    /// `timeout`.
    pub fn require_admission(&mut self, timeout: Duration) {
        self.gate = Some(Gate::new(self.remote().admission().clone(), timeout));
    }

    /// The address of the other end.
    pub fn address(&self) -> SocketAddr {
        self.slot.handle.address()
    }

    pub const fn handle(&self) -> &ConnectionHandle {
        &self.slot.handle
    }

    /// The certificate of the other end. It is available after the first read.
    pub fn remote(&self) -> &RemoteCertificate {
        self.stream.remote()
    }

    /// Whether the TLS handshake has selected HTTP/2. Known after the handshake.
    pub fn speaks_http_2(&self) -> bool {
        self.stream.protocol() == Some(HTTP_2)
    }

    /// Acknowledges the received bytes without waiting for a response. Call it when a request is incomplete: a client with Nagle's
    /// algorithm holds back the rest until then, which would take 40 ms.
    pub fn acknowledge_now(&self) {
        self.stream.acknowledge_now();
    }

    /// Whether bytes go to the socket as they are.
    pub const fn is_plain(&self) -> bool {
        self.stream.plain().is_some()
    }

    /// Like `poll_write`, with another system call. `write` must not block. Only for a [plain](Self::is_plain) connection.
    pub fn poll_write_with(
        &mut self,
        context: &mut Context<'_>,
        mut write: impl FnMut(BorrowedFd<'_>) -> io::Result<usize>,
    ) -> Poll<io::Result<usize>> {
        let Some(socket) = self.stream.plain() else {
            return Poll::Ready(Err(io::ErrorKind::Unsupported.into()));
        };
        let polled = loop {
            if socket.poll_write_ready(context)?.is_pending() {
                break Poll::Pending;
            }
            match socket.try_io(Interest::WRITABLE, || write(socket.as_fd())) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                written => break Poll::Ready(written),
            }
        };
        self.on_write(polled, context)
    }

    /// Ends a wait with an error if the node has decided to close the connection.
    fn unless_closed<T>(
        &mut self,
        polled: Poll<io::Result<T>>,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<T>> {
        if polled.is_pending() && self.closed.as_mut().poll(context).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        polled
    }

    fn on_write(
        &mut self,
        polled: Poll<io::Result<usize>>,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        if let Poll::Ready(Ok(bytes)) = polled {
            self.slot.handle.note_transferred(bytes);
        }
        self.unless_closed(polled, context)
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.open.decrement(1.0);
        self.handle.release_slot();
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let Self { stream, gate, .. } = &mut *self;
        let polled = match gate {
            Some(gate) => gate.poll_read(Pin::new(stream), context, buffer),
            None => Pin::new(stream).poll_read(context, buffer),
        };
        self.slot
            .handle
            .note_transferred(buffer.filled().len() - before);
        self.unless_closed(polled, context)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.on_write(polled, context)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.stream).poll_flush(context);
        self.unless_closed(polled, context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write_vectored(context, bytes);
        self.on_write(polled, context)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
