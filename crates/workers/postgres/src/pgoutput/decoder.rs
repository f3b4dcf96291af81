//! Decodes messages of protocol version 1.

use bytes::{Buf, Bytes};
use memchr::memchr;

use super::{
    Begin, Column, Commit, LogicalMessage, Message, OldRow, Relation, RelationId, ReplicaIdentity,
};
use crate::transcoder::Transcoder;
use crate::{Lsn, Row, TransactionId, Value};

/// Time zero of the protocol, 2000-01-01, in microseconds since 1970.
pub(super) const POSTGRES_EPOCH_MICROS: i64 = 946_684_800_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error("a message of the replication stream is incomplete")]
    Incomplete,
    #[error("a message of the replication stream contains an unknown {what}: {found:?}")]
    Unknown { what: &'static str, found: char },
    #[error("a message of the replication stream contains text that is not UTF-8")]
    Text,
    #[error("a message of the replication stream is longer than expected")]
    TooLong,
}

/// Decodes a message whose text is UTF-8.
pub fn decode(message: Bytes) -> Result<Message, DecodeError> {
    decode_with(message, &Transcoder::default())
}

pub(crate) fn decode_with(message: Bytes, text: &Transcoder) -> Result<Message, DecodeError> {
    let mut fields = Fields(message, text);
    let decoded = match fields.byte()? {
        b'B' => Message::Begin(Begin {
            commit: fields.lsn()?,
            committed_at_micros: fields.time()?,
            transaction: TransactionId(fields.u32()?),
        }),
        b'C' => {
            let _flags = fields.byte()?;
            Message::Commit(Commit {
                commit: fields.lsn()?,
                end: fields.lsn()?,
                committed_at_micros: fields.time()?,
            })
        }
        b'O' => Message::Origin {
            lsn: fields.lsn()?,
            name: fields.text()?,
        },
        b'R' => Message::Relation(fields.relation()?),
        b'Y' => Message::Type {
            id: fields.u32()?,
            schema: fields.text()?,
            name: fields.text()?,
        },
        b'I' => {
            let relation = RelationId(fields.u32()?);
            fields.expect(b'N')?;
            let new = fields.row()?;
            Message::Insert { relation, new }
        }
        b'U' => fields.update()?,
        b'D' => {
            let relation = RelationId(fields.u32()?);
            let old = match fields.byte()? {
                b'K' => OldRow::Key(fields.row()?),
                b'O' => OldRow::Full(fields.row()?),
                tag => return Err(unknown("kind of row", tag)),
            };
            Message::Delete { relation, old }
        }
        b'T' => {
            let count = fields.u32()?;
            let _options = fields.byte()?;
            let relations = (0..count).map(|_| fields.u32().map(RelationId));
            Message::Truncate {
                relations: relations.collect::<Result<_, _>>()?,
            }
        }
        b'M' => fields.logical_message()?,
        tag => return Err(unknown("kind of message", tag)),
    };
    if fields.0.has_remaining() {
        return Err(DecodeError::TooLong);
    }
    Ok(decoded)
}

fn unknown(what: &'static str, found: u8) -> DecodeError {
    let found = char::from(found);
    DecodeError::Unknown { what, found }
}

/// The rest of a message, and the encoding of its text.
struct Fields<'a>(Bytes, &'a Transcoder);

impl Fields<'_> {
    fn byte(&mut self) -> Result<u8, DecodeError> {
        self.0.try_get_u8().map_err(|_| DecodeError::Incomplete)
    }

    fn u16(&mut self) -> Result<u16, DecodeError> {
        self.0.try_get_u16().map_err(|_| DecodeError::Incomplete)
    }

    fn u32(&mut self) -> Result<u32, DecodeError> {
        self.0.try_get_u32().map_err(|_| DecodeError::Incomplete)
    }

    fn lsn(&mut self) -> Result<Lsn, DecodeError> {
        let position = self.0.try_get_u64().map_err(|_| DecodeError::Incomplete);
        position.map(Lsn::new)
    }

    /// Microseconds since 1970.
    fn time(&mut self) -> Result<i64, DecodeError> {
        let since_2000 = self.0.try_get_i64().map_err(|_| DecodeError::Incomplete);
        since_2000.map(|micros| micros.saturating_add(POSTGRES_EPOCH_MICROS))
    }

    fn expect(&mut self, tag: u8) -> Result<(), DecodeError> {
        match self.byte()? {
            found if found == tag => Ok(()),
            found => Err(unknown("kind of row", found)),
        }
    }

    fn bytes(&mut self, length: usize) -> Result<Bytes, DecodeError> {
        if length > self.0.len() {
            return Err(DecodeError::Incomplete);
        }
        Ok(self.0.split_to(length))
    }

    /// A string that ends with a zero byte.
    fn text(&mut self) -> Result<String, DecodeError> {
        let length = memchr(0, &self.0).ok_or(DecodeError::Incomplete)?;
        let text = self.1.decode(self.0.split_to(length));
        self.0.advance(1);
        let text = std::str::from_utf8(&text).map_err(|_| DecodeError::Text)?;
        Ok(text.to_owned())
    }

    fn row(&mut self) -> Result<Row, DecodeError> {
        let count = self.u16()?;
        let mut values = Vec::with_capacity(count.into());
        for _ in 0..count {
            values.push(match self.byte()? {
                b'n' => Value::Null,
                b'u' => Value::Unchanged,
                b't' => {
                    let length = self.u32()? as usize;
                    let text = self.bytes(length)?;
                    Value::Text(self.1.decode(text))
                }
                tag => return Err(unknown("kind of value", tag)),
            });
        }
        Ok(Row(values))
    }

    fn update(&mut self) -> Result<Message, DecodeError> {
        let relation = RelationId(self.u32()?);
        let (old, tag) = match self.byte()? {
            b'K' => (Some(OldRow::Key(self.row()?)), self.byte()?),
            b'O' => (Some(OldRow::Full(self.row()?)), self.byte()?),
            tag => (None, tag),
        };
        if tag != b'N' {
            return Err(unknown("kind of row", tag));
        }
        let new = self.row()?;
        Ok(Message::Update { relation, old, new })
    }

    fn logical_message(&mut self) -> Result<Message, DecodeError> {
        let is_transactional = self.byte()? & 1 == 1;
        let (lsn, prefix) = (self.lsn()?, self.text()?);
        let length = self.u32()? as usize;
        Ok(Message::Logical(LogicalMessage {
            is_transactional,
            lsn,
            prefix,
            content: self.bytes(length)?,
        }))
    }

    fn relation(&mut self) -> Result<Relation, DecodeError> {
        let (id, schema, name) = (RelationId(self.u32()?), self.text()?, self.text()?);
        let replica_identity = match self.byte()? {
            b'd' => ReplicaIdentity::Default,
            b'n' => ReplicaIdentity::Nothing,
            b'f' => ReplicaIdentity::Full,
            b'i' => ReplicaIdentity::Index,
            found => return Err(unknown("replica identity", found)),
        };
        let count = self.u16()?;
        let columns = (0..count).map(|_| {
            Ok(Column {
                is_key: self.byte()? & 1 == 1,
                name: self.text()?,
                type_id: self.u32()?,
                type_modifier: self.u32()? as i32,
            })
        });
        Ok(Relation {
            columns: columns.collect::<Result<_, _>>()?,
            id,
            // The system schema pg_catalog is sent as an empty name.
            schema: if schema.is_empty() {
                "pg_catalog".to_owned()
            } else {
                schema
            },
            name,
            replica_identity,
        })
    }
}
