//! Outgoing TCP connections.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::net::{TcpSocket, TcpStream, lookup_host};
use tokio::time::{Instant, timeout_at};

/// The source address of connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Source {
    /// Chosen by the operating system.
    #[default]
    Any,
    /// This address of the machine, if the other end can be reached from it.
    Address(IpAddr),
}

impl Source {
    fn socket_to(self, address: SocketAddr) -> io::Result<TcpSocket> {
        let socket = match address {
            SocketAddr::V4(_) => TcpSocket::new_v4()?,
            SocketAddr::V6(_) => TcpSocket::new_v6()?,
        };
        if let Self::Address(own) = self {
            let other = address.ip();
            if own.is_ipv4() == other.is_ipv4() && own.is_loopback() == other.is_loopback() {
                socket.bind(SocketAddr::new(own, 0))?;
            }
        }
        Ok(socket)
    }
}

/// Connects to a `host:port`. If a host has several addresses, they are tried one after the other. Each gets a
/// share of the remaining time, so that an address that does not respond does not use all of it.
pub async fn connect_tcp(
    address: &str,
    source: Source,
    timeout: Duration,
) -> io::Result<TcpStream> {
    let end = Instant::now() + timeout;
    let timed_out = || io::Error::from(io::ErrorKind::TimedOut);
    let found = timeout_at(end, lookup_host(address)).await;
    let found: Vec<_> = found.map_err(|_| timed_out())??.collect();
    let (mut failure, mut unusable) = (None, None);
    for (tried, found_address) in found.iter().enumerate() {
        let left = end.saturating_duration_since(Instant::now());
        let share = left / u32::try_from(found.len() - tried).unwrap_or(u32::MAX);
        let connecting = match source.socket_to(*found_address) {
            Ok(socket) => socket.connect(*found_address),
            Err(error) => {
                unusable = Some(error);
                continue;
            }
        };
        match timeout_at(Instant::now() + share, connecting).await {
            Ok(Ok(stream)) => {
                stream.set_nodelay(true)?;
                return Ok(stream);
            }
            Ok(Err(error)) if is_unusable_here(&error) => unusable = Some(error),
            Ok(Err(error)) => failure = Some(error),
            Err(_) => failure = Some(timed_out()),
        }
    }
    let no_address = || io::Error::new(io::ErrorKind::NotFound, "the host has no address");
    Err(failure.or(unusable).unwrap_or_else(no_address))
}

/// Such an error says nothing about the host. A machine without IPv6 gets it for every IPv6 address.
fn is_unusable_here(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::AddrNotAvailable | io::ErrorKind::NetworkUnreachable
    )
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(20);

    #[tokio::test]
    async fn connection_uses_the_given_source_address() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let own: IpAddr = "127.0.0.9".parse().unwrap();
        let elsewhere: IpAddr = "192.0.2.1".parse().unwrap();
        for (source, is_own) in [
            (Source::Address(own), true),
            (Source::Any, false),
            (Source::Address(elsewhere), false),
        ] {
            let _stream = connect_tcp(&address, source, TIMEOUT).await.unwrap();
            let (_, from) = listener.accept().await.unwrap();
            assert_eq!(from.ip() == own, is_own, "{source:?}");
        }
    }

    #[tokio::test]
    async fn next_address_is_tried_after_a_refused_connection() {
        // `localhost` has two addresses on most machines, and this listens on one of them.
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        connect_tcp(&format!("localhost:{port}"), Source::Any, TIMEOUT)
            .await
            .unwrap();
        drop(listener);
        let refused = connect_tcp(&format!("localhost:{port}"), Source::Any, TIMEOUT).await;
        assert_eq!(
            refused.unwrap_err().kind(),
            io::ErrorKind::ConnectionRefused
        );
    }
}
