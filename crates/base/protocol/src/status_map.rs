//! Modifies the status of a call, either in the headers of a response without a body, or in the trailers after
//! the last message.

use http_body::{Body, Frame};
use http_body_util::BodyExt;
use tonic::codegen::http::{HeaderMap, Response};
use tonic::{Code, Status};

/// Passes the status of a failed call to `change`, and sends the result.
pub fn map_status<B>(
    mut response: Response<B>,
    mut change: impl FnMut(Status) -> Status,
) -> Response<impl Body<Data = B::Data, Error = B::Error>>
where
    B: Body,
{
    map_headers(response.headers_mut(), &mut change);
    response.map(|body| {
        body.map_frame(move |mut frame: Frame<B::Data>| {
            if let Some(trailers) = frame.trailers_mut() {
                map_headers(trailers, &mut change);
            }
            frame
        })
    })
}

fn map_headers(headers: &mut HeaderMap, change: &mut impl FnMut(Status) -> Status) {
    let status = Status::from_header_map(headers);
    if let Some(status) = status.filter(|status| status.code() != Code::Ok) {
        // The status was read from headers, so it can be written to headers.
        let _ = change(status).add_header(headers);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use bytes::Bytes;
    use http_body_util::{Empty, Full};

    use super::*;

    fn end_of<B: Body<Data = Bytes, Error: std::fmt::Debug>>(response: Response<B>) -> HeaderMap {
        let (head, body) = response.into_parts();
        let mut headers = head.headers;
        let mut body = pin!(body);
        let mut context = Context::from_waker(Waker::noop());
        while let Poll::Ready(Some(frame)) = body.as_mut().poll_frame(&mut context) {
            headers.extend(frame.unwrap().into_trailers().unwrap_or_default());
        }
        headers
    }

    fn gone(status: Status) -> Status {
        Status::not_found(format!("{} is gone", status.message()))
    }

    #[test]
    fn error_status_is_mapped_in_headers_and_trailers() {
        let failed = || Status::internal("it");
        let head = failed().into_http::<Empty<Bytes>>();
        let mut trailers = HeaderMap::new();
        failed().add_header(&mut trailers).unwrap();
        let body = Full::new(Bytes::from_static(b"answers"));
        let body = body.with_trailers(std::future::ready(Some(Ok(trailers))));
        for headers in [
            end_of(map_status(head, gone)),
            end_of(map_status(Response::new(body), gone)),
        ] {
            let status = Status::from_header_map(&headers).unwrap();
            assert_eq!(
                (status.code(), status.message()),
                (Code::NotFound, "it is gone")
            );
        }
        let fine = map_status(Status::ok("").into_http::<Empty<Bytes>>(), gone);
        assert_eq!(
            Status::from_header_map(fine.headers()).unwrap().code(),
            Code::Ok
        );
    }
}
