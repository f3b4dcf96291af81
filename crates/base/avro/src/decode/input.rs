//! Reads integers and byte strings from the front of a slice.

use super::error::{DecodeErrorKind, Decoded};

pub(super) struct Input<'a>(pub(super) &'a [u8]);

impl<'a> Input<'a> {
    pub(super) fn remaining(&self) -> usize {
        self.0.len()
    }

    #[inline(always)]
    pub(super) fn long(&mut self) -> Decoded<i64> {
        let zigzag = match self.0 {
            [byte @ ..0x80, rest @ ..] => {
                self.0 = rest;
                u64::from(*byte)
            }
            _ => self.wide_varint()?,
        };
        Ok((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed())
    }

    /// Java reads at most five bytes for an int, even if the others are padding.
    #[inline(always)]
    pub(super) fn int(&mut self) -> Decoded<i64> {
        let before = self.remaining();
        let value = self.long()?;
        if i32::try_from(value).is_err() || before - self.remaining() > 5 {
            return Err(DecodeErrorKind::IntegerOverflow.into());
        }
        Ok(value)
    }

    #[inline]
    fn wide_varint(&mut self) -> Decoded<u64> {
        let mut value = 0;
        for (index, &byte) in self.0.iter().take(10).enumerate() {
            if index == 9 && byte > 1 {
                return Err(DecodeErrorKind::IntegerOverflow.into());
            }
            value |= u64::from(byte & 0x7f) << (7 * index);
            if byte < 0x80 {
                self.0 = &self.0[index + 1..];
                return Ok(value);
            }
        }
        Err(DecodeErrorKind::Truncated.into())
    }

    #[inline(always)]
    pub(super) fn length(&mut self) -> Decoded<usize> {
        usize::try_from(self.long()?).map_err(|_| DecodeErrorKind::NegativeLength.into())
    }

    #[inline(always)]
    pub(super) fn take(&mut self, size: usize) -> Decoded<&'a [u8]> {
        let (taken, rest) = self
            .0
            .split_at_checked(size)
            .ok_or(DecodeErrorKind::Truncated)?;
        self.0 = rest;
        Ok(taken)
    }

    #[inline(always)]
    pub(super) fn array<const N: usize>(&mut self) -> Decoded<[u8; N]> {
        let (taken, rest) = self
            .0
            .split_first_chunk()
            .ok_or(DecodeErrorKind::Truncated)?;
        self.0 = rest;
        Ok(*taken)
    }

    #[inline(always)]
    pub(super) fn bytes(&mut self) -> Decoded<&'a [u8]> {
        let size = self.length()?;
        self.take(size)
    }
}
