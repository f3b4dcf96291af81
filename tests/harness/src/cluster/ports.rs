//! Ports for the nodes of tests. The tests of `flotilla-cdc` include this file, so it uses only the standard library.
//!
//! Tests run in several processes at once, and a port must stay free until its node starts, and while that node is down.
//! A process therefore reserves whole blocks of TCP ports, by binding the first port of each block for UDP. The kernel
//! ends the reservation together with the process.

use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;
use std::process;
use std::sync::{Mutex, PoisonError};

/// First port. The range is below the ports that the kernel assigns to outgoing connections. Such a connection could
/// take the port of a node while the node is stopped.
const FIRST: u16 = 12_000;
const BLOCK_PORTS: u16 = 100;
const BLOCK_COUNT: u16 = 200;
/// A process that needs more blocks releases its oldest one.
const RESERVED_BLOCKS_MAX: usize = 120;

static PORTS: Mutex<PortAllocator> = Mutex::new(PortAllocator::new());

/// Returns a free port of 127.0.0.1 that no other test gets.
///
/// # Panics
///
/// If no port is free.
pub fn next_port() -> u16 {
    next_ports(1)
}

/// Like [`next_port`], but returns the first of `count` consecutive ports, of at most 100.
pub fn next_ports(count: u16) -> u16 {
    let first = next_addresses(Ipv4Addr::LOCALHOST.into(), count);
    let first = first.unwrap_or_else(|error| panic!("no port from {FIRST} on is free: {error}"));
    first.port()
}

/// Returns the first of `count` consecutive free ports of this address.
pub(super) fn next_addresses(address: IpAddr, count: u16) -> io::Result<SocketAddr> {
    let mut ports = PORTS.lock().unwrap_or_else(PoisonError::into_inner);
    let first = ports.take(address, count)?;
    Ok(SocketAddr::new(address, first))
}

struct PortAllocator {
    reservations: VecDeque<UdpSocket>,
    /// The ports of the newest block that nobody has been given.
    unused: Range<u16>,
}

impl PortAllocator {
    const fn new() -> Self {
        Self {
            reservations: VecDeque::new(),
            unused: 0..0,
        }
    }

    fn take(&mut self, address: IpAddr, count: u16) -> io::Result<u16> {
        assert!(
            count <= BLOCK_PORTS,
            "{count} ports do not fit into a block"
        );
        let mut last_error = io::Error::from(io::ErrorKind::AddrInUse);
        for _ in 0..BLOCK_COUNT * BLOCK_PORTS {
            if self.unused.len() < usize::from(count) {
                self.reserve_block()?;
            }
            let first = self.unused.start;
            self.unused.start += count;
            let mut ports = first..self.unused.start;
            match ports.try_for_each(|port| TcpListener::bind((address, port)).map(drop)) {
                Ok(()) => return Ok(first),
                Err(error) => last_error = error,
            }
        }
        Err(last_error)
    }

    fn reserve_block(&mut self) -> io::Result<()> {
        if self.reservations.len() == RESERVED_BLOCKS_MAX {
            self.reservations.pop_front();
        }
        // Processes begin at different blocks, so that a test rarely gets the ports of the one before it.
        let start = process::id().wrapping_mul(97) % u32::from(BLOCK_COUNT);
        let start = u16::try_from(start).expect("it is below the number of blocks");
        let start = start + self.unused.end.saturating_sub(FIRST) / BLOCK_PORTS;
        for step in 0..BLOCK_COUNT {
            let first = FIRST + (start + step) % BLOCK_COUNT * BLOCK_PORTS;
            match UdpSocket::bind((Ipv4Addr::LOCALHOST, first)) {
                Ok(reservation) => {
                    self.reservations.push_back(reservation);
                    self.unused = first..first + BLOCK_PORTS;
                    return Ok(());
                }
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
                Err(error) => return Err(error),
            }
        }
        Err(io::ErrorKind::AddrInUse.into())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    /// Each allocator stands for a process.
    #[test]
    fn allocators_never_return_the_same_port() {
        let mut allocators = [PortAllocator::new(), PortAllocator::new()];
        let mut returned = BTreeSet::new();
        for _ in 0..10 {
            for allocator in &mut allocators {
                let first = allocator.take(LOOPBACK, 30).unwrap();
                assert!((first..first + 30).all(|port| returned.insert(port)));
            }
        }
    }

    #[test]
    fn ports_in_use_are_skipped() {
        let mut allocator = PortAllocator::new();
        let first = allocator.take(LOOPBACK, 1).unwrap();
        // If this fails, another program has the port, which serves as well.
        let _listener = TcpListener::bind((LOOPBACK, first + 2));
        let next = allocator.take(LOOPBACK, 3).unwrap();
        assert!(!(next..next + 3).contains(&(first + 2)));
    }
}
