//! The serving side of a produce stream.
//!
//! A large message bypasses the buffer of the library: it is collected here, and the library gets an empty message in its
//! place, for which the decoder returns the large one. The library asks for more bytes only when it has decoded all that it
//! has, so the order is kept.

use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes, BytesMut};
use http_body::Frame;
use prost::Message;
use tonic::Status;
use tonic::body::Body;
use tonic::codec::{Codec, DecodeBuf, Decoder};
use tonic::codegen::http;
use tonic::server::{Grpc, StreamingService};

use super::PREFIX_BYTES;
use super::messages::{MessagePart, MessageParts};
use crate::codec::{RoomyCodec, RoomyEncoder};
use crate::limits::GRPC_MESSAGE_BYTES_MAX;
use crate::request_items;
use crate::v1::{ProduceRequest, ProduceResponse};

/// A smaller message fits into the buffer that the library allocates for every stream.
const LARGE_BYTES: usize = 8 << 10;
const EMPTY_MESSAGE: Bytes = Bytes::from_static(&[0; PREFIX_BYTES]);

/// The large message that the next empty one stands for.
#[derive(Clone, Default)]
struct Bypass(Arc<Mutex<Option<Bytes>>>);

struct BypassingBody {
    parts: MessageParts,
    bypass: Bypass,
    /// The size of the large message that is being collected, and its bytes so far.
    large: Option<(usize, BytesMut)>,
}

/// Serves the call `ProduceStream`.
pub async fn serve_produce_stream<S>(
    handler: S,
    request: http::Request<Body>,
) -> http::Response<Body>
where
    S: StreamingService<ProduceRequest, Response = ProduceResponse> + Send,
    S::ResponseStream: Send + 'static,
{
    let bypass = Bypass::default();
    let request = request.map(|body| BypassingBody {
        parts: MessageParts::new(body),
        bypass: bypass.clone(),
        large: None,
    });
    let mut grpc = Grpc::new(bypass).max_decoding_message_size(GRPC_MESSAGE_BYTES_MAX);
    grpc.streaming(handler, request).await
}

impl Bypass {
    fn replace(&self, message: Option<Bytes>) -> Option<Bytes> {
        let mut slot = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut slot, message)
    }
}

impl Codec for Bypass {
    type Encode = ProduceResponse;
    type Decode = ProduceRequest;
    type Encoder = RoomyEncoder<ProduceResponse>;
    type Decoder = Self;

    fn encoder(&mut self) -> Self::Encoder {
        RoomyCodec::<ProduceResponse, ProduceRequest>::default().encoder()
    }

    fn decoder(&mut self) -> Self {
        self.clone()
    }
}

impl Decoder for Bypass {
    type Item = ProduceRequest;
    type Error = Status;

    fn decode(&mut self, small: &mut DecodeBuf<'_>) -> Result<Option<ProduceRequest>, Status> {
        let decoded = match self.replace(None) {
            Some(large) => {
                request_items::check::<ProduceRequest>(&large).map_err(Status::out_of_range)?;
                ProduceRequest::decode(large)
            }
            None => ProduceRequest::decode(small),
        };
        decoded
            .map(Some)
            .map_err(|error| Status::internal(error.to_string()))
    }
}

impl BypassingBody {
    /// Returns the bytes for the library, if there are any.
    fn on_data(&mut self, data: Bytes) -> Option<Bytes> {
        let Some((bytes, collected)) = &mut self.large else {
            return Some(data);
        };
        let is_complete = self.parts.is_between_messages();
        let mut message = if is_complete && collected.is_empty() {
            data
        } else {
            collected.reserve(PREFIX_BYTES + *bytes - collected.len());
            collected.extend_from_slice(&data);
            is_complete.then(|| std::mem::take(collected).freeze())?
        };
        message.advance(PREFIX_BYTES);
        self.large = None;
        self.bypass.replace(Some(message));
        Some(EMPTY_MESSAGE)
    }
}

impl http_body::Body for BypassingBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        loop {
            let frame = match ready!(self.parts.poll_next(context)?) {
                Some(MessagePart::Start {
                    bytes,
                    is_compressed,
                }) => {
                    // The library refuses the other messages that are not small.
                    let is_large =
                        !is_compressed && (LARGE_BYTES..=GRPC_MESSAGE_BYTES_MAX).contains(&bytes);
                    self.large = is_large.then(|| (bytes, BytesMut::new()));
                    continue;
                }
                Some(MessagePart::Frame(frame)) => frame,
                None if self.large.take().is_some() => {
                    return Poll::Ready(Some(Err(Status::internal(
                        "the last message is incomplete",
                    ))));
                }
                None => return Poll::Ready(None),
            };
            let frame = match frame.into_data() {
                Ok(data) => self.on_data(data).map(Frame::data),
                Err(trailers) => Some(trailers),
            };
            if let Some(frame) = frame {
                return Poll::Ready(Some(Ok(frame)));
            }
        }
    }
}
