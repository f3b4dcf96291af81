//! The HTTP route of the `Fetch` service. It behaves like the generated server, except that the responses of
//! the `Fetch` call, which are large, are sent in the pieces in which they were read, without copying.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use flotilla_protocol::v1::fetch_server::{Fetch, FetchServer};
use flotilla_protocol::{FETCH_PATH, fetch_response, read_fetch_request};
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, http};
use tonic::metadata::MetadataMap;
use tonic::server::NamedService;
use tonic::{Request, Status};

use super::fetch::FetchResponses;
use crate::limits::GRPC_RECEIVED_BYTES_DEFAULT;

const ENCODING: &str = "grpc-encoding";

/// Has the constructors of the generated server, which it wraps.
pub(crate) struct FetchRoute<T> {
    service: Arc<T>,
    generated: FetchServer<T>,
    request_bytes_max: usize,
}

impl<T> FetchRoute<T> {
    pub(crate) fn new(service: T) -> Self {
        let service = Arc::new(service);
        Self {
            generated: FetchServer::from_arc(Arc::clone(&service)),
            service,
            request_bytes_max: GRPC_RECEIVED_BYTES_DEFAULT,
        }
    }

    pub(crate) fn max_decoding_message_size(self, bytes: usize) -> Self {
        Self {
            service: self.service,
            generated: self.generated.max_decoding_message_size(bytes),
            request_bytes_max: bytes,
        }
    }
}

impl<T> Clone for FetchRoute<T> {
    fn clone(&self) -> Self {
        Self {
            service: Arc::clone(&self.service),
            generated: self.generated.clone(),
            request_bytes_max: self.request_bytes_max,
        }
    }
}

impl<T> NamedService for FetchRoute<T> {
    const NAME: &'static str = FetchServer::<T>::NAME;
}

impl<T: Fetch<FetchStream = FetchResponses>> Service<http::Request<Body>> for FetchRoute<T> {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        // The generated server returns the error for compressed requests.
        if request.uri().path() != FETCH_PATH || request.headers().contains_key(ENCODING) {
            return self.generated.call(request);
        }
        let (service, bytes_max) = (Arc::clone(&self.service), self.request_bytes_max);
        Box::pin(async move {
            let response = fetch(&*service, request, bytes_max).await;
            Ok(response.unwrap_or_else(Status::into_http))
        })
    }
}

async fn fetch(
    service: &impl Fetch<FetchStream = FetchResponses>,
    request: http::Request<Body>,
    bytes_max: usize,
) -> Result<http::Response<Body>, Status> {
    let (head, body) = request.into_parts();
    let message = read_fetch_request(body, bytes_max).await?;
    let metadata = MetadataMap::from_headers(head.headers);
    let request = Request::from_parts(metadata, head.extensions, message);
    Ok(fetch_response(service.fetch(request).await?))
}
