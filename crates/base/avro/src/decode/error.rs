//! Why bytes are not a value of a schema.

use crate::limits::{AVRO_DECIMAL_BYTES_MAX, AVRO_STEPS_PER_BYTE, AVRO_VALUE_DEPTH_MAX};
use crate::path::{Path, Segment};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot decode the Avro value at {path}: {kind}")]
pub struct DecodeError {
    pub path: Path,
    pub kind: DecodeErrorKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeErrorKind {
    #[error("the data ends too early; check that it was written with this schema")]
    Truncated,
    #[error("{0} bytes follow its end; check that it was written with this schema")]
    TrailingBytes(usize),
    #[error("an integer is too large for its type")]
    IntegerOverflow,
    #[error("a boolean is {0}, not 0 or 1")]
    InvalidBoolean(u8),
    #[error("a length is negative")]
    NegativeLength,
    #[error("a string is not valid UTF-8")]
    InvalidUtf8,
    #[error("the enum has no symbol with the index {0}")]
    UnknownSymbol(i64),
    #[error("the union has no branch with the index {0}")]
    UnknownBranch(i64),
    #[error("a block of items does not have the size that it declares")]
    WrongBlockSize,
    #[error("a decimal is longer than {AVRO_DECIMAL_BYTES_MAX} bytes")]
    DecimalTooLong,
    #[error("it claims more than {AVRO_STEPS_PER_BYTE} items and fields for each of its bytes")]
    TooManyItems,
    #[error("it has more than {AVRO_VALUE_DEPTH_MAX} levels")]
    TooDeep,
    /// The value may be valid.
    #[error("its JSON is larger than {0} bytes")]
    JsonTooLarge(usize),
}

/// The error is boxed, so that a result fits into registers.
pub(super) type Decoded<T> = Result<T, Box<DecodeError>>;

impl DecodeError {
    #[cold]
    pub(super) fn inside(mut self: Box<Self>, segment: Segment) -> Box<Self> {
        self.path.prepend(segment);
        self
    }
}

impl From<DecodeErrorKind> for Box<DecodeError> {
    #[cold]
    fn from(kind: DecodeErrorKind) -> Self {
        let path = Path::default();
        Self::new(DecodeError { path, kind })
    }
}
