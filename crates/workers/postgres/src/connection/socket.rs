//! Opens connections, with TLS if it is wanted.

use std::io;

use flotilla_net::DatabaseTls;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::server::Endpoint;
use crate::{PostgresError, Source};

/// The code of the message that asks for TLS.
const TLS_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];

pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

pub(super) type Socket = Box<dyn Stream>;

pub(super) struct Encryption {
    /// For channel binding, if the certificate of the server allows it.
    pub(super) binding: Option<Vec<u8>>,
}

pub(super) async fn open_plain(
    source: &Source,
    endpoint: &Endpoint,
) -> Result<Socket, PostgresError> {
    let (address, port) = (endpoint.address.to_string(), endpoint.host.port);
    let connecting = source
        .outbound
        .connect(&address, port, source.connect_limit);
    Ok(Box::new(connecting.await?))
}

/// Asks for TLS. The second result is `None` if the server does not offer it.
pub(super) async fn open_encrypted(
    source: &Source,
    endpoint: &Endpoint,
    tls: &DatabaseTls,
) -> Result<(Socket, Option<Encryption>), PostgresError> {
    let host = &endpoint.host;
    let failed = |source: io::Error| PostgresError::Connection {
        host: host.to_string(),
        source,
    };
    let mut stream = open_plain(source, endpoint).await?;
    stream.write_all(&TLS_REQUEST).await.map_err(failed)?;
    match stream.read_u8().await.map_err(failed)? {
        b'S' => match tls.connect(&host.name, stream).await {
            Ok(encrypted) => {
                let binding = DatabaseTls::channel_binding(&encrypted);
                Ok((Box::new(encrypted), Some(Encryption { binding })))
            }
            Err(source) => Err(PostgresError::Handshake {
                host: host.to_string(),
                source,
            }),
        },
        b'N' => Ok((stream, None)),
        // The server cannot start a process. Its message is not shown, because nothing proves who has sent it.
        b'E' => Err(failed(io::ErrorKind::ConnectionRefused.into())),
        _ => Err(PostgresError::Protocol(format!(
            "{host} is not a PostgreSQL server"
        ))),
    }
}
