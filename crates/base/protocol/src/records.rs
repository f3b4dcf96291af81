//! Conversions of plain records and batch errors.

use flotilla_batch::{BatchError, Header};
use flotilla_types::ErrorChain;

use crate::{ApiError, v1};

/// Record header with the message id. The HTTP interface sets it, and push delivery sends it to the endpoint.
pub const MESSAGE_ID_HEADER: &str = "message-id";

/// An extension of a fetch within a node: the calling interface counts the records against the quota itself.
#[derive(Clone, Copy, Debug)]
pub struct PacedByInterface;

impl From<v1::Header> for Header {
    fn from(header: v1::Header) -> Self {
        Self {
            key: header.key,
            value: header.value,
        }
    }
}

impl From<Header> for v1::Header {
    fn from(header: Header) -> Self {
        Self {
            key: header.key,
            value: header.value,
        }
    }
}

impl From<BatchError> for ApiError {
    fn from(error: BatchError) -> Self {
        Self::new(error.code(), ErrorChain(&error).to_string())
    }
}
