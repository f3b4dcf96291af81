//! Streams the changes of a replication slot.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use fallible_iterator::FallibleIterator;
use postgres_protocol::message::backend::{DataRowBody, Message};
use tokio::time::Instant;

use crate::login::{Frame, Wire, log_in, read_message, server_error};
use crate::{Lsn, PostgresError, Session, Source, quote_identifier, quote_literal, socket};

/// PostgreSQL ends a connection that is silent for `wal_sender_timeout`, by default a minute.
const STATUS_INTERVAL: Duration = Duration::from_secs(5);
/// Time zero of the protocol, 2000-01-01, in microseconds since 1970.
pub(crate) const POSTGRES_EPOCH_MICROS: i64 = 946_684_800_000_000;

#[derive(Clone, Debug)]
pub struct StartReplication<'a> {
    pub slot: &'a str,
    pub publication: &'a str,
    /// Changes of transactions that were committed before this position are not sent.
    pub start: Lsn,
    /// Also sends messages of `pg_logical_emit_message`, which needs PostgreSQL 14.
    pub messages: bool,
}

/// A connection that streams changes. They are sent again after a failure, from the latest confirmed position.
pub struct Replication {
    wire: Wire,
    confirmed: Lsn,
    received: Lsn,
    status_due: Instant,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicationEvent {
    /// A message of the output plug-in.
    Data {
        /// Where the change is in the log.
        start: Lsn,
        message: Bytes,
    },
    /// The server has sent all changes before this position.
    Reached(Lsn),
}

/// Creates a slot, and returns which transactions it leaves out because they were committed before.
pub async fn create_slot(
    source: &Source,
    session: &Session,
    name: &str,
) -> Result<String, PostgresError> {
    let mut wire = log_in(socket::open(source).await?, source).await?;
    let slot = quote_identifier(name);
    wire.query(&format!(
        "CREATE_REPLICATION_SLOT {slot} LOGICAL pgoutput EXPORT_SNAPSHOT"
    ))
    .await?;
    let mut snapshot = None;
    loop {
        let frame = wire.next().await?;
        match read_message(&frame)? {
            Some(Message::DataRow(row)) => snapshot = third_value(&row),
            Some(Message::ErrorResponse(body)) => return Err(server_error(&body)),
            Some(Message::ReadyForQuery(_)) => break,
            _ => {}
        }
    }
    let missing = || PostgresError::Protocol("the new slot has no snapshot".to_owned());
    let snapshot = quote_literal(&snapshot.ok_or_else(missing)?);
    // The snapshot exists until the connection is used again.
    session
        .execute("BEGIN TRANSACTION ISOLATION LEVEL REPEATABLE READ READ ONLY")
        .await?;
    let seen = async {
        session
            .execute(&format!("SET TRANSACTION SNAPSHOT {snapshot}"))
            .await?;
        session.value("SELECT pg_current_snapshot()").await
    };
    let seen = seen.await;
    session.execute("COMMIT").await?;
    seen?.ok_or_else(missing)
}

/// The name of the snapshot: the slot, its position, the snapshot, the plug-in.
fn third_value(row: &DataRowBody) -> Option<String> {
    let range = row.ranges().nth(2).ok().flatten().flatten()?;
    Some(String::from_utf8_lossy(&row.buffer()[range]).into_owned())
}

impl Replication {
    pub async fn start(
        source: &Source,
        start: StartReplication<'_>,
    ) -> Result<Self, PostgresError> {
        let mut wire = log_in(socket::open(source).await?, source).await?;
        let messages = if start.messages {
            ", messages 'true'"
        } else {
            ""
        };
        let publication = quote_literal(&quote_identifier(start.publication));
        let (slot, from) = (quote_identifier(start.slot), start.start);
        let command = format!(
            "START_REPLICATION SLOT {slot} LOGICAL {from} (proto_version '1', publication_names {publication}{messages})"
        );
        wire.query(&command).await?;
        loop {
            let frame = wire.next().await?;
            match read_message(&frame)? {
                // The stream has started.
                None => break,
                Some(Message::ErrorResponse(body)) => return Err(server_error(&body)),
                Some(_) => {}
            }
        }
        Ok(Self {
            wire,
            confirmed: start.start,
            received: start.start,
            status_due: Instant::now() + STATUS_INTERVAL,
        })
    }

    /// The next event. Also sends the confirmed position when it is due. Cancel safe.
    pub async fn next(&mut self) -> Result<ReplicationEvent, PostgresError> {
        loop {
            if let Some(event) = self.received()? {
                return Ok(event);
            }
            self.wire.flush().await?;
            tokio::select! {
                biased;
                frame = self.wire.next() => {
                    if let Some(event) = self.read(frame?)? {
                        return Ok(event);
                    }
                }
                () = tokio::time::sleep_until(self.status_due) => {}
            }
            if Instant::now() >= self.status_due {
                self.send_status().await?;
            }
        }
    }

    /// An event that was already received.
    pub fn received(&mut self) -> Result<Option<ReplicationEvent>, PostgresError> {
        while let Some(frame) = self.wire.received()? {
            if let Some(event) = self.read(frame)? {
                return Ok(Some(event));
            }
        }
        Ok(None)
    }

    /// Allows the server to remove the log before this position. It is sent within a few seconds.
    pub fn confirm(&mut self, position: Lsn) {
        self.confirmed = self.confirmed.max(position);
    }

    pub fn confirmed(&self) -> Lsn {
        self.confirmed
    }

    /// Sends the confirmed position now. Cancel safe.
    pub async fn send_status(&mut self) -> Result<(), PostgresError> {
        let mut message = BytesMut::with_capacity(39);
        message.put_u8(b'd');
        message.put_u32(4 + 34);
        message.put_u8(b'r');
        message.put_u64(self.received.max(self.confirmed).get());
        message.put_u64(self.confirmed.get());
        message.put_u64(self.confirmed.get());
        // The server ignores the time.
        message.put_i64(0);
        message.put_u8(0);
        self.status_due = Instant::now() + STATUS_INTERVAL;
        self.wire.send(&message).await
    }

    fn read(&mut self, frame: Frame) -> Result<Option<ReplicationEvent>, PostgresError> {
        if frame.tag != b'd' {
            return match read_message(&frame)? {
                Some(Message::ErrorResponse(body)) => Err(server_error(&body)),
                Some(Message::CopyDone | Message::CommandComplete(_)) => {
                    let source = std::io::ErrorKind::ConnectionAborted.into();
                    let host = "PostgreSQL".to_owned();
                    Err(PostgresError::Connection { host, source })
                }
                _ => Ok(None),
            };
        }
        let mut body = frame.body.freeze();
        let short = |_| PostgresError::Protocol("an incomplete replication message".to_owned());
        match body.try_get_u8().map_err(short)? {
            b'w' => {
                let start = Lsn::new(body.try_get_u64().map_err(short)?);
                let _end = body.try_get_u64().map_err(short)?;
                let _sent_at = body.try_get_i64().map_err(short)?;
                self.received = self.received.max(start);
                Ok(Some(ReplicationEvent::Data {
                    start,
                    message: body,
                }))
            }
            b'k' => {
                let end = Lsn::new(body.try_get_u64().map_err(short)?);
                let _sent_at = body.try_get_i64().map_err(short)?;
                if body.try_get_u8().map_err(short)? == 1 {
                    self.status_due = Instant::now();
                }
                self.received = self.received.max(end);
                Ok(Some(ReplicationEvent::Reached(end)))
            }
            other => Err(PostgresError::Protocol(format!(
                "a replication message of kind {other}"
            ))),
        }
    }
}
