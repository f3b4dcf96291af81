//! Logs in for replication. The control connections use tokio-postgres, which does not support it.

use std::io;

use bytes::{Buf, BytesMut};
use fallible_iterator::FallibleIterator;
use postgres_protocol::authentication::{md5_hash, sasl};
use postgres_protocol::message::backend::{ErrorResponseBody, Message};
use postgres_protocol::message::frontend;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::error::SqlState;
use crate::socket::Socket;
use crate::{PostgresError, Source};

/// Settings that determine how values are written as text. `Session` uses the same.
pub(crate) const FORMATS: [(&str, &str); 6] = [
    ("client_encoding", "UTF8"),
    ("datestyle", "ISO"),
    ("intervalstyle", "postgres"),
    ("timezone", "UTC"),
    ("bytea_output", "hex"),
    ("extra_float_digits", "1"),
];

/// A message of the server: its kind, and its content without the length.
pub(crate) struct Frame {
    pub(crate) tag: u8,
    pub(crate) body: BytesMut,
}

/// A connection, and what was received but not read yet.
pub(crate) struct Wire {
    socket: Socket,
    received: BytesMut,
    /// Output that is not sent yet.
    sending: BytesMut,
    host: String,
}

/// More than PostgreSQL can put into one message.
const FRAME_BYTES_MAX: usize = 1 << 30;
const READ_BYTES: usize = 256 << 10;

impl Wire {
    pub(crate) fn new(socket: Socket, source: &Source) -> Self {
        Self {
            socket,
            received: BytesMut::new(),
            sending: BytesMut::new(),
            host: format!("{}:{}", source.host, source.port),
        }
    }

    /// A complete message that was already received.
    pub(crate) fn received(&mut self) -> Result<Option<Frame>, PostgresError> {
        let Some(header) = self.received.get(..5) else {
            return Ok(None);
        };
        let length = u32::from_be_bytes([header[1], header[2], header[3], header[4]]) as usize;
        if !(4..=FRAME_BYTES_MAX).contains(&length) {
            let message = format!("a message of {length} bytes");
            return Err(PostgresError::Protocol(message));
        }
        if self.received.len() <= length {
            return Ok(None);
        }
        let mut body = self.received.split_to(length + 1);
        let tag = body.get_u8();
        body.advance(4);
        Ok(Some(Frame { tag, body }))
    }

    /// The next message. Cancel safe.
    pub(crate) async fn next(&mut self) -> Result<Frame, PostgresError> {
        loop {
            if let Some(frame) = self.received()? {
                return Ok(frame);
            }
            self.received.reserve(READ_BYTES);
            let read = self.socket.read_buf(&mut self.received).await;
            if read.map_err(|source| self.failed(source))? == 0 {
                return Err(self.failed(io::ErrorKind::UnexpectedEof.into()));
            }
        }
    }

    /// Cancel safe: what is left is sent by the next call.
    pub(crate) async fn send(&mut self, message: &[u8]) -> Result<(), PostgresError> {
        self.sending.extend_from_slice(message);
        self.flush().await
    }

    pub(crate) async fn flush(&mut self) -> Result<(), PostgresError> {
        while !self.sending.is_empty() {
            let sent = self.socket.write_buf(&mut self.sending).await;
            sent.map_err(|source| self.failed(source))?;
        }
        let flushed = self.socket.flush().await;
        flushed.map_err(|source| self.failed(source))
    }

    pub(crate) async fn query(&mut self, text: &str) -> Result<(), PostgresError> {
        let mut message = BytesMut::new();
        frontend::query(text, &mut message).map_err(invalid)?;
        self.send(&message).await
    }

    fn failed(&self, source: io::Error) -> PostgresError {
        PostgresError::Connection {
            host: self.host.clone(),
            source,
        }
    }
}

