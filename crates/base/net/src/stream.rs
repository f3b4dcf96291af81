//! The stream of an accepted connection. The TLS handshake is part of the first reads and writes, so accepting
//! a connection does not wait for it. It has its own timeout. Both directions must be used from the same
//! task.

use std::future::{Future, poll_fn};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use metrics::Counter;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep, sleep};
use tokio_rustls::server::TlsStream;
use tokio_rustls::{Accept, TlsAcceptor};

use crate::certificate::RemoteCertificate;
use crate::keyring::Security;

/// First byte of a TLS handshake (RFC 8446, section 5.1: the content type of its records).
const HANDSHAKE: u8 = 22;
/// Maximum amount of data that is read and discarded from a client that does not use TLS.
const DISCARDED_BYTES_MAX: usize = 64 << 10;
/// Timeout for the other end to close such a connection.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(1);

/// A connection, encrypted or not.
pub(crate) struct ServerStream {
    state: State,
    remote: RemoteCertificate,
}

enum State {
    Plain(TcpStream),
    /// The handshake is not complete.
    Negotiation(Negotiation),
    Encrypted(Box<TlsStream<TcpStream>>),
    Broken,
}

struct Negotiation {
    step: Step,
    settings: HandshakeSettings,
    end: Pin<Box<Sleep>>,
}

enum Step {
    /// No data has been received.
    Silent(TcpStream),
    Handshake(Box<Accept<TcpStream>>),
    /// The other end does not use TLS, and gets an error message.
    PlaintextClient(PlaintextClient),
    Done,
}

/// Settings of a handshake.
#[derive(Clone)]
pub(crate) struct HandshakeSettings {
    pub(crate) security: Security,
    pub(crate) timeout: Duration,
    /// The message for clients that do not use TLS.
    pub(crate) plaintext_refusal: Arc<[u8]>,
    pub(crate) failed: Counter,
}

struct PlaintextClient {
    stream: TcpStream,
    message: Arc<[u8]>,
    bytes_written: usize,
    bytes_discarded: usize,
}

impl ServerStream {
    pub(crate) fn new(
        stream: TcpStream,
        settings: &HandshakeSettings,
        remote: RemoteCertificate,
    ) -> Self {
        let state = if settings.security.is_on() {
            State::Negotiation(Negotiation {
                step: Step::Silent(stream),
                end: Box::pin(sleep(settings.timeout)),
                settings: settings.clone(),
            })
        } else {
            State::Plain(stream)
        };
        Self { state, remote }
    }

    /// The certificate of the other end. It is available after the handshake.
    pub(crate) fn remote(&self) -> &RemoteCertificate {
        &self.remote
    }

    /// The protocol that the handshake has selected, if any (ALPN, RFC 7301).
    pub(crate) fn protocol(&self) -> Option<&[u8]> {
        match &self.state {
            State::Encrypted(stream) => stream.get_ref().1.alpn_protocol(),
            State::Plain(_) | State::Negotiation(_) | State::Broken => None,
        }
    }

    /// `None` if TLS is used.
    pub(crate) const fn plain(&self) -> Option<&TcpStream> {
        match &self.state {
            State::Plain(stream) => Some(stream),
            State::Negotiation(_) | State::Encrypted(_) | State::Broken => None,
        }
    }

    pub(crate) fn acknowledge_now(&self) {
        match &self.state {
            State::Plain(stream) => acknowledge_now(stream),
            State::Encrypted(stream) => acknowledge_now(stream.get_ref().0),
            State::Negotiation(_) | State::Broken => {}
        }
    }

    /// Completes the handshake, if TLS is used.
    pub(crate) async fn handshake(&mut self) -> io::Result<()> {
        poll_fn(|context| self.poll_ready(context)).await
    }

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let negotiation = match &mut self.state {
            State::Plain(_) | State::Encrypted(_) => return Poll::Ready(Ok(())),
            State::Broken => return Poll::Ready(Err(io::ErrorKind::NotConnected.into())),
            State::Negotiation(negotiation) => negotiation,
        };
        let ended = match negotiation.poll_step(context) {
            Poll::Ready(ended) => {
                ended.and_then(|stream| self.remote.set_verified(&stream).map(|()| stream))
            }
            Poll::Pending => {
                ready!(negotiation.end.as_mut().poll(context));
                Err(negotiation.timeout_error())
            }
        };
        let failed = negotiation.settings.failed.clone();
        match ended {
            Ok(stream) => {
                // In TLS 1.3 without session tickets, the handshake ends with a message of the client.
                acknowledge_now(stream.get_ref().0);
                self.state = State::Encrypted(Box::new(stream));
                Poll::Ready(Ok(()))
            }
            Err(error) => {
                self.state = State::Broken;
                // A client that disconnects without sending data, such as a port scanner, is not an error.
                if error.kind() != io::ErrorKind::UnexpectedEof {
                    failed.increment(1);
                    tracing::debug!(%error, "a TLS handshake failed");
                }
                Poll::Ready(Err(error))
            }
        }
    }

    /// Ready when the handshake is complete or not needed.
    fn poll_stream<'a>(
        &'a mut self,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<Pin<&'a mut dyn Duplex>>> {
        ready!(self.poll_ready(context))?;
        Poll::Ready(match &mut self.state {
            State::Plain(stream) => Ok(Pin::new(stream)),
            State::Encrypted(stream) => Ok(Pin::new(stream.as_mut())),
            State::Negotiation(_) | State::Broken => Err(io::ErrorKind::NotConnected.into()),
        })
    }
}

