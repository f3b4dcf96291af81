//! Streams fetch responses as the body of an HTTP/2 response without copying the batches.
//!
//! The generated server and client copy each message into a new buffer, twice on each side. When a consumer
//! reads old records, most of the work is copying, so this module forwards the batches in their original
//! buffers. The wire format is the standard gRPC format
//! (<https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md>).

use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use http_body::{Body, Frame};
use http_body_util::Full;
use prost::Message;
use tonic::codegen::http;
use tonic::codegen::http::header::{CONTENT_TYPE, TE};
use tonic::codegen::http::{HeaderMap, HeaderValue, Method, StatusCode, Version};
use tonic::codegen::tokio_stream::Stream;
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Request, Response, Status, Streaming};
use tonic_prost::ProstDecoder;

use super::PREFIX_BYTES;
use crate::limits::GRPC_MESSAGE_BYTES_MAX;
use crate::pieces::{Pieces, PiecesWriter};
use crate::v1::{FetchRequest, FetchResponse};

const GRPC_CONTENT_TYPE: HeaderValue = HeaderValue::from_static("application/grpc");
const NO_ENCODING: &str = "identity";

const UNCOMPRESSED: u8 = 0;
/// Small responses that are available at the same time are combined into a frame of up to this size.
const SHARED_BYTES: usize = 32 << 10;

/// Reads the request of a call.
pub async fn receive_fetch(
    request: http::Request<tonic::body::Body>,
) -> Result<Request<FetchRequest>, Status> {
    let (head, body) = request.into_parts();
    refuse_compression(&head.headers)?;
    let decoder = ProstDecoder::<FetchRequest>::default();
    let mut messages = Streaming::new_request(decoder, body, None, Some(GRPC_MESSAGE_BYTES_MAX));
    let message = messages.message().await?;
    // Reads to the end, so that the client's side of the stream is closed.
    messages.trailers().await?;
    let message = message.ok_or_else(|| Status::internal("the request has no message"))?;
    let metadata = MetadataMap::from_headers(head.headers);
    Ok(Request::from_parts(metadata, head.extensions, message))
}

/// Returns the error that the library returns for all other calls.
fn refuse_compression(headers: &HeaderMap) -> Result<(), Status> {
    let Some(encoding) = headers.get("grpc-encoding") else {
        return Ok(());
    };
    if encoding == NO_ENCODING {
        return Ok(());
    }
    let encoding = String::from_utf8_lossy(encoding.as_bytes());
    let message = format!("Content is compressed with `{encoding}` which isn't supported");
    let mut status = Status::unimplemented(message);
    let accepted = MetadataValue::from_static(NO_ENCODING);
    status
        .metadata_mut()
        .insert("grpc-accept-encoding", accepted);
    Err(status)
}

/// Creates the response to a call.
pub fn fetch_response<S>(messages: Response<S>) -> http::Response<tonic::body::Body>
where
    S: Stream<Item = Result<FetchResponse, Status>> + Send + Unpin + 'static,
{
    let (metadata, messages, _) = messages.into_parts();
    let mut response = http::Response::new(tonic::body::Body::new(FetchBody::new(messages)));
    *response.headers_mut() = metadata.into_headers();
    response
        .headers_mut()
        .insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
    response
}

struct FetchBody<S> {
    /// `None` when all responses have been taken.
    messages: Option<S>,
    /// Encoded responses that are waiting to be sent.
    pieces: Pieces,
    /// The status to send after them.
    end: Option<Status>,
}

impl<S> FetchBody<S>
where
    S: Stream<Item = Result<FetchResponse, Status>> + Unpin,
{
    const fn new(messages: S) -> Self {
        Self {
            messages: Some(messages),
            pieces: Pieces::new(),
            end: None,
        }
    }

    /// Takes the available responses, up to the size of a shared frame. HTTP/2 libraries treat many small
    /// frames as an attack.
    fn take_messages(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let mut writer = PiecesWriter::default();
        while let Some(messages) = &mut self.messages
            && writer.len() < SHARED_BYTES
        {
            match Pin::new(messages).poll_next(context) {
                Poll::Ready(Some(Ok(message))) => write_message(message, &mut writer),
                Poll::Ready(ended) => {
                    let status = ended.and_then(Result::err);
                    self.end = Some(status.unwrap_or_else(|| Status::new(Code::Ok, "")));
                    self.messages = None;
                }
                Poll::Pending if writer.is_empty() => return Poll::Pending,
                Poll::Pending => break,
            }
        }
        self.pieces = writer.finish();
        Poll::Ready(())
    }
}

impl<S> Body for FetchBody<S>
where
    S: Stream<Item = Result<FetchResponse, Status>> + Unpin,
{
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if self.pieces.is_empty() {
            ready!(self.take_messages(context));
        }
        let frame = match self.pieces.pop() {
            Some(piece) => Some(Frame::data(piece)),
            None => self
                .end
                .take()
                .map(|status| Frame::trailers(trailers(&status))),
        };
        Poll::Ready(frame.map(Ok))
    }
}

