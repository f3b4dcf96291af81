//! Connects to a peer and exchanges greetings with it.

use std::time::Duration;

use flotilla_protocol::internal::Hello;

use super::connector::{ConnectError, Connector, Destination};
use super::frame::FrameKind;
use super::hello::{Credentials, Farewell, HelloError};
use super::wire::{self, Reader, SILENCE_MAX, WireError, Writer};

/// Timeout for connecting and exchanging greetings on a fast network.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The same for the slowest link that a connection survives. TCP, TLS and the greetings need a round trip each.
pub(super) const SLOW_CONNECT_TIMEOUT: Duration = SILENCE_MAX.saturating_mul(3);

/// Why a connection could not be opened.
#[derive(Debug, thiserror::Error)]
pub(super) enum OpenError {
    #[error(transparent)]
    Connect(#[from] ConnectError),
    #[error(transparent)]
    Wire(#[from] WireError),
    #[error("{}", .0.reason)]
    Refused(Farewell),
    #[error(transparent)]
    Hello(#[from] HelloError),
    #[error("the peer closed the connection without a greeting")]
    NoHello,
    #[error("the peer accepts the connection, but does not respond")]
    Silent,
}

impl OpenError {
    /// The error of TLS, if that is the cause. A peer that refuses the certificate of this node says so after the handshake.
    pub(super) fn tls_failure(&self) -> Option<&std::io::Error> {
        match self {
            Self::Connect(ConnectError::Dial { source, .. })
            | Self::Wire(WireError::Io(source)) => {
                (source.kind() == std::io::ErrorKind::InvalidData).then_some(source)
            }
            _ => None,
        }
    }

    /// The reason, if one of the two nodes has refused the greeting of the other.
    pub(super) fn refusal(&self) -> Option<String> {
        matches!(self, Self::Hello(_) | Self::Refused(_)).then(|| self.to_string())
    }

    /// Whether the machine responds and refuses the connection, because no process listens.
    pub(super) fn is_refused(&self) -> bool {
        let mut source: Option<&(dyn std::error::Error + 'static)> = Some(self);
        while let Some(error) = source {
            if let Some(io) = error.downcast_ref::<std::io::Error>() {
                return io.kind() == std::io::ErrorKind::ConnectionRefused;
            }
            source = error.source();
        }
        false
    }
}

/// Every third attempt allows for a slow link. The others notice sooner that a peer is back.
pub(super) const fn connect_timeout(attempt: usize) -> Duration {
    if attempt % 3 == 2 {
        SLOW_CONNECT_TIMEOUT
    } else {
        CONNECT_TIMEOUT
    }
}

pub(super) async fn open(
    connector: &dyn Connector,
    credentials: &Credentials,
    to: Destination<'_>,
) -> Result<(Hello, Reader, Writer), OpenError> {
    let stream = connector.dial(to).await?;
    let (mut reader, mut writer) = wire::split(stream, SILENCE_MAX);
    let opening = writer.open(credentials.hello()).await;
    opening.map_err(WireError::Io)?;
    let response = reader.greeting().await?.ok_or(OpenError::NoHello)?;
    match response.kind {
        FrameKind::Hello => {
            let hello = credentials.check(response.body, to.node)?;
            credentials.accept(&hello);
            Ok((hello, reader, writer))
        }
        FrameKind::Farewell => {
            let farewell = Farewell::decode(response.body).map_err(WireError::Malformed)?;
            credentials.on_farewell(&farewell);
            Err(OpenError::Refused(farewell))
        }
        _ => Err(OpenError::NoHello),
    }
}
