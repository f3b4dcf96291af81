//! Opens simulated connections between nodes.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::time::Duration;

use flotilla_raft::{ConnectError, Connector, Destination, PeerStream};
use tokio::time::timeout;
use tonic::transport::Channel;

use super::{Host, Network};

/// Timeout for opening a connection, the same as for TCP.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Opens connections from one host. The address of a node is its ID.
pub(crate) struct SimConnector {
    pub(crate) network: Network,
    pub(crate) from: Host,
}

type Connecting<'a, C> = Pin<Box<dyn Future<Output = Result<C, ConnectError>> + Send + 'a>>;

fn failed(address: &str, source: io::Error) -> ConnectError {
    ConnectError::Dial {
        address: address.to_owned(),
        source,
    }
}

impl Connector for SimConnector {
    fn dial<'a>(&'a self, to: Destination<'a>) -> Connecting<'a, Box<dyn PeerStream>> {
        Box::pin(async move {
            let address = to.address;
            let host = address
                .parse()
                .map(Host)
                .map_err(|error| failed(address, io::Error::other(error)))?;
            let dialled = timeout(CONNECT_TIMEOUT, self.network.dial(self.from, host))
                .await
                .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
            let stream = dialled.map_err(|error| failed(address, error))?;
            Ok(Box::new(stream) as Box<dyn PeerStream>)
        })
    }

    /// Not supported. Only the broker uses these calls between nodes, and the broker is not simulated.
    fn connect<'a>(&'a self, to: Destination<'a>) -> Connecting<'a, Channel> {
        let unsupported = failed(to.address, io::ErrorKind::Unsupported.into());
        Box::pin(async move { Err(unsupported) })
    }
}
