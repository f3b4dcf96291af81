//! The content of the trailer `grpc-status-details-bin`.
//!
//! The trailer contains a `google.rpc.Status`, as the gRPC libraries of all languages expect. It repeats the
//! code and the message of the call, and its details contain the `ErrorDetail`. Earlier versions sent an
//! `ErrorDetail` alone. Clients and nodes of these versions cannot read the new form, because the fields of the
//! two messages conflict, so they still get the old one; see [`expects_bare_detail`]. Both forms can be read.

use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use flotilla_types::ErrorCode;
use prost::Message;
use prost_types::Any;
use tonic::codegen::http::header::USER_AGENT;
use tonic::codegen::http::{HeaderMap, HeaderValue};
use tonic::{Code, Status};
use tonic_types::pb::{ErrorInfo, RetryInfo, Status as RpcStatus};

use crate::v1;

/// The reason of errors that a quota causes. They have the nearest error code.
pub const QUOTA_EXCEEDED: &str = "QUOTA_EXCEEDED";

const ERROR_DETAIL: &str = "type.googleapis.com/flotilla.v1.ErrorDetail";
const ERROR_INFO: &str = "type.googleapis.com/google.rpc.ErrorInfo";
const RETRY_INFO: &str = "type.googleapis.com/google.rpc.RetryInfo";
/// The domain of the reasons in `ErrorInfo`.
const DOMAIN: &str = "flotilla";
/// When to retry a request that was refused temporarily.
const RETRY_DELAY: prost_types::Duration = prost_types::Duration {
    seconds: 0,
    nanos: 100_000_000,
};
/// User agent of earlier versions, which used the default of their library.
const EARLIER_USER_AGENT: &[u8] = b"tonic/0.14.";

/// Maximum length of a message in the header `grpc-message`, in bytes. Several libraries accept at most 8 KiB
/// of headers in total, and the message is repeated in the details.
const MESSAGE_HEADER_BYTES_MAX: usize = 2_700;
/// Maximum length of the message in the `ErrorDetail` of a status, in bytes. The status contains the full
/// message.
const DETAIL_MESSAGE_BYTES_MAX: usize = 500;

/// Creates the status for a call that fails with this error.
pub(crate) fn write(code: Code, reason: ErrorCode, mut detail: v1::ErrorDetail) -> Status {
    let message = within(&detail.message, MESSAGE_HEADER_BYTES_MAX, header_bytes);
    detail.message = within(&message, DETAIL_MESSAGE_BYTES_MAX, char::len_utf8);
    // They can be many, and a trailer has little room.
    detail.refused_records.clear();
    let info = ErrorInfo {
        reason: reason.as_str().to_owned(),
        domain: DOMAIN.to_owned(),
        metadata: metadata(&detail),
    };
    let retry_after = Duration::from_millis(detail.retry_after_ms.into());
    let retry_after = retry_after
        .try_into()
        .ok()
        .filter(|_| !retry_after.is_zero());
    // Libraries may automatically retry requests whose error has this detail.
    let retry = (detail.definite && detail.retryable).then_some(RetryInfo {
        retry_delay: retry_after.or(Some(RETRY_DELAY)),
    });
    let mut details = vec![any(ERROR_INFO, &info), any(ERROR_DETAIL, &detail)];
    details.extend(retry.map(|retry| any(RETRY_INFO, &retry)));
    let status = RpcStatus {
        code: code.into(),
        message: message.clone(),
        details,
    };
    Status::with_details(code, message, Bytes::from(status.encode_to_vec()))
}

/// Reads the error details of a status. `None` if the status was not created by a Flotilla service.
pub(crate) fn read(status: &Status) -> Option<v1::ErrorDetail> {
    let rich = RpcStatus::decode(status.details()).ok();
    // An `ErrorDetail` alone may decode as a status, but its code never matches that of the call.
    let Some(rich) = rich.filter(|rich| rich.code == i32::from(status.code())) else {
        return v1::ErrorDetail::decode(status.details()).ok();
    };
    let detail = rich.details.iter().find(|any| any.type_url == ERROR_DETAIL);
    let detail = v1::ErrorDetail::decode(&*detail?.value).ok()?;
    Some(v1::ErrorDetail {
        message: rich.message,
        ..detail
    })
}

/// Whether a client with these headers expects an `ErrorDetail` alone.
pub fn expects_bare_detail(request: &HeaderMap) -> bool {
    let agent = request.get(USER_AGENT).map(HeaderValue::as_bytes);
    agent.is_some_and(|agent| agent.starts_with(EARLIER_USER_AGENT))
}

