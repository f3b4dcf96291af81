//! Ports for the nodes of tests. The tests of `flotilla-cdc` include this file, so it uses only the standard library.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::process;
use std::sync::atomic::{AtomicU32, Ordering};

/// First port. The range is below the ports that the kernel assigns to outgoing connections. Such a connection could
/// take the port of a node while the node is stopped.
const FIRST: u32 = 12_000;
const COUNT: u32 = 20_000;

static TAKEN: AtomicU32 = AtomicU32::new(0);

/// Returns a free port of 127.0.0.1, like `next_address`.
///
/// # Panics
///
/// If no port is free.
pub fn next_port() -> u16 {
    let address = next_address(Ipv4Addr::LOCALHOST.into());
    address
        .unwrap_or_else(|_| panic!("no port from {FIRST} on is free"))
        .port()
}

/// Returns a free port of this address. Within a process, each port is returned once. Other processes start at other
/// ports.
pub(super) fn next_address(address: IpAddr) -> io::Result<SocketAddr> {
    let start = process::id().wrapping_mul(97);
    let mut last_error = None;
    for _ in 0..COUNT {
        let step = TAKEN.fetch_add(1, Ordering::Relaxed);
        let port = FIRST + start.wrapping_add(step) % COUNT;
        let port = u16::try_from(port).expect("the range ends below 65,536");
        match TcpListener::bind((address, port)) {
            Ok(listener) => return listener.local_addr(),
            Err(error) => last_error = Some(error),
        }
    }
    Err(last_error.expect("there are ports to try"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_unique_and_skip_those_in_use() {
        let first = next_port();
        let taken = u32::from(first) + 1 - FIRST;
        let taken = u16::try_from(FIRST + taken % COUNT).unwrap();
        let listener = TcpListener::bind(("127.0.0.1", taken));
        let second = next_port();
        assert_ne!(first, second);
        if listener.is_ok() {
            assert_ne!(second, taken);
        }
    }
}
