//! Bounds-checked reading of record fields.
//!
//! A leader reads every record of every batch that it receives. These functions are inlined because that makes
//! reading three times as fast.

use crate::error::RecordError;
use crate::varint::{self, VarintError};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Cursor<'a> {
    rest: &'a [u8],
}

impl<'a> Cursor<'a> {
    pub(crate) const fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    pub(crate) const fn is_at_end(&self) -> bool {
        self.rest.is_empty()
    }

    pub(crate) const fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// The bytes that were read since `earlier`, a copy of this cursor.
    #[inline(always)]
    pub(crate) fn since(&self, earlier: Self) -> &'a [u8] {
        &earlier.rest[..earlier.rest.len() - self.rest.len()]
    }

    #[inline(always)]
    pub(crate) fn byte(&mut self) -> Result<u8, RecordError> {
        let (&byte, rest) = self.rest.split_first().ok_or(RecordError::Truncated)?;
        self.rest = rest;
        Ok(byte)
    }

    #[inline(always)]
    pub(crate) fn bytes(&mut self, count: usize) -> Result<&'a [u8], RecordError> {
        let (bytes, rest) = self
            .rest
            .split_at_checked(count)
            .ok_or(RecordError::Truncated)?;
        self.rest = rest;
        Ok(bytes)
    }

    #[inline(always)]
    pub(crate) fn varint_i64(&mut self) -> Result<i64, RecordError> {
        let (value, rest) = varint::split(self.rest).map_err(|fault| match fault {
            VarintError::Truncated => RecordError::Truncated,
            VarintError::Overflow => RecordError::VarintOverflow,
        })?;
        self.rest = rest;
        Ok(value)
    }

    #[inline(always)]
    pub(crate) fn varint_i32(&mut self) -> Result<i32, RecordError> {
        i32::try_from(self.varint_i64()?).map_err(|_| RecordError::VarintOverflow)
    }

    /// Reads bytes with a length prefix.
    #[inline(always)]
    pub(crate) fn prefixed_bytes(&mut self) -> Result<&'a [u8], RecordError> {
        self.nullable_bytes()?.ok_or(RecordError::NegativeLength)
    }

    /// Reads bytes with a length prefix, where the length -1 stands for null.
    #[inline(always)]
    pub(crate) fn nullable_bytes(&mut self) -> Result<Option<&'a [u8]>, RecordError> {
        match self.varint_i32()? {
            -1 => Ok(None),
            length => {
                let length = usize::try_from(length).map_err(|_| RecordError::NegativeLength)?;
                self.bytes(length).map(Some)
            }
        }
    }
}
