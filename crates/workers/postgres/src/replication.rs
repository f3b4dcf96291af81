//! Streams the changes of a replication slot.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::time::Instant;

use crate::connection::{self, Connection, Frame, Purpose};
use crate::pgoutput::{DecodeError, Message, decode_with};
use crate::{Lsn, Notice, PostgresError, Session, Source, quote_identifier, quote_literal};

/// Number of status messages within the `quiet_timeout` of a source. They also keep the server from ending the connection after
/// `wal_sender_timeout`.
const STATUSES_PER_QUIET_TIMEOUT: u32 = 4;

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
    connection: Connection,
    confirmed: Lsn,
    received: Lsn,
    status_interval: Duration,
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
    let (mut connection, _) = connection::connect(source, Purpose::Replication).await?;
    let slot = quote_identifier(name);
    let create = format!("CREATE_REPLICATION_SLOT {slot} LOGICAL pgoutput EXPORT_SNAPSHOT");
    // The slot, its position, the snapshot, the plug-in.
    let created = connection.rows(&create).await?.pop().unwrap_or_default();
    let missing = || PostgresError::Protocol("the new slot has no snapshot".to_owned());
    let snapshot = quote_literal(created.value(2).ok_or_else(missing)?);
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

/// Lets standbys keep a copy of the slot, which needs PostgreSQL 17. Nobody may be reading the slot.
pub async fn enable_failover(source: &Source, slot: &str) -> Result<(), PostgresError> {
    let (mut connection, _) = connection::connect(source, Purpose::Replication).await?;
    let slot = quote_identifier(slot);
    let alter = format!("ALTER_REPLICATION_SLOT {slot} (FAILOVER true)");
    connection.rows(&alter).await.map(drop)
}

impl Replication {
    pub async fn start(
        source: &Source,
        start: StartReplication<'_>,
    ) -> Result<Self, PostgresError> {
        let (mut connection, _) = connection::connect(source, Purpose::Replication).await?;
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
        connection.start(&command, Frame::COPY_BOTH).await?;
        let status_interval = source.quiet_timeout / STATUSES_PER_QUIET_TIMEOUT;
        Ok(Self {
            connection,
            confirmed: start.start,
            received: start.start,
            status_interval,
            status_due: Instant::now() + status_interval,
        })
    }

    /// The next event. Also sends the confirmed position when it is due. Fails if the connection is silent. Cancel safe.
    pub async fn next(&mut self) -> Result<ReplicationEvent, PostgresError> {
        loop {
            if let Some(event) = self.received()? {
                return Ok(event);
            }
            self.connection.flush().await?;
            tokio::select! {
                biased;
                frame = self.connection.next() => {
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
        while let Some(frame) = self.connection.received()? {
            if let Some(event) = self.read(frame)? {
                return Ok(Some(event));
            }
        }
        Ok(None)
    }

    /// Decodes the message of an event, with its text in UTF-8.
    pub fn decode(&self, message: Bytes) -> Result<Message, DecodeError> {
        decode_with(message, self.connection.transcoder())
    }

    /// The warnings that the server has sent since the last call, up to the latest event.
    pub fn take_notices(&mut self) -> Vec<Notice> {
        self.connection.take_notices()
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
        // An idle server sends nothing unless it is asked to.
        let quiet_since = self.connection.quiet_since();
        let wants_response = quiet_since.is_some_and(|at| at.elapsed() >= self.status_interval);
        message.put_u8(u8::from(wants_response));
        self.status_due = Instant::now() + self.status_interval;
        self.connection.send(&message).await
    }

    fn read(&mut self, frame: Frame) -> Result<Option<ReplicationEvent>, PostgresError> {
        let mut body = match frame.tag {
            Frame::COPY_DATA => frame.body,
            Frame::ERROR => return Err(self.connection.server_error(&frame)),
            Frame::COPY_DONE | Frame::COMMAND_COMPLETE => return Err(self.connection.aborted()),
            _ => return Ok(None),
        };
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