impl Negotiation {
    /// The error after the timeout.
    fn timeout_error(&self) -> io::Error {
        match self.step {
            Step::PlaintextClient(_) => {
                io::Error::new(io::ErrorKind::InvalidData, "the other end does not use TLS")
            }
            _ => io::Error::new(io::ErrorKind::TimedOut, "the TLS handshake has timed out"),
        }
    }

    fn poll_step(&mut self, context: &mut Context<'_>) -> Poll<io::Result<TlsStream<TcpStream>>> {
        loop {
            match &mut self.step {
                Step::Done => return Poll::Ready(Err(io::ErrorKind::NotConnected.into())),
                Step::Handshake(accept) => return Pin::new(accept.as_mut()).poll(context),
                Step::PlaintextClient(refusal) => {
                    ready!(refusal.poll_refuse(context))?;
                    return Poll::Ready(Err(self.timeout_error()));
                }
                Step::Silent(stream) => {
                    let first = ready!(poll_first(stream, context))?;
                    let Step::Silent(stream) = std::mem::replace(&mut self.step, Step::Done) else {
                        continue;
                    };
                    // Uses the current certificates, not those at the time of the connection.
                    self.step = match (first, self.settings.security.config()) {
                        (None, _) | (_, None) => {
                            return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
                        }
                        (Some(HANDSHAKE), Some(config)) => {
                            let accept = TlsAcceptor::from(config).accept(stream);
                            Step::Handshake(Box::new(accept))
                        }
                        (Some(_), Some(_)) => {
                            let end = Instant::now() + REFUSAL_TIMEOUT;
                            self.end.as_mut().reset(end);
                            Step::PlaintextClient(PlaintextClient {
                                stream,
                                message: self.settings.plaintext_refusal.clone(),
                                bytes_written: 0,
                                bytes_discarded: 0,
                            })
                        }
                    };
                }
            }
        }
    }
}

impl PlaintextClient {
    /// Sends the message, and reads until the other end closes the connection. Closing it first, with unread
    /// data, could discard the message.
    fn poll_refuse(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut stream = Pin::new(&mut self.stream);
        while self.bytes_written < self.message.len() {
            let rest = &self.message[self.bytes_written..];
            self.bytes_written += ready!(stream.as_mut().poll_write(context, rest))?;
        }
        while self.bytes_discarded < DISCARDED_BYTES_MAX {
            let mut discarded = [0; 1_024];
            let mut buffer = ReadBuf::new(&mut discarded);
            ready!(stream.as_mut().poll_read(context, &mut buffer))?;
            match buffer.filled().len() {
                0 => break,
                length => self.bytes_discarded += length,
            }
        }
        Poll::Ready(Ok(()))
    }
}

/// Linux delays an acknowledgement by 40 ms, unless a response carries it. For so long, a client with Nagle's algorithm holds back its
/// next small write.
#[cfg(target_os = "linux")]
fn acknowledge_now(stream: &TcpStream) {
    // If the client has already disconnected, the first read fails.
    let _ = stream.set_quickack(true);
}

#[cfg(not(target_os = "linux"))]
const fn acknowledge_now(_: &TcpStream) {}

trait Duplex: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> Duplex for S {}

/// The first available byte. `None` at the end of the stream.
fn poll_first(stream: &TcpStream, context: &mut Context<'_>) -> Poll<io::Result<Option<u8>>> {
    let mut byte = [0; 1];
    let mut buffer = ReadBuf::new(&mut byte);
    let length = ready!(stream.poll_peek(context, &mut buffer))?;
    Poll::Ready(Ok((length > 0).then_some(byte[0])))
}

impl AsyncRead for ServerStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_stream(context))?.poll_read(context, buffer)
    }
}

impl AsyncWrite for ServerStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_stream(context))?.poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.state {
            State::Plain(stream) => Pin::new(stream).poll_flush(context),
            State::Encrypted(stream) => Pin::new(stream.as_mut()).poll_flush(context),
            // Nothing was written.
            State::Negotiation(_) | State::Broken => Poll::Ready(Ok(())),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.state {
            State::Plain(stream) => Pin::new(stream).poll_shutdown(context),
            State::Encrypted(stream) => Pin::new(stream.as_mut()).poll_shutdown(context),
            State::Negotiation(_) | State::Broken => {
                self.state = State::Broken;
                Poll::Ready(Ok(()))
            }
        }
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_stream(context))?.poll_write_vectored(context, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        // TLS gathers what is written into its own records.
        true
    }
}
