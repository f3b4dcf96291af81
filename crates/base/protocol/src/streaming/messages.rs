//! Finds the boundaries of the messages in the body of a gRPC call, without decoding or copying them.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use http_body::{Body, Frame};
use tonic::Status;

use super::PREFIX_BYTES;
use crate::pieces::Pieces;

/// A body, divided at the boundaries of its messages.
#[derive(Debug)]
pub struct MessageParts {
    /// `None` after its end.
    body: Option<tonic::body::Body>,
    received: Pieces,
    /// The bytes of the current message that were not returned yet.
    missing: usize,
}

#[derive(Debug)]
pub enum MessagePart {
    /// A message of this size begins. Its bytes follow, with their prefix.
    Start { bytes: usize, is_compressed: bool },
    /// Bytes of one message, or the trailers.
    Frame(Frame<Bytes>),
}

impl MessageParts {
    pub const fn new(body: tonic::body::Body) -> Self {
        Self {
            body: Some(body),
            received: Pieces::new(),
            missing: 0,
        }
    }

    /// Whether all bytes of the message that began last were returned.
    pub const fn is_between_messages(&self) -> bool {
        self.missing == 0
    }

    pub fn poll_next(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<MessagePart, Status>>> {
        loop {
            if let Some(part) = self.take_part() {
                return Poll::Ready(Some(Ok(part)));
            }
            let Some(body) = &mut self.body else {
                // The decoder reports an incomplete prefix.
                let rest = self.received.pop().map(Frame::data);
                return Poll::Ready(rest.map(MessagePart::Frame).map(Ok));
            };
            match ready!(Pin::new(body).poll_frame(context)?).map(Frame::into_data) {
                Some(Ok(data)) => self.received.push(data),
                Some(Err(trailers)) => return Poll::Ready(Some(Ok(MessagePart::Frame(trailers)))),
                None => self.body = None,
            }
        }
    }

    fn take_part(&mut self) -> Option<MessagePart> {
        if self.missing == 0 {
            let [flags, length @ ..] = self.received.peek::<PREFIX_BYTES>()?;
            let bytes = u32::from_be_bytes(length) as usize;
            self.missing = bytes.saturating_add(PREFIX_BYTES);
            let is_compressed = flags != 0;
            return Some(MessagePart::Start {
                bytes,
                is_compressed,
            });
        }
        let length = self.missing.min(self.received.chunk().len());
        self.missing -= length;
        (length > 0).then(|| MessagePart::Frame(Frame::data(self.received.copy_to_bytes(length))))
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use http_body_util::StreamBody;
    use proptest::prelude::*;
    use tonic::codegen::tokio_stream;

    use super::*;

    proptest! {
        #[test]
        fn messages_are_found_in_frames_of_any_size(
            sizes in prop::collection::vec(0..40_u8, 0..8),
            frame_bytes in 1..60_usize,
        ) {
            let encode = |size: &u8| [vec![0, 0, 0, 0, *size], vec![7; usize::from(*size)]].concat();
            let sent: Vec<_> = sizes.iter().map(encode).collect();
            let all = sent.concat();
            let frames = all.chunks(frame_bytes).map(Bytes::copy_from_slice).map(Frame::data);
            let frames: Vec<_> = frames.map(Ok::<_, Status>).collect();
            let mut parts = MessageParts::new(tonic::body::Body::new(StreamBody::new(tokio_stream::iter(frames))));
            let mut found: Vec<Vec<u8>> = Vec::new();
            loop {
                match parts.poll_next(&mut Context::from_waker(Waker::noop())) {
                    Poll::Ready(Some(part)) => match part.unwrap() {
                        MessagePart::Start { .. } => found.push(Vec::new()),
                        MessagePart::Frame(frame) => found.last_mut().unwrap().extend(frame.into_data().unwrap()),
                    },
                    Poll::Ready(None) => break,
                    Poll::Pending => {}
                }
            }
            prop_assert_eq!(found, sent);
        }
    }
}
