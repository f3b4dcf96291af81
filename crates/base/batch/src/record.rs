//! A record within a batch.
//!
//! ```text
//!  length | attributes | timestamp delta | offset delta | key | value | header count | headers
//! ```
//!
//! All numbers except the attributes are zig-zag varints. Keys, values, header names and header values have a
//! length prefix, where -1 stands for null.

use bytes::Bytes;
use flotilla_types::limits::RECORD_BYTES_MAX;
use flotilla_types::{Offset, Timestamp};

use crate::cursor::Cursor;
use crate::error::RecordError;
use crate::limits::BATCH_HEADERS_MAX;
use crate::varint;

/// A consumed record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub offset: Offset,
    pub timestamp: Timestamp,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<Header>,
}

/// A header of a record: a name and a value. Names may repeat, and the order is preserved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    pub key: String,
    pub value: Option<Bytes>,
}

/// A record within an encoded batch: positions are relative, and byte fields are borrowed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RawRecord<'a> {
    /// The whole record with its length.
    pub(crate) encoded: &'a [u8],
    pub(crate) timestamp_delta: i64,
    pub(crate) offset_delta: i32,
    pub(crate) key: Option<&'a [u8]>,
    pub(crate) value: Option<&'a [u8]>,
    pub(crate) headers: RawHeaders<'a>,
}

impl<'a> RawRecord<'a> {
    /// Minimum encoded size of a record.
    pub(crate) const BYTES_MIN: usize = 7;

    #[inline(always)]
    pub(crate) fn decode(records: &mut Cursor<'a>) -> Result<Self, RecordError> {
        let start = *records;
        let mut fields = Cursor::new(records.prefixed_bytes()?);
        if fields.byte()? != 0 {
            return Err(RecordError::Attributes);
        }
        let record = Self {
            encoded: records.since(start),
            timestamp_delta: fields.varint_i64()?,
            offset_delta: fields.varint_i32()?,
            key: fields.nullable_bytes()?,
            value: fields.nullable_bytes()?,
            headers: RawHeaders::decode(&mut fields)?,
        };
        if !fields.is_at_end() {
            return Err(RecordError::TrailingBytes);
        }
        if record.payload_bytes() > RECORD_BYTES_MAX {
            return Err(RecordError::TooLarge);
        }
        Ok(record)
    }

    /// Size of key, value and headers together. The limits on record sizes apply to this value.
    pub(crate) fn payload_bytes(&self) -> usize {
        optional_len(self.key) + optional_len(self.value) + self.headers.payload_bytes
    }
}

/// The encoded headers of a [`RawRecord`], already validated.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RawHeaders<'a> {
    fields: Cursor<'a>,
    count: usize,
    payload_bytes: usize,
}

impl<'a> RawHeaders<'a> {
    pub(crate) const fn count(&self) -> usize {
        self.count
    }

    #[inline(always)]
    fn decode(fields: &mut Cursor<'a>) -> Result<Self, RecordError> {
        let count = usize::try_from(fields.varint_i32()?).map_err(|_| RecordError::HeaderCount)?;
        if count > BATCH_HEADERS_MAX {
            return Err(RecordError::HeaderCount);
        }
        let mut headers = Self {
            fields: *fields,
            count,
            payload_bytes: 0,
        };
        for _ in 0..count {
            let (key, value) = decode_header(fields)?;
            headers.payload_bytes += key.len() + optional_len(value);
        }
        Ok(headers)
    }

    /// Returns the headers as owned values that share the memory of `bytes`, which must contain them.
    pub(crate) fn to_headers(mut self, bytes: &Bytes) -> Vec<Header> {
        (0..self.count)
            .map(|_| {
                let (key, value) =
                    decode_header(&mut self.fields).expect("the headers were decoded once before");
                Header {
                    key: key.to_owned(),
                    value: value.map(|value| bytes.slice_ref(value)),
                }
            })
            .collect()
    }
}

fn decode_header<'a>(fields: &mut Cursor<'a>) -> Result<(&'a str, Option<&'a [u8]>), RecordError> {
    let key = fields.prefixed_bytes()?;
    let key = std::str::from_utf8(key).map_err(|_| RecordError::HeaderKey)?;
    Ok((key, fields.nullable_bytes()?))
}

fn optional_len(bytes: Option<&[u8]>) -> usize {
    bytes.map_or(0, <[u8]>::len)
}

/// A record to be added to a batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NewRecord<'a> {
    pub(crate) timestamp_delta: i64,
    pub(crate) offset_delta: u32,
    pub(crate) key: Option<&'a [u8]>,
    pub(crate) value: Option<&'a [u8]>,
    pub(crate) headers: &'a [Header],
}

impl NewRecord<'_> {
    /// Size of key, value and headers together, without overflow.
    pub(crate) fn payload_bytes(&self) -> usize {
        let headers = self.headers.iter().map(|header| {
            header
                .key
                .len()
                .saturating_add(optional_len(header.value.as_deref()))
        });
        [optional_len(self.key), optional_len(self.value)]
            .into_iter()
            .chain(headers)
            .fold(0, usize::saturating_add)
    }

    /// The number of bytes that [`Self::encode`] appends.
    pub(crate) fn encoded_len(&self) -> usize {
        let fields_len = self.fields_len();
        varint::encoded_len(fields_len as i64) + fields_len
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        varint::put(out, self.fields_len() as i64);
        out.push(0);
        varint::put(out, self.timestamp_delta);
        varint::put(out, self.offset_delta.into());
        put_nullable(out, self.key);
        put_nullable(out, self.value);
        varint::put(out, self.headers.len() as i64);
        for header in self.headers {
            put_nullable(out, Some(header.key.as_bytes()));
            put_nullable(out, header.value.as_deref());
        }
    }

    fn fields_len(&self) -> usize {
        let headers: usize = self
            .headers
            .iter()
            .map(|header| {
                nullable_len(Some(header.key.as_bytes())) + nullable_len(header.value.as_deref())
            })
            .sum();
        1 + varint::encoded_len(self.timestamp_delta)
            + varint::encoded_len(self.offset_delta.into())
            + nullable_len(self.key)
            + nullable_len(self.value)
            + varint::encoded_len(self.headers.len() as i64)
            + headers
    }
}

fn nullable_len(bytes: Option<&[u8]>) -> usize {
    match bytes {
        None => varint::encoded_len(-1),
        Some(bytes) => varint::encoded_len(bytes.len() as i64) + bytes.len(),
    }
}

fn put_nullable(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    match bytes {
        None => varint::put(out, -1),
        Some(bytes) => {
            varint::put(out, bytes.len() as i64);
            out.extend_from_slice(bytes);
        }
    }
}
