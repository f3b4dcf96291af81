//! Reads whole requests from a connection.

use std::io;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use flotilla_net::limits::UNAUTHENTICATED_BYTES_MAX;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::{error::Elapsed, timeout};

use super::large_request::{self, LARGE_BYTES};
use crate::limits::KAFKA_REQUEST_BYTES_MAX;

const PREFIX_BYTES: usize = 4;
/// Space for the next read.
const STEP_BYTES: usize = 4 << 10;

/// Why no further request can be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FrameError {
    #[error("it sends HTTP, which is served at listen.http")]
    Http,
    #[error(
        "it sends TLS, but this port has none: set security.protocol=PLAINTEXT or SASL_PLAINTEXT in the client. For TLS, the node \
         needs tls.certificate_file, and listen.kafka_external also kafka.external_tls=on"
    )]
    Tls,
    #[error("its request has {0} bytes, and {KAFKA_REQUEST_BYTES_MAX} are allowed")]
    TooLarge(u32),
    #[error(
        "its request has {0} bytes, and {UNAUTHENTICATED_BYTES_MAX} are allowed before it has authenticated with SASL or a certificate"
    )]
    TooLargeUnauthenticated(usize),
    #[error("the rest of its request did not arrive in time")]
    Unfinished(#[from] Elapsed),
    #[error(transparent)]
    Io(#[from] io::Error),
}

pub(crate) struct Frames<S> {
    stream: S,
    received: BytesMut,
    /// While it is set, only small requests are read.
    pub(crate) is_unauthenticated: bool,
    /// Called before the rest of a request is read.
    pub(crate) on_incomplete: fn(&S),
    /// Timeout for the rest of a request.
    unfinished_timeout: Duration,
}

impl<S: AsyncRead + Unpin> Frames<S> {
    pub(crate) fn new(stream: S, unfinished_timeout: Duration) -> Self {
        Self {
            stream,
            received: BytesMut::new(),
            is_unauthenticated: false,
            on_incomplete: |_| {},
            unfinished_timeout,
        }
    }

    /// Waits until the next request begins or the stream ends. Unlike [`Self::next`], this is cancel-safe.
    pub(crate) async fn arrival(&mut self) -> io::Result<()> {
        if self.received.is_empty() {
            self.receive().await?;
        }
        Ok(())
    }

    /// The next request, or `None` if the client has closed the connection.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, FrameError> {
        if self.received.is_empty() && !self.receive().await? {
            return Ok(None);
        }
        if !self.fill(PREFIX_BYTES).await? {
            return Ok(None);
        }
        let length = read_length(&self.received[..PREFIX_BYTES])?;
        if self.is_unauthenticated && length > UNAUTHENTICATED_BYTES_MAX {
            return Err(FrameError::TooLargeUnauthenticated(length));
        }
        self.received.advance(PREFIX_BYTES);
        if self.received.len() < length {
            (self.on_incomplete)(&self.stream);
        }
        if length >= LARGE_BYTES {
            let (stream, received) = (&mut self.stream, &mut self.received);
            return Ok(
                large_request::read(stream, received, length, self.unfinished_timeout).await??,
            );
        }
        let is_complete = self.fill(length).await?;
        Ok(is_complete.then(|| self.received.split_to(length).freeze()))
    }

    /// Receives until there are so many bytes. Returns false at the end of the stream.
    async fn fill(&mut self, bytes: usize) -> Result<bool, FrameError> {
        if self.received.len() >= bytes {
            return Ok(true);
        }
        let unfinished_timeout = self.unfinished_timeout;
        let filling = async {
            while self.received.len() < bytes {
                if !self.receive().await? {
                    return Ok(false);
                }
            }
            Ok(true)
        };
        timeout(unfinished_timeout, filling).await?
    }

    /// Returns false at the end of the stream.
    async fn receive(&mut self) -> io::Result<bool> {
        self.received.reserve(STEP_BYTES);
        Ok(self.stream.read_buf(&mut self.received).await? > 0)
    }
}

fn read_length(mut prefix: &[u8]) -> Result<usize, FrameError> {
    match prefix {
        b"GET " | b"POST" | b"PUT " | b"HEAD" | b"PRI " | b"OPTI" | b"DELE" => {
            return Err(FrameError::Http);
        }
        [0x16, 3, _, _] => return Err(FrameError::Tls),
        _ => {}
    }
    let length = prefix.get_u32();
    if length as usize > KAFKA_REQUEST_BYTES_MAX {
        return Err(FrameError::TooLarge(length));
    }
    Ok(length as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);

    #[tokio::test]
    async fn requests_are_reassembled_from_any_split() {
        let sent = [
            &[0, 0, 0, 3][..],
            b"one",
            &[0, 0, 0, 0],
            &[0, 0, 0, 2],
            b"no",
        ]
        .concat();
        for cut in 1..sent.len() {
            let stream = AsyncReadExt::chain(&sent[..cut], &sent[cut..]);
            let mut frames = Frames::new(stream, TIMEOUT);
            for expected in [&b"one"[..], b"", b"no"] {
                assert_eq!(frames.next().await.unwrap().unwrap(), expected);
            }
            assert!(frames.next().await.unwrap().is_none());
        }
    }

    #[tokio::test]
    async fn large_request_ends_at_its_length() {
        let large = vec![7; LARGE_BYTES];
        let prefix = (LARGE_BYTES as u32).to_be_bytes();
        let sent = [&prefix[..], &large, &prefix, &large, &[0, 0, 0, 2], b"no"].concat();
        let mut frames = Frames::new(&sent[..], TIMEOUT);
        for expected in [&large[..], &large, b"no"] {
            assert_eq!(frames.next().await.unwrap().unwrap(), expected);
        }
        assert!(frames.next().await.unwrap().is_none());
    }

    #[tokio::test]
    async fn other_protocols_are_named_in_the_error() {
        for (sent, expected) in [
            (&b"GET / HTTP/1.1\r\n"[..], "HTTP"),
            (&[0x16, 3, 1, 2, 0, 1], "TLS"),
            (&[0x7f, 0xff, 0xff, 0xff], "2147483647 bytes"),
        ] {
            let error = Frames::new(sent, TIMEOUT)
                .next()
                .await
                .unwrap_err()
                .to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn incomplete_request_times_out() {
        let (mut client, server) = tokio::io::duplex(64);
        tokio::io::AsyncWriteExt::write_all(&mut client, &[0, 0, 0, 9, 1])
            .await
            .unwrap();
        let error = Frames::new(server, TIMEOUT).next().await.unwrap_err();
        assert!(matches!(error, FrameError::Unfinished(_)), "{error}");
    }
}
