//! How a key or a value names its schema, as Confluent's serializers write it.
//!
//! ```text
//!   0, id (4 bytes, big-endian)  ┐
//!                                ├─ message indexes (only Protobuf) ─ body
//!   1, GUID (16 bytes)           ┘
//! ```
//!
//! Everything before the body is the value of a header. With an id, it can also be the beginning of the payload.

use std::fmt;

use flotilla_types::{SchemaGuid, SchemaId};

const ID_MAGIC: u8 = 0;
const GUID_MAGIC: u8 = 1;

/// How a record names its schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SchemaKey {
    Id(SchemaId),
    Guid(SchemaGuid),
}

/// A key or a value, with the schema that it names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Framed<'a> {
    pub schema: SchemaKey,
    indexes: Option<&'a [u8]>,
    body: &'a [u8],
}

/// The key or the value names no schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FramingError {
    #[error(
        "it does not begin with the id of a schema: write it with a serializer for the schema registry"
    )]
    Prefix,
    #[error(
        "its header has neither the id nor the GUID of a schema: write it with a serializer for the schema registry"
    )]
    Header,
}

impl<'a> Framed<'a> {
    /// The encoded message indexes and the message of a Protobuf payload.
    pub(crate) fn protobuf_parts(
        &self,
    ) -> Result<(&'a [u8], &'a [u8]), flotilla_protobuf::DecodeError> {
        match self.indexes {
            Some(indexes) => Ok((indexes, self.body)),
            None => flotilla_protobuf::split_indexes(self.body),
        }
    }

    /// `header` is the value of the last header with [`Part::header_name`](crate::Part::header_name). It takes precedence.
    pub fn parse(payload: &'a [u8], header: Option<&'a [u8]>) -> Result<Self, FramingError> {
        let Some(header) = header else {
            // Serializers write a GUID only into headers.
            let Some((schema @ SchemaKey::Id(_), body)) = split_key(payload) else {
                return Err(FramingError::Prefix);
            };
            return Ok(Self {
                schema,
                indexes: None,
                body,
            });
        };
        let (schema, indexes) = split_key(header).ok_or(FramingError::Header)?;
        Ok(Self {
            schema,
            indexes: Some(indexes),
            body: payload,
        })
    }

    /// The payload without its prefix. It begins with Protobuf's message indexes, unless a header has them.
    pub const fn body(&self) -> &'a [u8] {
        self.body
    }

    /// The rest of the header, if the schema is named there.
    pub(crate) const fn indexes(&self) -> Option<&'a [u8]> {
        self.indexes
    }
}

impl fmt::Display for SchemaKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => id.fmt(f),
            Self::Guid(guid) => guid.fmt(f),
        }
    }
}

/// The beginning of a payload that names the schema with this id.
pub const fn prefix(id: SchemaId) -> [u8; 5] {
    let id = id.get().to_be_bytes();
    [ID_MAGIC, id[0], id[1], id[2], id[3]]
}

fn split_key(bytes: &[u8]) -> Option<(SchemaKey, &[u8])> {
    match bytes.split_first()? {
        (&ID_MAGIC, rest) => {
            let (id, rest) = rest.split_first_chunk()?;
            Some((SchemaKey::Id(SchemaId::new(u32::from_be_bytes(*id))), rest))
        }
        (&GUID_MAGIC, rest) => {
            let (guid, rest) = rest.split_first_chunk()?;
            Some((SchemaKey::Guid(SchemaGuid::from_bytes(*guid)), rest))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn header_takes_precedence_and_leaves_the_payload_whole() {
        let header = [&[1], &[7; 16][..], &[0]].concat();
        let framed = Framed::parse(b"\0\0\0\0\x09", Some(&header)).unwrap();
        assert_eq!(
            framed.schema,
            SchemaKey::Guid(SchemaGuid::from_bytes([7; 16]))
        );
        assert_eq!(framed.indexes(), Some(&[0][..]));
        assert_eq!(framed.body(), b"\0\0\0\0\x09");
    }

    #[test]
    fn short_frames_and_other_magic_bytes_are_refused() {
        for bytes in [&b""[..], b"\0\0\0\x01", &[1; 16], &[2; 20], br#"{"id":1}"#] {
            assert_eq!(Framed::parse(bytes, None), Err(FramingError::Prefix));
            let framed = Framed::parse(b"\0\0\0\0\x01", Some(bytes));
            assert_eq!(framed, Err(FramingError::Header));
        }
    }

    proptest! {
        #[test]
        fn prefix_round_trips(id: u32, body in vec(any::<u8>(), 0..8)) {
            let payload = [&prefix(SchemaId::new(id))[..], &body].concat();
            let framed = Framed::parse(&payload, None).unwrap();
            prop_assert_eq!(framed.schema, SchemaKey::Id(SchemaId::new(id)));
            prop_assert_eq!(framed.body(), body);
        }
    }
}
