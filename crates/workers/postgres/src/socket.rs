//! Opens connections, with TLS if it is wanted.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::{PostgresError, Source};

/// The code of the message that asks for TLS.
const TLS_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];

pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

pub(crate) type Socket = Box<dyn Stream>;

pub(crate) async fn open(source: &Source) -> Result<Socket, PostgresError> {
    let connecting = connect(source);
    match tokio::time::timeout(source.connect_limit, connecting).await {
        Ok(connected) => connected,
        Err(_) => Err(PostgresError::TimedOut(source.connect_limit.as_secs())),
    }
}

async fn connect(source: &Source) -> Result<Socket, PostgresError> {
    let failed = |error: io::Error| PostgresError::Connection {
        host: format!("{}:{}", source.host, source.port),
        source: error,
    };
    let (host, timeout) = (&source.host, source.connect_limit);
    let mut stream = source.outbound.connect(host, source.port, timeout).await?;
    let Some(tls) = source.tls()? else {
        return Ok(Box::new(stream));
    };
    stream.write_all(&TLS_REQUEST).await.map_err(failed)?;
    match stream.read_u8().await.map_err(failed)? {
        b'S' => {
            let encrypted = tls.connect(host, stream).await.map_err(failed)?;
            Ok(Box::new(encrypted))
        }
        b'N' if source.needs_tls() => Err(PostgresError::NoTls {
            host: source.host.clone(),
        }),
        b'N' => Ok(Box::new(stream)),
        _ => Err(PostgresError::Protocol(format!(
            "{host}:{} is not a PostgreSQL server",
            source.port
        ))),
    }
}
