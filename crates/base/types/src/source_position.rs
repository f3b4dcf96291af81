//! Positions in the source of a job, such as a place in another system's log.

use bytes::Bytes;

use crate::limits::SOURCE_POSITION_BYTES_MAX;

/// How far a batch has brought the job that appended it. Only the job can interpret it. The partition stores the
/// latest one of each job, so that the next owner knows where to continue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourcePosition(Bytes);

/// Why bytes are not a valid source position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a source position must have at most {SOURCE_POSITION_BYTES_MAX} bytes, but has {bytes}")]
pub struct SourcePositionError {
    pub bytes: usize,
}

impl SourcePosition {
    pub fn new(bytes: impl Into<Bytes>) -> Result<Self, SourcePositionError> {
        let bytes = bytes.into();
        if bytes.len() > SOURCE_POSITION_BYTES_MAX {
            return Err(SourcePositionError { bytes: bytes.len() });
        }
        Ok(Self(bytes))
    }

    pub fn as_bytes(&self) -> &Bytes {
        &self.0
    }
}
