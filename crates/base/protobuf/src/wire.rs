//! The wire format: tags, varints and lengths. It knows no schema.

use crate::error::WireError;
use crate::limits::PROTOBUF_GROUP_DEPTH_MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WireType {
    Varint = 0,
    Fixed64 = 1,
    Delimited = 2,
    GroupStart = 3,
    GroupEnd = 4,
    Fixed32 = 5,
}

/// A value before its type gives it a meaning.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Raw<'a> {
    Bits(u64),
    /// What follows a length, or the fields of a group.
    Bytes(&'a [u8]),
}

impl<'a> Raw<'a> {
    /// The zero value of every type.
    pub(crate) const ZERO: Self = Self::Bits(0);

    pub(crate) fn bits(self) -> u64 {
        match self {
            Self::Bits(bits) => bits,
            Self::Bytes(_) => 0,
        }
    }

    pub(crate) fn bytes(self) -> &'a [u8] {
        match self {
            Self::Bits(_) => &[],
            Self::Bytes(bytes) => bytes,
        }
    }
}

/// One occurrence of a field.
pub(crate) struct WireField<'a> {
    pub(crate) number: u32,
    pub(crate) wire_type: WireType,
    pub(crate) value: Raw<'a>,
}

pub(crate) struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    pub(crate) fn rest(&self) -> &'a [u8] {
        self.rest
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    #[inline]
    pub(crate) fn field(&mut self) -> Result<WireField<'a>, WireError> {
        let (number, wire_type) = self.tag()?;
        let value = if wire_type == WireType::GroupStart {
            Raw::Bytes(self.group(number, 1)?)
        } else {
            self.value(wire_type)?
        };
        Ok(WireField {
            number,
            wire_type,
            value,
        })
    }

    /// Reads a value that is not a group.
    #[inline]
    pub(crate) fn value(&mut self, wire_type: WireType) -> Result<Raw<'a>, WireError> {
        match wire_type {
            WireType::Varint => self.varint().map(Raw::Bits),
            WireType::Fixed64 => Ok(Raw::Bits(u64::from_le_bytes(self.array()?))),
            WireType::Fixed32 => Ok(Raw::Bits(u32::from_le_bytes(self.array()?).into())),
            WireType::Delimited => {
                let length = usize::try_from(self.varint()?).unwrap_or(usize::MAX);
                let bytes = self.rest.split_off(..length);
                bytes.map(Raw::Bytes).ok_or(WireError::Truncated)
            }
            WireType::GroupStart | WireType::GroupEnd => Err(WireError::UnmatchedGroup),
        }
    }

    #[inline]
    pub(crate) fn varint(&mut self) -> Result<u64, WireError> {
        let mut value = 0;
        let mut shift = 0;
        while shift < u64::BITS {
            let byte = *self.rest.split_off_first().ok_or(WireError::Truncated)?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
            shift += 7;
        }
        Err(WireError::LongVarint)
    }

    #[inline]
    fn tag(&mut self) -> Result<(u32, WireType), WireError> {
        let tag = u32::try_from(self.varint()?).map_err(|_| WireError::InvalidTag)?;
        let wire_type = match tag & 7 {
            0 => WireType::Varint,
            1 => WireType::Fixed64,
            2 => WireType::Delimited,
            3 => WireType::GroupStart,
            4 => WireType::GroupEnd,
            5 => WireType::Fixed32,
            _ => return Err(WireError::InvalidTag),
        };
        match tag >> 3 {
            0 => Err(WireError::InvalidTag),
            number => Ok((number, wire_type)),
        }
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], WireError> {
        let (array, rest) = self.rest.split_first_chunk().ok_or(WireError::Truncated)?;
        self.rest = rest;
        Ok(*array)
    }

    /// A group has no length, so each level around a byte reads it once more. The limit on depth bounds that.
    fn group(&mut self, number: u32, depth: usize) -> Result<&'a [u8], WireError> {
        if depth > PROTOBUF_GROUP_DEPTH_MAX {
            return Err(WireError::DeepGroups);
        }
        let start = self.rest;
        loop {
            let length = start.len() - self.rest.len();
            match self.tag()? {
                (ended, WireType::GroupEnd) if ended == number => return Ok(&start[..length]),
                (inner, WireType::GroupStart) => {
                    self.group(inner, depth + 1)?;
                }
                (_, wire_type) => {
                    self.value(wire_type)?;
                }
            }
        }
    }
}

pub(crate) fn write_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

pub(crate) fn write_tag(out: &mut Vec<u8>, number: u32, wire_type: WireType) {
    write_varint(out, u64::from(number) << 3 | wire_type as u64);
}

/// Writes a value without a tag.
pub(crate) fn write_value(out: &mut Vec<u8>, wire_type: WireType, value: Raw<'_>) {
    match wire_type {
        WireType::Varint => write_varint(out, value.bits()),
        WireType::Fixed64 => out.extend(value.bits().to_le_bytes()),
        WireType::Fixed32 => out.extend((value.bits() as u32).to_le_bytes()),
        WireType::Delimited => {
            write_varint(out, value.bytes().len() as u64);
            out.extend(value.bytes());
        }
        WireType::GroupStart | WireType::GroupEnd => out.extend(value.bytes()),
    }
}

pub(crate) fn write_field(out: &mut Vec<u8>, number: u32, wire_type: WireType, value: Raw<'_>) {
    write_tag(out, number, wire_type);
    write_value(out, wire_type, value);
    if wire_type == WireType::GroupStart {
        write_tag(out, number, WireType::GroupEnd);
    }
}

pub(crate) fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)) as u64
}

pub(crate) fn unzigzag(bits: u64) -> i64 {
    (bits >> 1) as i64 ^ -((bits & 1) as i64)
}
