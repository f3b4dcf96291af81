//! Errors for requests that cannot be decoded. The gRPC library refuses them before they reach a service. This
//! module adds the error details.

use flotilla_protocol::ApiError;
use flotilla_types::ErrorCode;
use tonic::codegen::http::Response;
use tonic::{Code, Status};

/// Adds the error details, including the error code, to a response that the library has created.
pub(crate) fn explain_refusal<B>(mut response: Response<B>) -> Response<B> {
    let refusal = Status::from_header_map(response.headers());
    if let Some(explained) = refusal.and_then(|status| explain(&status)) {
        // It was a valid header before, so it still is.
        let _ = explained.add_header(response.headers_mut());
    }
    response
}

/// The error for a message that could not be decoded from a stream. `None` if the stream broke.
pub(crate) fn explain(status: &Status) -> Option<Status> {
    // The library uses these codes without details if a message is malformed, too large or compressed with an
    // unknown codec, or if the method does not exist.
    let cannot_be_read = matches!(
        status.code(),
        Code::Internal | Code::InvalidArgument | Code::OutOfRange | Code::Unimplemented
    );
    (cannot_be_read && status.details().is_empty()).then(|| {
        let what = match status.message() {
            "" => "no such method",
            message => message,
        };
        let message = format!("the request cannot be decoded: {what}");
        ApiError::new(ErrorCode::InvalidArgument, message).into_status(status.code())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn passed_on(status: &Status) -> Status {
        let response = explain_refusal(status.clone().into_http::<()>());
        Status::from_header_map(response.headers()).unwrap()
    }

    #[test]
    fn decoding_errors_get_stable_code() {
        let refused = passed_on(&Status::out_of_range("message too large"));
        assert_eq!(refused.code(), Code::OutOfRange);
        let error = ApiError::from_status(&refused);
        assert_eq!(error.code, ErrorCode::InvalidArgument);
        assert!(error.message.ends_with("message too large"), "{error}");
    }

    #[test]
    fn handler_errors_are_unchanged() {
        let said = Status::from(ApiError::new(ErrorCode::UnknownTopic, "there is none"));
        let error = ApiError::from_status(&passed_on(&said));
        assert_eq!(error.code, ErrorCode::UnknownTopic);
        let bare = Status::not_found("a health check of what is not there");
        assert!(passed_on(&bare).details().is_empty());
        let response = explain_refusal(Response::new(()));
        assert!(response.headers().is_empty());
    }
}