fn trailers(status: &Status) -> HeaderMap {
    let mut trailers = HeaderMap::new();
    if status.add_header(&mut trailers).is_err() {
        // Parts that cannot be encoded are omitted, but never the code.
        let code = HeaderValue::from(status.code() as i32);
        trailers.insert(Status::GRPC_STATUS, code);
    }
    trailers
}

/// Writes the message with its length prefix.
fn write_message(mut message: FetchResponse, writer: &mut PiecesWriter) {
    let out = writer.small();
    out.put_u8(UNCOMPRESSED);
    out.put_u32(message.encoded_len() as u32);
    message.encode_head(out);
    writer.push_all(std::mem::take(&mut message.batches));
}

/// Creates the request of a call to a node.
pub fn fetch_request(request: &FetchRequest) -> http::Request<tonic::body::Body> {
    let length = request.encoded_len();
    let mut body = BytesMut::with_capacity(PREFIX_BYTES + length);
    body.put_u8(UNCOMPRESSED);
    body.put_u32(length as u32);
    body.put_slice(&request.encode_to_vec());
    let mut http = http::Request::new(tonic::body::Body::new(Full::new(body.freeze())));
    *http.method_mut() = Method::POST;
    *http.version_mut() = Version::HTTP_2;
    *http.uri_mut() = http::Uri::from_static(crate::Method::FETCH.path());
    let headers = http.headers_mut();
    headers.insert(TE, HeaderValue::from_static("trailers"));
    headers.insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
    http
}

/// The responses of a call.
#[derive(Debug)]
pub struct FetchResponses {
    body: tonic::body::Body,
    /// The received part of the next message.
    received: Pieces,
    /// Length of the message, when its prefix has been received.
    length: Option<usize>,
    message_bytes_max: usize,
    /// Whether the response headers already contained the status.
    has_status: bool,
    has_ended: bool,
}

impl FetchResponses {
    /// Reads the response headers.
    pub fn open(
        response: http::Response<tonic::body::Body>,
        message_bytes_max: usize,
    ) -> Result<Self, Status> {
        let (head, body) = response.into_parts();
        let status = Status::from_header_map(&head.headers);
        if let Some(status) = &status
            && status.code() != Code::Ok
        {
            return Err(status.clone());
        }
        if head.status != StatusCode::OK {
            let message = format!(
                "the response to a gRPC call has HTTP status {}",
                head.status
            );
            return Err(match head.status {
                StatusCode::NOT_FOUND => Status::unimplemented(message),
                _ => Status::unavailable(message),
            });
        }
        Ok(Self {
            body,
            received: Pieces::new(),
            length: None,
            message_bytes_max,
            has_status: status.is_some(),
            has_ended: false,
        })
    }

    /// Returns the next response. `None` after the last one and after an error. This method is cancel-safe.
    pub async fn message(&mut self) -> Result<Option<FetchResponse>, Status> {
        if self.has_ended {
            return Ok(None);
        }
        let message = self.next().await;
        self.has_ended = !matches!(message, Ok(Some(_)));
        message
    }

    async fn next(&mut self) -> Result<Option<FetchResponse>, Status> {
        loop {
            if let Some(message) = self.take_message()? {
                return Ok(Some(message));
            }
            let frame = poll_fn(|context| Pin::new(&mut self.body).poll_frame(context)).await;
            let Some(frame) = frame.transpose()? else {
                return if self.has_status {
                    Ok(None)
                } else {
                    Err(Status::unavailable(
                        "the response stream ended without a status",
                    ))
                };
            };
            match frame.into_data() {
                Ok(data) => self.received.push(data),
                Err(frame) => return self.end(frame.trailers_ref()),
            }
        }
    }

    fn end(&self, trailers: Option<&HeaderMap>) -> Result<Option<FetchResponse>, Status> {
        let status = trailers.and_then(Status::from_header_map);
        let status = status.ok_or_else(|| Status::internal("the trailers have no status"))?;
        if status.code() != Code::Ok {
            return Err(status);
        }
        if self.received.is_empty() && self.length.is_none() {
            Ok(None)
        } else {
            Err(Status::internal("the last response is incomplete"))
        }
    }

    fn take_message(&mut self) -> Result<Option<FetchResponse>, Status> {
        let length = match self.length {
            Some(length) => length,
            None if self.received.len() < PREFIX_BYTES => return Ok(None),
            None => self.read_prefix()?,
        };
        self.length = Some(length);
        if self.received.len() < length {
            return Ok(None);
        }
        self.length = None;
        let message = FetchResponse::decode((&mut self.received).take(length))
            .map_err(|error| Status::internal(error.to_string()))?;
        Ok(Some(message))
    }

