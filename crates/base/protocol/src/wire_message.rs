//! Converts requests and responses to bytes and back.

use bytes::Bytes;
use prost::Message;
use tonic::{Response, Status};

use crate::request_items;

/// The request or response of a unary call.
///
/// The methods of [`Message`] are generic, so each crate that calls them compiles them again. These are compiled once.
pub trait WireMessage: Sized + Send + 'static {
    fn to_bytes(&self) -> Bytes;

    /// Fields of the type `bytes` share the buffer. A request with too many items is refused before memory is allocated for them.
    fn from_bytes(bytes: Bytes) -> Result<Self, Status>;
}

/// Decodes the message of a response, and keeps its headers.
pub fn decode_response<M: WireMessage>(response: Response<Bytes>) -> Result<Response<M>, Status> {
    let (metadata, bytes, extensions) = response.into_parts();
    let message = M::from_bytes(bytes)?;
    Ok(Response::from_parts(metadata, message, extensions))
}

pub(crate) fn decode<M: Message + Default>(mut bytes: Bytes) -> Result<M, Status> {
    request_items::check::<M>(&bytes).map_err(Status::out_of_range)?;
    M::decode(&mut bytes).map_err(|error| Status::internal(error.to_string()))
}

/// The generated code calls this for each message.
macro_rules! implement {
    ($message:ty) => {
        impl $crate::WireMessage for $message {
            fn to_bytes(&self) -> ::bytes::Bytes {
                ::prost::Message::encode_to_vec(self).into()
            }

            fn from_bytes(bytes: ::bytes::Bytes) -> Result<Self, ::tonic::Status> {
                $crate::wire_message::decode(bytes)
            }
        }
    };
}

pub(crate) use implement;
