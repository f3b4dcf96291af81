//! The primitive types of Kafka's protocol. No length is trusted before its bytes are there, which the library
//! `kafka-protocol` does not guarantee.

use bytes::{Buf, BufMut, Bytes};

use crate::limits::KAFKA_IMPORT_RESPONSE_ITEMS_MAX;

/// Why a response cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    #[error("it ends early")]
    Truncated,
    #[error("it has an impossible length, number or string")]
    Invalid,
    #[error("it has more than {KAFKA_IMPORT_RESPONSE_ITEMS_MAX} items, which is the limit")]
    TooManyItems,
}

pub(super) type Read<T> = Result<T, WireError>;

/// Flexible versions have other lengths, and tagged fields at the end of each structure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    Classic,
    Flexible,
}

/// The rest of a response.
pub(super) struct Reader {
    bytes: Bytes,
    encoding: Encoding,
    items_left: usize,
}

/// The body of a request.
pub(super) struct Writer {
    pub(super) bytes: Vec<u8>,
    encoding: Encoding,
}

impl Reader {
    pub(super) const fn new(bytes: Bytes, encoding: Encoding) -> Self {
        Self {
            bytes,
            encoding,
            items_left: KAFKA_IMPORT_RESPONSE_ITEMS_MAX,
        }
    }

    pub(super) fn take(&mut self, length: usize) -> Read<Bytes> {
        if length > self.bytes.len() {
            return Err(WireError::Truncated);
        }
        Ok(self.bytes.split_to(length))
    }

    pub(super) fn i8(&mut self) -> Read<i8> {
        Ok(self.take(1)?.get_i8())
    }

    pub(super) fn i16(&mut self) -> Read<i16> {
        Ok(self.take(2)?.get_i16())
    }

    pub(super) fn i32(&mut self) -> Read<i32> {
        Ok(self.take(4)?.get_i32())
    }

    pub(super) fn i64(&mut self) -> Read<i64> {
        Ok(self.take(8)?.get_i64())
    }

    pub(super) fn f64(&mut self) -> Read<f64> {
        Ok(self.take(8)?.get_f64())
    }

    pub(super) fn uuid(&mut self) -> Read<u128> {
        Ok(self.take(16)?.get_u128())
    }

    /// The index of a partition.
    pub(super) fn index(&mut self) -> Read<u32> {
        u32::try_from(self.i32()?).map_err(|_| WireError::Invalid)
    }

    /// `None` for a negative number, which means that the offset is unknown.
    pub(super) fn offset(&mut self) -> Read<Option<u64>> {
        Ok(u64::try_from(self.i64()?).ok())
    }

    pub(super) fn nullable_string(&mut self) -> Read<Option<String>> {
        let Some(length) = self.length(|reader| Ok(reader.i16()?.into()))? else {
            return Ok(None);
        };
        let text = String::from_utf8(self.take(length)?.to_vec());
        text.map(Some).map_err(|_| WireError::Invalid)
    }

    pub(super) fn string(&mut self) -> Read<String> {
        self.nullable_string()?.ok_or(WireError::Invalid)
    }

    /// Null counts as empty.
    pub(super) fn bytes(&mut self) -> Read<Bytes> {
        let length = self.length(Self::i32)?;
        self.take(length.unwrap_or(0))
    }

    pub(super) fn skip_numbers(&mut self) -> Read<()> {
        let count = self.length(Self::i32)?.unwrap_or(0);
        self.take(count.saturating_mul(4)).map(drop)
    }

    /// A list of structures. Null counts as empty.
    pub(super) fn list<T>(&mut self, mut fields: impl FnMut(&mut Self) -> Read<T>) -> Read<Vec<T>> {
        let count = self.length(Self::i32)?.unwrap_or(0);
        if count > self.bytes.len() {
            return Err(WireError::Truncated);
        }
        let items_left = self.items_left.checked_sub(count);
        self.items_left = items_left.ok_or(WireError::TooManyItems)?;
        let mut items = Vec::new();
        for _ in 0..count {
            items.push(fields(self)?);
            self.skip_tags()?;
        }
        Ok(items)
    }

