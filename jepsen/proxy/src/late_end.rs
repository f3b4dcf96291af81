//! Holds back some of Kafka's requests `EndTxn`, and delivers them later (KAFKA-17754).
//!
//! ```text
//!   client ──► route ──► relay ──► node
//! ```
//!
//! The relay closes the connection to the client, which repeats the request on a new one and goes on. The connection to
//! the node stays open, and carries the first copy during one of the next transactions. All other requests pass unchanged.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::listener::{BACKLOG, RETRY_DELAY};

/// The API key, with which a request begins after its length.
const END_TRANSACTION: [u8; 2] = 26_i16.to_be_bytes();
/// A longer request closes its connection.
const REQUEST_BYTES_MAX: usize = 16 << 20;
/// How long the node may take for a late request before its connection is closed.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Which requests to end a transaction are held back, and for how long.
#[derive(Clone, Debug)]
pub struct LateEnds {
    /// One in this many, on average. At least 1.
    pub one_in: u32,
    /// Not empty.
    pub delay_ms: Range<u64>,
}

#[derive(Clone)]
pub(crate) struct Relay {
    pub(crate) upstream: SocketAddr,
    pub(crate) options: LateEnds,
    /// The number of requests that were delivered late.
    pub(crate) delivered: Arc<AtomicU64>,
}

/// Opens any free port on the loopback address.
pub(crate) fn listen() -> io::Result<(TcpListener, SocketAddr)> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))?;
    let address = socket.local_addr()?;
    Ok((socket.listen(BACKLOG)?, address))
}

impl Relay {
    /// Never returns. Cancellation ends the connections.
    pub(crate) async fn run(self, listener: TcpListener, seed: u64) {
        let mut seeds = StdRng::seed_from_u64(seed);
        let mut connections = JoinSet::new();
        loop {
            match listener.accept().await {
                Ok((client, _)) => {
                    let rng = StdRng::seed_from_u64(seeds.random());
                    connections.spawn(self.clone().serve(client, rng));
                }
                Err(error) => {
                    tracing::warn!(%error, "the relay cannot accept a connection");
                    sleep(RETRY_DELAY).await;
                }
            }
            // A connection that fails is closed, which is all that its ends need to know.
            while connections.try_join_next().is_some() {}
        }
    }

    async fn serve(self, client: TcpStream, mut rng: StdRng) -> io::Result<()> {
        let node = TcpStream::connect(self.upstream).await?;
        client.set_nodelay(true)?;
        node.set_nodelay(true)?;
        let (mut from_client, mut to_client) = client.into_split();
        let (mut from_node, mut to_node) = node.into_split();
        let held = tokio::select! {
            held = self.forward(&mut from_client, &mut to_node, &mut rng) => held?,
            copied = copy(&mut from_node, &mut to_client) => return copied.map(drop),
        };
        drop((from_client, to_client));
        let delay_ms = rng.random_range(self.options.delay_ms.clone());
        sleep(Duration::from_millis(delay_ms)).await;
        to_node.write_all(&held).await?;
        self.delivered.fetch_add(1, Relaxed);
        // A node may drop the request of a connection that is closed.
        timeout(RESPONSE_TIMEOUT, from_node.read_u8()).await??;
        Ok(())
    }

    /// Forwards requests, and returns the first one that it holds back.
    async fn forward(
        &self,
        from: &mut OwnedReadHalf,
        to: &mut OwnedWriteHalf,
        rng: &mut StdRng,
    ) -> io::Result<Vec<u8>> {
        loop {
            let length = from.read_u32().await?;
            if length as usize > REQUEST_BYTES_MAX {
                return Err(io::ErrorKind::InvalidData.into());
            }
            let mut request = length.to_be_bytes().to_vec();
            request.resize(4 + length as usize, 0);
            from.read_exact(&mut request[4..]).await?;
            let is_end = request[4..].starts_with(&END_TRANSACTION);
            if is_end && rng.random_ratio(1, self.options.one_in) {
                return Ok(request);
            }
            to.write_all(&request).await?;
        }
    }
}
