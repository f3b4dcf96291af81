//! Reads the fields of a request. No length is trusted before its bytes are there.

use bytes::{Buf, Bytes};

use self::ReadError::Malformed;
use crate::limits::KAFKA_REQUEST_ITEMS_MAX;

/// Why a request cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ReadError {
    /// The request ends early, or has a length that is impossible.
    #[error("the request does not follow Kafka's protocol")]
    Malformed,
    #[error(
        "the lists of the request have more than {KAFKA_REQUEST_ITEMS_MAX} items, which is the limit"
    )]
    TooManyItems,
}

/// Kafka accepts no longer string. A replacement character takes three times the memory of its byte.
const STRING_BYTES_MAX: usize = i16::MAX as usize;

pub(crate) type Read<T> = Result<T, ReadError>;

/// The rest of a request. Flexible versions have other lengths, and tagged fields at the end of each structure.
#[derive(Clone, Debug)]
pub(crate) struct Reader {
    bytes: Bytes,
    is_flexible: bool,
    items_left: usize,
}

impl Reader {
    pub(crate) const fn new(bytes: Bytes) -> Self {
        Self {
            bytes,
            is_flexible: false,
            items_left: KAFKA_REQUEST_ITEMS_MAX,
        }
    }

    pub(crate) const fn set_flexible(&mut self, is_flexible: bool) {
        self.is_flexible = is_flexible;
    }

    fn take(&mut self, length: usize) -> Read<Bytes> {
        if length > self.bytes.len() {
            return Err(Malformed);
        }
        Ok(self.bytes.split_to(length))
    }

    pub(crate) fn i8(&mut self) -> Read<i8> {
        Ok(self.take(1)?.get_i8())
    }

    pub(crate) fn bool(&mut self) -> Read<bool> {
        Ok(self.i8()? != 0)
    }

    pub(crate) fn i16(&mut self) -> Read<i16> {
        Ok(self.take(2)?.get_i16())
    }

    pub(crate) fn i32(&mut self) -> Read<i32> {
        Ok(self.take(4)?.get_i32())
    }

    /// An `i32` that should not be negative. A negative one is greater than every valid value.
    pub(crate) fn u32(&mut self) -> Read<u32> {
        Ok(self.take(4)?.get_u32())
    }

    pub(crate) fn i64(&mut self) -> Read<i64> {
        Ok(self.take(8)?.get_i64())
    }

    pub(crate) fn f64(&mut self) -> Read<f64> {
        Ok(self.take(8)?.get_f64())
    }

    pub(crate) fn uuid(&mut self) -> Read<u128> {
        Ok(self.take(16)?.get_u128())
    }

    fn unsigned_varint(&mut self) -> Read<usize> {
        let mut value = 0;
        for shift in (0..35).step_by(7) {
            let byte = self.take(1)?[0];
            value |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return usize::try_from(value).map_err(|_| Malformed);
            }
        }
        Err(Malformed)
    }

    /// `None` means null.
    fn length(&mut self, old: impl FnOnce(&mut Self) -> Read<i32>) -> Read<Option<usize>> {
        if self.is_flexible {
            return Ok(self.unsigned_varint()?.checked_sub(1));
        }
        match old(self)? {
            -1 => Ok(None),
            length => usize::try_from(length).map(Some).map_err(|_| Malformed),
        }
    }

    pub(crate) fn nullable_string(&mut self) -> Read<Option<String>> {
        let Some(length) = self.length(|reader| Ok(reader.i16()?.into()))? else {
            return Ok(None);
        };
        // As in Kafka, bytes that are not UTF-8 become replacement characters.
        let bytes = self.take(length)?;
        if length > STRING_BYTES_MAX && std::str::from_utf8(&bytes).is_err() {
            return Err(Malformed);
        }
        Ok(Some(String::from_utf8_lossy(&bytes).into_owned()))
    }

    pub(crate) fn string(&mut self) -> Read<String> {
        self.nullable_string()?.ok_or(Malformed)
    }

    pub(crate) fn nullable_bytes(&mut self) -> Read<Option<Bytes>> {
        let length = self.length(Self::i32)?;
        length.map(|length| self.take(length)).transpose()
    }

    pub(crate) fn bytes(&mut self) -> Read<Bytes> {
        Ok(self.nullable_bytes()?.unwrap_or_default())
    }

    pub(crate) fn nullable_array<T>(
        &mut self,
        mut item: impl FnMut(&mut Self) -> Read<T>,
    ) -> Read<Option<Vec<T>>> {
        let Some(length) = self.length(Self::i32)? else {
            return Ok(None);
        };
        // Every item has at least one byte.
        if length > self.bytes.len() {
            return Err(Malformed);
        }
        self.items_left = self
            .items_left
            .checked_sub(length)
            .ok_or(ReadError::TooManyItems)?;
        (0..length)
            .map(|_| item(self))
            .collect::<Read<_>>()
            .map(Some)
    }

    pub(crate) fn array<T>(&mut self, item: impl FnMut(&mut Self) -> Read<T>) -> Read<Vec<T>> {
        Ok(self.nullable_array(item)?.unwrap_or_default())
    }

    /// A list of structures, each of which is ended after `fields`.
    pub(crate) fn structures<T>(
        &mut self,
        mut fields: impl FnMut(&mut Self) -> Read<T>,
    ) -> Read<Vec<T>> {
        self.array(|reader| {
            let structure = fields(reader)?;
            reader.end()?;
            Ok(structure)
        })
    }

    /// Ends a structure: skips its tagged fields, all of which are optional.
    pub(crate) fn end(&mut self) -> Read<()> {
        if self.is_flexible {
            for _ in 0..self.unsigned_varint()? {
                self.unsigned_varint()?;
                let length = self.unsigned_varint()?;
                self.take(length)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn lengths_without_their_bytes_are_refused() {
        for (bytes, is_flexible) in [
            (&[0x7f, 0xff, 0xff, 0xff, 0][..], false),
            (&[0xff, 0xff, 0xff, 0xff, 0x0f, 0], true),
            (&[0xff, 0xff, 0xff, 0xff, 0xff, 0xff], true),
            (&[0x80, 0, 0, 0, 0], false),
        ] {
            let mut reader = Reader::new(Bytes::from_static(bytes));
            reader.set_flexible(is_flexible);
            assert_eq!(reader.clone().nullable_bytes(), Err(Malformed));
            assert_eq!(reader.array(Reader::i8), Err(Malformed));
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_cause_no_panic(bytes in prop::collection::vec(any::<u8>(), 0..60), is_flexible: bool) {
            let mut reader = Reader::new(bytes.into());
            reader.set_flexible(is_flexible);
            let _ = reader.clone().array(|reader| {
                let name = reader.nullable_string()?;
                reader.end()?;
                Ok(name)
            });
            let _ = reader.nullable_bytes();
        }
    }
}