    fn read_prefix(&mut self) -> Result<usize, Status> {
        if self.received.get_u8() != UNCOMPRESSED {
            return Err(Status::internal("unexpected compressed response"));
        }
        let length = self.received.get_u32() as usize;
        if length > self.message_bytes_max {
            return Err(Status::out_of_range(format!(
                "the node's response has {length} bytes, but the limit is {}",
                self.message_bytes_max
            )));
        }
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use tonic::codegen::tokio_stream;

    use super::*;

    /// A body that comes in frames of so many bytes, with what follows them.
    struct Cut(VecDeque<Frame<Bytes>>);

    impl Body for Cut {
        type Data = Bytes;
        type Error = Infallible;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
            Poll::Ready(self.0.pop_front().map(Ok))
        }
    }

    fn message(batches: &[&'static [u8]]) -> FetchResponse {
        FetchResponse {
            partition: 3,
            next_offset: 300,
            batches: batches
                .iter()
                .map(|batch| Bytes::from_static(batch))
                .collect(),
            ..FetchResponse::default()
        }
    }

    /// What a node sends.
    fn sent(messages: Vec<Result<FetchResponse, Status>>) -> (Bytes, HeaderMap) {
        let mut body = FetchBody::new(tokio_stream::iter(messages));
        let mut context = Context::from_waker(std::task::Waker::noop());
        let mut data = BytesMut::new();
        loop {
            let Poll::Ready(Some(Ok(frame))) = Pin::new(&mut body).poll_frame(&mut context) else {
                panic!("the body waits, or ends without a status");
            };
            match frame.into_data() {
                Ok(piece) => data.put(piece),
                Err(frame) => return (data.freeze(), frame.into_trailers().unwrap()),
            }
        }
    }

    /// What a client makes of bytes that arrive so many at a time.
    fn read(
        mut data: Bytes,
        cut: usize,
        trailers: Option<HeaderMap>,
    ) -> (Vec<FetchResponse>, Result<(), Code>) {
        let mut frames = VecDeque::new();
        while !data.is_empty() {
            frames.push_back(Frame::data(data.split_to(cut.min(data.len()))));
        }
        frames.extend(trailers.map(Frame::trailers));
        let response = http::Response::new(tonic::body::Body::new(Cut(frames)));
        let mut messages = FetchResponses::open(response, 10_000).unwrap();
        let mut read = Vec::new();
        let mut context = Context::from_waker(std::task::Waker::noop());
        loop {
            match std::pin::pin!(messages.message()).poll(&mut context) {
                Poll::Ready(Ok(Some(message))) => read.push(message),
                Poll::Ready(Ok(None)) => return (read, Ok(())),
                Poll::Ready(Err(status)) => return (read, Err(status.code())),
                Poll::Pending => panic!("everything is there"),
            }
        }
    }

    #[test]
    fn responses_round_trip_with_any_frame_boundaries() {
        static LARGE: [u8; 9_000] = [7; 9_000];
        let messages = [message(&[]), message(&[b"one", &LARGE]), message(&[b"end"])];
        let (data, trailers) = sent(messages.clone().map(Ok).into());
        for cut in [1, 4, 5, 6, 1_000, 20_000] {
            let (read, end) = read(data.clone(), cut, Some(trailers.clone()));
            assert_eq!(read, messages, "{cut}");
            assert_eq!(end, Ok(()));
        }
    }

    #[test]
    fn small_responses_share_a_frame() {
        let messages = [message(&[b"one"]), message(&[b"two"])];
        let mut body = FetchBody::new(tokio_stream::iter(messages.map(Ok)));
        let mut context = Context::from_waker(std::task::Waker::noop());
        let mut frames = Vec::new();
        while let Poll::Ready(Some(Ok(frame))) = Pin::new(&mut body).poll_frame(&mut context) {
            frames.push(frame.is_data());
        }
        assert_eq!(frames, [true, false]);
    }

    #[test]
    fn encoding_matches_the_generated_message() {
        let (data, _) = sent(vec![Ok(message(&[b"one", b"two"]))]);
        let generated = message(&[b"onetwo"]).encode_to_vec();
        let prefix = [0, 0, 0, 0, generated.len() as u8];
        assert_eq!(data, [&prefix[..], &generated].concat());
    }

    #[test]
    fn error_arrives_after_the_earlier_responses() {
        let failed = Err(Status::not_found("gone"));
        let (data, trailers) = sent(vec![Ok(message(&[b"one"])), failed]);
        let (read, end) = read(data, 7, Some(trailers));
        assert_eq!(read, [message(&[b"one"])]);
        assert_eq!(end, Err(Code::NotFound));
    }

    #[test]
    fn truncated_or_oversized_responses_are_errors() {
        let (data, trailers) = sent(vec![Ok(message(&[b"one"]))]);
        for length in 1..data.len() {
            let (read, end) = read(data.slice(..length), 7, Some(trailers.clone()));
            assert_eq!((read.len(), end), (0, Err(Code::Internal)), "{length}");
        }
        assert_eq!(read(data, 7, None).1, Err(Code::Unavailable));
        let too_long = Bytes::from_static(&[0, 0, 0, 255, 255]);
        assert_eq!(read(too_long, 7, None).1, Err(Code::OutOfRange));
        let compressed = Bytes::from_static(&[1, 0, 0, 0, 0]);
        assert_eq!(read(compressed, 7, None).1, Err(Code::Internal));
    }
}
