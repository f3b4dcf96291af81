//! A response body. It keeps the resources of the request until the client has received the body.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use axum::body::{Body, Bytes};
use flotilla_net::ConnectionHandle;
use flotilla_net::memory::budget;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use tokio::sync::OwnedSemaphorePermit;

use super::activity::InProgress;
use super::streams::Unread;

/// Maximum size of data that is passed to an HTTP/2 stream at a time. Further data remains here until the client can
/// receive it.
const PIECE_BYTES_MAX: usize = 64 << 10;
/// Smaller frames are not counted against the memory of the node.
const COUNTED_BYTES_MIN: usize = 16 << 10;

pub(crate) struct ResponseBody {
    body: Body,
    /// The remaining data of the last frame.
    rest: Bytes,
    /// Set for HTTP/2 streams.
    unread: Option<Unread>,
    connection: ConnectionHandle,
    _in_progress: InProgress,
    _permit: Option<OwnedSemaphorePermit>,
}

impl ResponseBody {
    pub(crate) fn new(
        body: Body,
        in_progress: InProgress,
        permit: Option<OwnedSemaphorePermit>,
        connection: ConnectionHandle,
    ) -> Self {
        Self {
            body,
            rest: Bytes::new(),
            unread: Unread::of_this_stream(),
            connection,
            _in_progress: in_progress,
            _permit: permit,
        }
    }
}

impl HttpBody for ResponseBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if let Some(unread) = &self.unread {
            unread.end();
        }
        let mut data = if self.rest.is_empty() {
            match ready!(Pin::new(&mut self.body).poll_frame(context)) {
                Some(Ok(frame)) => match frame.into_data() {
                    Ok(data) if data.len() < COUNTED_BYTES_MIN => data,
                    Ok(data) => budget()
                        .responses
                        .charge(data.len(), Some(&self.connection))
                        .attach(data),
                    Err(trailers) => return Poll::Ready(Some(Ok(trailers))),
                },
                ended => return Poll::Ready(ended),
            }
        } else {
            std::mem::take(&mut self.rest)
        };
        if let Some(unread) = &self.unread {
            unread.begin();
            if data.len() > PIECE_BYTES_MAX {
                self.rest = data.split_off(PIECE_BYTES_MAX);
            }
        }
        Poll::Ready(Some(Ok(Frame::data(data))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let rest = self.rest.len() as u64;
        let body = self.body.size_hint();
        let mut hint = SizeHint::new();
        hint.set_lower(body.lower() + rest);
        if let Some(upper) = body.upper() {
            hint.set_upper(upper + rest);
        }
        hint
    }
}