fn metadata(detail: &v1::ErrorDetail) -> HashMap<String, String> {
    let quota = detail.exceeded_quota.iter();
    let entries = quota.flat_map(|key| [("reason", QUOTA_EXCEEDED), ("quota", key.as_str())]);
    entries
        .chain(detail.reason.as_deref().map(|reason| ("reason", reason)))
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

fn any(type_url: &str, message: &impl Message) -> Any {
    Any {
        type_url: type_url.to_owned(),
        value: message.encode_to_vec(),
    }
}

/// Truncates a string to a maximum size.
fn within(text: &str, bytes_max: usize, bytes_of: fn(char) -> usize) -> String {
    let mut bytes = 0;
    let cut = text.char_indices().find(|(_, character)| {
        bytes += bytes_of(*character);
        bytes > bytes_max
    });
    match cut {
        None => text.to_owned(),
        Some((end, _)) => format!("{}…", &text[..end]),
    }
}

/// Size of a character in a header, where most characters except letters and digits are escaped.
fn header_bytes(character: char) -> usize {
    match character {
        'a'..='z' | 'A'..='Z' | '0'..='9' | '-' | '_' | '.' | ',' | ':' | '/' => 1,
        other => 3 * other.len_utf8(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ApiError, with_bare_detail};

    fn error(code: ErrorCode) -> ApiError {
        ApiError::new(code, "no")
    }

    #[test]
    fn a_status_repeats_the_code_of_the_call_and_gives_the_reason() {
        for code in ErrorCode::ALL {
            let status = Status::from(error(*code));
            let rich = RpcStatus::decode(status.details()).unwrap();
            assert_eq!(rich.code, i32::from(status.code()));
            assert_eq!(rich.message, "no");
            let info = rich.details.iter().find(|any| any.type_url == ERROR_INFO);
            let info = ErrorInfo::decode(&*info.unwrap().value).unwrap();
            assert_eq!((&*info.reason, &*info.domain), (code.as_str(), "flotilla"));
            let may_be_repeated = rich.details.iter().any(|any| any.type_url == RETRY_INFO);
            assert_eq!(may_be_repeated, code.is_definite() && code.is_retryable());
        }
    }

    #[test]
    fn bare_detail_of_earlier_versions_round_trips() {
        for code in ErrorCode::ALL {
            let bare = with_bare_detail(&Status::from(error(*code)));
            let as_read_earlier = v1::ErrorDetail::decode(bare.details()).unwrap();
            assert_eq!(ApiError::from(as_read_earlier), error(*code));
            assert_eq!(ApiError::from(bare), error(*code));
        }
    }

    #[test]
    fn only_callers_without_a_user_agent_of_their_own_get_the_bare_detail() {
        let is_bare = |agent: &'static str| {
            let agent = HeaderValue::from_static(agent);
            expects_bare_detail(&HeaderMap::from_iter([(USER_AGENT, agent)]))
        };
        assert!(is_bare("tonic/0.14.9"));
        for other in [
            "flotilla-client/0.1.0 tonic/0.14.9",
            "grpc-go/1.80.0",
            "grpc-python/1.70.0 grpc-c/45.0.0",
        ] {
            assert!(!is_bare(other), "{other}");
        }
        assert!(!expects_bare_detail(&HeaderMap::new()));
    }

    #[test]
    fn foreign_status_leaves_the_result_unknown() {
        let foreign = RpcStatus {
            code: Code::NotFound.into(),
            message: "no route".to_owned(),
            details: vec![any("type.googleapis.com/google.rpc.Help", &())],
        };
        let mut without = foreign.clone();
        without.details.clear();
        for status in [foreign, without] {
            let details = Bytes::from(status.encode_to_vec());
            let status = Status::with_details(Code::NotFound, "no route", details);
            assert_eq!(ApiError::from(status).code, ErrorCode::ResultUnknown);
        }
    }

    #[test]
    fn long_messages_are_truncated_to_fit_header_limits() {
        for text in ["a", "a word ", "ü", "\u{1f980}"] {
            let message = text.repeat(20_000);
            let status = Status::from(ApiError::new(ErrorCode::RecordInvalid, &*message));
            let mut headers = HeaderMap::new();
            status.add_header(&mut headers).unwrap();
            // As HTTP/2 counts them.
            let bytes = headers.iter();
            let bytes: usize = bytes
                .map(|(name, value)| name.as_str().len() + value.len() + 32)
                .sum();
            assert!((2_000..8_000).contains(&bytes), "{bytes} bytes of {text}");
            let read = ApiError::from(status).message;
            assert!(message.starts_with(read.strip_suffix('…').unwrap()));
        }
    }
}
