//! Errors in the encoding of a command or a state image.

use flotilla_batch::BatchError;

/// Committed bytes that cannot be decoded come from a newer release, or from damage that no checksum detected. The
/// replica must stop, because a guess would make its state differ from that of the other replicas.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    #[error("unexpected end of data in the {what}")]
    Truncated { what: &'static str },
    #[error("this release does not support format {found} of the {what}")]
    UnknownFormat { what: &'static str, found: u8 },
    #[error("this release does not support the command type {found}")]
    UnknownKind { found: u8 },
    #[error("unexpected bytes after the {what}")]
    TrailingBytes { what: &'static str },
    #[error("the {what} has an unknown structure")]
    Structure {
        what: &'static str,
        source: minicbor::decode::Error,
    },
    #[error("the {what} is inconsistent: {contradiction}")]
    Contradiction {
        what: &'static str,
        contradiction: &'static str,
    },
    #[error("the record batch of an append command is damaged")]
    Batch(#[from] BatchError),
}
