//! The listening sockets of the routes.

use std::future::pending;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::connection::{Connection, KERNEL_BYTES};
use crate::counters::add;
use crate::ways::{Way, Ways};

/// Maximum number of connections that wait to be accepted.
pub(crate) const BACKLOG: u32 = 1_024;
/// Pause after a failed system call, which usually means that a resource is exhausted.
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(50);

/// A port that stays reserved, even while nothing listens on it. Connections are refused during this time.
pub(crate) struct ProxyListener {
    address: SocketAddr,
    listener: Option<TcpListener>,
    /// Bound, but never listening, so that no other process can take the port.
    _keeper: TcpSocket,
}

impl ProxyListener {
    /// Opens `port`, or any free port, on the loopback address.
    pub(crate) fn open(port: Option<u16>) -> io::Result<Self> {
        let worker = bind(SocketAddr::from((Ipv4Addr::LOCALHOST, port.unwrap_or(0))))?;
        let address = worker.local_addr()?;
        Ok(Self {
            address,
            listener: Some(listen(address)?),
            _keeper: worker,
        })
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves connections until `stop` is cancelled. Cancellation of this future also ends the connections.
    pub(crate) async fn run(mut self, ways: Arc<Ways>, stop: CancellationToken) {
        let mut connections = JoinSet::new();
        let accepting = self.accept_all(&ways, &mut connections);
        stop.run_until_cancelled(accepting).await;
        connections.shutdown().await;
    }

    async fn accept_all(&mut self, ways: &Ways, connections: &mut JoinSet<()>) {
        loop {
            while connections.try_join_next().is_some() {}
            let now = ways.now();
            // If at least one route accepts connections, the port must be open. Connections that are to be refused are
            // then accepted and reset.
            if let Err(error) = self.set_open(!now.iter().all(Way::refuses)) {
                tracing::warn!(%error, address = %self.address, "cannot listen for a route again");
                sleep(RETRY_DELAY).await;
                continue;
            }
            let accepted = tokio::select! {
                biased;
                () = ways.changed() => continue,
                accepted = accept(self.listener.as_ref()) => accepted,
            };
            match accepted {
                Ok((dialer, source)) => {
                    let way = ways.choose(source, &now);
                    if way.refuses() {
                        refuse(&way, dialer);
                    } else {
                        connections.spawn(Connection::new(way.route, dialer, way.orders).run());
                    }
                }
                Err(error) => {
                    tracing::warn!(%error, address = %self.address, "cannot accept a connection");
                    sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    fn set_open(&mut self, is_open: bool) -> io::Result<()> {
        match (is_open, &self.listener) {
            (true, None) => self.listener = Some(listen(self.address)?),
            (false, Some(_)) => self.listener = None,
            _ => {}
        }
        Ok(())
    }
}

async fn accept(listener: Option<&TcpListener>) -> io::Result<(TcpStream, IpAddr)> {
    match listener {
        Some(listener) => {
            let (dialer, source) = listener.accept().await?;
            Ok((dialer, source.ip()))
        }
        None => pending().await,
    }
}

fn refuse(way: &Way, dialer: TcpStream) {
    add(&way.route.counters().resets, 1);
    // If the socket cannot be reset, it is closed instead.
    let _ = dialer.set_zero_linger();
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    bind(address)?.listen(BACKLOG)
}

fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    // Accepted connections inherit the buffer size from the listening socket.
    socket.set_recv_buffer_size(KERNEL_BYTES)?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}