    pub(super) fn skip_tags(&mut self) -> Read<()> {
        if self.encoding == Encoding::Flexible {
            for _ in 0..self.varint()? {
                self.varint()?;
                let length = self.varint()?;
                self.take(length)?;
            }
        }
        Ok(())
    }

    /// `None` means null.
    fn length(&mut self, classic: impl FnOnce(&mut Self) -> Read<i32>) -> Read<Option<usize>> {
        if self.encoding == Encoding::Flexible {
            return Ok(self.varint()?.checked_sub(1));
        }
        match classic(self)? {
            -1 => Ok(None),
            length => usize::try_from(length)
                .map(Some)
                .map_err(|_| WireError::Invalid),
        }
    }

    fn varint(&mut self) -> Read<usize> {
        let mut value = 0;
        for shift in (0..35).step_by(7) {
            let byte = self.take(1)?[0];
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return usize::try_from(value).map_err(|_| WireError::Invalid);
            }
        }
        Err(WireError::Invalid)
    }
}

impl Writer {
    pub(super) const fn new(encoding: Encoding) -> Self {
        Self {
            bytes: Vec::new(),
            encoding,
        }
    }

    pub(super) fn i8(&mut self, value: i8) -> &mut Self {
        self.bytes.put_i8(value);
        self
    }

    pub(super) fn i32(&mut self, value: i32) -> &mut Self {
        self.bytes.put_i32(value);
        self
    }

    pub(super) fn i64(&mut self, value: i64) -> &mut Self {
        self.bytes.put_i64(value);
        self
    }

    pub(super) fn string(&mut self, text: &str) -> &mut Self {
        match self.encoding {
            Encoding::Classic => self.bytes.put_i16(text.len() as i16),
            Encoding::Flexible => self.varint(text.len() + 1),
        }
        self.bytes.put_slice(text.as_bytes());
        self
    }

    pub(super) fn null_string(&mut self) -> &mut Self {
        match self.encoding {
            Encoding::Classic => self.bytes.put_i16(-1),
            Encoding::Flexible => self.varint(0),
        }
        self
    }

    /// The number of items of a list, or of bytes, that follow.
    pub(super) fn count(&mut self, count: usize) -> &mut Self {
        match self.encoding {
            Encoding::Classic => self.bytes.put_i32(count as i32),
            Encoding::Flexible => self.varint(count + 1),
        }
        self
    }

    pub(super) fn null_list(&mut self) -> &mut Self {
        match self.encoding {
            Encoding::Classic => self.bytes.put_i32(-1),
            Encoding::Flexible => self.varint(0),
        }
        self
    }

    /// Ends a structure.
    pub(super) fn end(&mut self) -> &mut Self {
        if self.encoding == Encoding::Flexible {
            self.varint(0);
        }
        self
    }

    fn varint(&mut self, mut value: usize) {
        while value >= 0x80 {
            self.bytes.put_u8(value as u8 | 0x80);
            value >>= 7;
        }
        self.bytes.put_u8(value as u8);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_round_trip_in_both_encodings() {
        let long = "é".repeat(200);
        for encoding in [Encoding::Classic, Encoding::Flexible] {
            let mut writer = Writer::new(encoding);
            writer.count(2).string(&long).end().null_string().end();
            let mut reader = Reader::new(writer.bytes.into(), encoding);
            let texts = reader.list(Reader::nullable_string).unwrap();
            assert_eq!(texts, [Some(long.clone()), None]);
        }
    }

    #[test]
    fn lengths_are_checked_before_memory_is_reserved() {
        let mut huge = Reader::new(vec![0x7f, 0xff, 0xff, 0xff, 0].into(), Encoding::Classic);
        assert_eq!(huge.list(Reader::i8), Err(WireError::Truncated));

        let mut writer = Writer::new(Encoding::Classic);
        writer.count(KAFKA_IMPORT_RESPONSE_ITEMS_MAX + 1);
        writer.bytes.resize(KAFKA_IMPORT_RESPONSE_ITEMS_MAX + 5, 0);
        let mut long = Reader::new(writer.bytes.into(), Encoding::Classic);
        assert_eq!(long.list(Reader::i8), Err(WireError::TooManyItems));
    }
}