/// Starts a session that can stream the changes of its database.
pub(crate) async fn log_in(socket: Socket, source: &Source) -> Result<Wire, PostgresError> {
    let mut wire = Wire::new(socket, source);
    let parameters = [
        ("user", source.user.as_str()),
        ("database", source.database.as_str()),
        ("replication", "database"),
        ("application_name", source.application.as_str()),
    ];
    let mut message = BytesMut::new();
    frontend::startup_message(parameters.into_iter().chain(FORMATS), &mut message)
        .map_err(invalid)?;
    wire.send(&message).await?;
    let mut login = Login {
        source,
        scram: None,
    };
    loop {
        let frame = wire.next().await?;
        message.clear();
        match read_message(&frame)? {
            Some(Message::ErrorResponse(body)) => return Err(server_error(&body)),
            Some(Message::ReadyForQuery(_)) => return Ok(wire),
            Some(request) => login.respond(request, &mut message)?,
            None => {}
        }
        if !message.is_empty() {
            wire.send(&message).await?;
        }
    }
}

struct Login<'a> {
    source: &'a Source,
    scram: Option<sasl::ScramSha256>,
}

impl Login<'_> {
    /// Writes the response to an authentication request. Ignores other messages.
    fn respond(&mut self, request: Message, response: &mut BytesMut) -> Result<(), PostgresError> {
        match request {
            Message::AuthenticationCleartextPassword => {
                frontend::password_message(self.password()?.as_bytes(), response).map_err(invalid)
            }
            Message::AuthenticationMd5Password(body) => {
                let (user, password) = (self.source.user.as_bytes(), self.password()?.as_bytes());
                let hash = md5_hash(user, password, body.salt());
                frontend::password_message(hash.as_bytes(), response).map_err(invalid)
            }
            Message::AuthenticationSasl(body) => {
                let mechanisms = body.mechanisms().map(|name| Ok(name.to_owned()));
                let mechanisms: Vec<_> = mechanisms.collect().map_err(invalid)?;
                if !mechanisms.iter().any(|name| name == sasl::SCRAM_SHA_256) {
                    let method = "an unknown SASL mechanism";
                    return Err(PostgresError::Authentication { method });
                }
                let binding = sasl::ChannelBinding::unsupported();
                let scram = sasl::ScramSha256::new(self.password()?.as_bytes(), binding);
                let scram = self.scram.insert(scram);
                frontend::sasl_initial_response(sasl::SCRAM_SHA_256, scram.message(), response)
                    .map_err(invalid)
            }
            Message::AuthenticationSaslContinue(body) => {
                let scram = self.scram.as_mut().ok_or_else(out_of_order)?;
                scram.update(body.data()).map_err(invalid)?;
                frontend::sasl_response(scram.message(), response).map_err(invalid)
            }
            Message::AuthenticationSaslFinal(body) => {
                let scram = self.scram.as_mut().ok_or_else(out_of_order)?;
                scram.finish(body.data()).map_err(invalid)
            }
            Message::AuthenticationGss
            | Message::AuthenticationSspi
            | Message::AuthenticationKerberosV5 => {
                Err(PostgresError::Authentication { method: "GSSAPI" })
            }
            _ => Ok(()),
        }
    }

    fn password(&self) -> Result<&str, PostgresError> {
        let password = self.source.password.as_deref();
        password.ok_or(PostgresError::NoPassword)
    }
}

/// `None` for kinds of messages that only replication has.
pub(crate) fn read_message(frame: &Frame) -> Result<Option<Message>, PostgresError> {
    const COPY_BOTH: u8 = b'W';
    if frame.tag == COPY_BOTH {
        return Ok(None);
    }
    let mut bytes = BytesMut::with_capacity(frame.body.len() + 5);
    bytes.extend_from_slice(&[frame.tag]);
    bytes.extend_from_slice(&(frame.body.len() as u32 + 4).to_be_bytes());
    bytes.extend_from_slice(&frame.body);
    Message::parse(&mut bytes).map_err(invalid)
}

pub(crate) fn server_error(body: &ErrorResponseBody) -> PostgresError {
    let (mut state, mut message, mut detail) = (String::new(), String::new(), None);
    let mut fields = body.fields();
    while let Ok(Some(field)) = fields.next() {
        let text = String::from_utf8_lossy(field.value_bytes()).into_owned();
        match field.type_() {
            b'C' => state = text,
            b'M' => message = text,
            b'D' => detail = Some(text),
            _ => {}
        }
    }
    PostgresError::Server {
        state: SqlState(state),
        message,
        detail,
    }
}

fn out_of_order() -> PostgresError {
    PostgresError::Protocol("an answer to a question that was not asked".to_owned())
}

fn invalid(error: io::Error) -> PostgresError {
    PostgresError::Protocol(error.to_string())
}
