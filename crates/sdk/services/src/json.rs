//! Payloads in JSON.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{BoxError, CallError, IntoPayload, Message, ServiceError, ServiceType};

/// A reply that is written as JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Json<T>(pub T);

/// Messages with a payload in JSON.
pub trait JsonPayload: Sized {
    fn json(to: &str, message_type: &str, payload: &impl Serialize) -> Result<Self, CallError>;

    /// Fails with the code `INVALID_PAYLOAD`. If a handler returns this error, its message is not tried again.
    fn parse<T: DeserializeOwned>(&self) -> Result<T, ServiceError>;
}

impl JsonPayload for Message {
    fn json(to: &str, message_type: &str, payload: &impl Serialize) -> Result<Self, CallError> {
        Ok(Self::new(
            ServiceType::parse(to)?,
            message_type,
            serde_json::to_vec(payload)?,
        ))
    }

    fn parse<T: DeserializeOwned>(&self) -> Result<T, ServiceError> {
        serde_json::from_slice(&self.payload).map_err(|error| {
            let message = format!("cannot read the payload of {}: {error}", self.message_type);
            ServiceError::new(ServiceError::INVALID_PAYLOAD, message)
        })
    }
}

impl<T: Serialize> IntoPayload for Json<T> {
    fn into_payload(self) -> Result<Bytes, BoxError> {
        Ok(serde_json::to_vec(&self.0)?.into())
    }
}
