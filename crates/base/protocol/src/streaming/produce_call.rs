//! The calling side of a produce stream.

use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{BufMut, Bytes, BytesMut};
use http_body::Frame;
use prost::Message;
use tonic::body::Body;
use tonic::codegen::http::header::{CONTENT_TYPE, TE};
use tonic::codegen::tokio_stream::Stream;
use tonic::codegen::{Service, StdError, http};
use tonic::{Code, Request, Status, Streaming};
use tonic_prost::ProstDecoder;

use super::PREFIX_BYTES;
use crate::Method;
use crate::limits::GRPC_MESSAGE_BYTES_MAX;
use crate::v1::{ProduceRequest, ProduceResponse};

/// Small requests that are available at the same time are combined into a frame of up to this size.
const SHARED_BYTES: usize = 32 << 10;

struct Requests<S> {
    /// `None` after its end.
    requests: Option<S>,
}

/// Opens a produce stream, like the generated client.
pub async fn call_produce_stream<C, S>(
    mut channel: C,
    request: Request<S>,
) -> Result<Streaming<ProduceResponse>, Status>
where
    C: Service<http::Request<Body>, Response = http::Response<Body>, Error: Into<StdError>>,
    S: Stream<Item = ProduceRequest> + Send + Unpin + 'static,
{
    let (metadata, extensions, requests) = request.into_parts();
    let requests = Some(requests);
    let mut request = http::Request::new(Body::new(Requests { requests }));
    *request.method_mut() = http::Method::POST;
    *request.version_mut() = http::Version::HTTP_2;
    *request.uri_mut() = http::Uri::from_static(Method::PRODUCE_STREAM.path());
    *request.extensions_mut() = extensions;
    let headers = request.headers_mut();
    *headers = metadata.into_headers();
    headers.insert(TE, http::HeaderValue::from_static("trailers"));
    headers.insert(
        CONTENT_TYPE,
        http::HeaderValue::from_static("application/grpc"),
    );

    let failed = |error: C::Error| Status::from_error(error.into());
    poll_fn(|context| channel.poll_ready(context))
        .await
        .map_err(failed)?;
    let (head, body) = channel.call(request).await.map_err(failed)?.into_parts();
    let decoder = ProstDecoder::<ProduceResponse>::default();
    let bytes_max = Some(GRPC_MESSAGE_BYTES_MAX);
    match Status::from_header_map(&head.headers) {
        None => Ok(Streaming::new_response(
            decoder,
            body,
            head.status,
            None,
            bytes_max,
        )),
        Some(status) if status.code() == Code::Ok => Ok(Streaming::new_empty(decoder, body)),
        Some(status) => Err(status),
    }
}

impl<S: Stream<Item = ProduceRequest> + Unpin> http_body::Body for Requests<S> {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let mut encoded = BytesMut::new();
        while let Some(requests) = &mut self.requests
            && encoded.len() < SHARED_BYTES
        {
            match Pin::new(requests).poll_next(context) {
                Poll::Ready(Some(request)) => write_message(&request, &mut encoded),
                Poll::Ready(None) => self.requests = None,
                Poll::Pending if encoded.is_empty() => return Poll::Pending,
                Poll::Pending => break,
            }
        }
        Poll::Ready((!encoded.is_empty()).then(|| Ok(Frame::data(encoded.freeze()))))
    }
}

fn write_message(request: &ProduceRequest, out: &mut BytesMut) {
    let length = request.encoded_len();
    out.reserve(PREFIX_BYTES + length);
    let is_compressed = false;
    out.put_u8(is_compressed.into());
    out.put_u32(length as u32);
    let written = request.encode(out);
    written.expect("invariant: the buffer grows");
}
