//! Accepts connections up to a limit. Further connections are refused immediately with a message instead of
//! waiting, because the open ones may stay open indefinitely.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use metrics::{Counter, Gauge};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::certificate::RemoteCertificate;
use crate::keyring::{HTTP_2, Security};
use crate::port::{Holders, Port};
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
    slots: Arc<Semaphore>,
    refusal_slots: Arc<Semaphore>,
    refusing: JoinSet<()>,
    holders: Arc<Holders>,
    reported_at: Option<Instant>,
}

/// An accepted connection. It counts towards the limit until it is dropped.
pub struct Connection {
    stream: ServerStream,
    address: SocketAddr,
    _slot: Slot,
}

struct Slot {
    _permit: OwnedSemaphorePermit,
    open: Gauge,
    holder: IpAddr,
    holders: Arc<Holders>,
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
        Self {
            port: port.into(),
            settings,
            slots: Arc::new(Semaphore::new(limits.connections_max)),
            limits,
            refusal_slots: Arc::new(Semaphore::new(REFUSALS_MAX)),
            refusing: JoinSet::new(),
            holders: Arc::default(),
            reported_at: None,
        }
    }

    /// Accepts the next connection within the limit. This method is cancel-safe.
    pub async fn accept(&mut self) -> Connection {
        loop {
            while self.refusing.try_join_next().is_some() {}
            match self.port.tcp.accept().await {
                Ok((tcp, address)) => match Arc::clone(&self.slots).try_acquire_owned() {
                    Ok(slot) => return self.connection(tcp, address, slot),
                    Err(_) => self.refuse(tcp),
                },
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                }
            }
        }
    }

    fn connection(
        &self,
        tcp: TcpStream,
        address: SocketAddr,
        slot: OwnedSemaphorePermit,
    ) -> Connection {
        self.limits.open.increment(1.0);
        self.holders.add(address.ip());
        Connection {
            stream: self.stream(tcp),
            address,
            _slot: Slot {
                _permit: slot,
                open: self.limits.open.clone(),
                holder: address.ip(),
                holders: Arc::clone(&self.holders),
            },
        }
    }

    fn stream(&self, tcp: TcpStream) -> ServerStream {
        // If the client has already disconnected, the first read fails.
        let _ = tcp.set_nodelay(true);
        ServerStream::new(tcp, &self.settings)
    }

    fn refuse(&mut self, tcp: TcpStream) {
        self.limits.refused.increment(1);
        if self
            .reported_at
            .is_none_or(|at| at.elapsed() >= REPORT_INTERVAL)
        {
            self.reported_at = Some(Instant::now());
            self.port
                .report_exhaustion(self.limits.connections_max, &self.holders);
        }
        let Ok(turn) = Arc::clone(&self.refusal_slots).try_acquire_owned() else {
            return;
        };
        let stream = self.stream(tcp);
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
        self.stream.handshake().await
    }

    /// The address of the other end.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// The certificate of the other end. It is available after the first read.
    pub fn remote(&self) -> &RemoteCertificate {
        self.stream.remote()
    }

    /// Whether the TLS handshake has selected HTTP/2. Known after the handshake.
    pub fn speaks_http_2(&self) -> bool {
        self.stream.protocol() == Some(HTTP_2)
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.open.decrement(1.0);
        self.holders.remove(self.holder);
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
