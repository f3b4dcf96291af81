//! The response of a routed call, whatever its type.

use std::any::Any;

use bytes::Bytes;
use flotilla_protocol::{ApiError, WireMessage};

/// Routes return this, so that they are compiled once instead of once for each call.
pub(super) enum AnyResponse {
    /// From the handler on this node.
    Handled(Box<dyn Any + Send>),
    /// From another node.
    Forwarded(Bytes),
}

impl AnyResponse {
    /// `R` is the response of the call that was routed.
    pub(super) fn into_message<R: WireMessage>(self) -> Result<R, ApiError> {
        match self {
            Self::Handled(response) => Ok(*response
                .downcast()
                .expect("invariant: a handler returns the response of its call")),
            Self::Forwarded(bytes) => {
                R::from_bytes(bytes).map_err(|status| ApiError::from_status(&status))
            }
        }
    }
}
