//! Conditional appends. The entity tag of a partition is its end offset (RFC 9110, section 13.1.1).

use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse, Response};
use flotilla_client::{Offset, Publication, Published};
use flotilla_ingress::CallerClient;

use crate::extract::read_number;
use crate::problem::{Problem, entity_tag};

/// The end offset that `If-Match` requires. Every partition matches `*`.
pub(super) fn expected_end(headers: &HeaderMap) -> Result<Option<Offset>, Problem> {
    let invalid = || Problem::invalid("If-Match must be one offset, such as \"17\"");
    let mut values = headers.get_all(header::IF_MATCH).iter();
    let text = match (values.next().map(HeaderValue::to_str), values.next()) {
        (None, _) | (Some(Ok("*")), None) => return Ok(None),
        (Some(Ok(text)), None) => text,
        _ => return Err(invalid()),
    };
    // A shell removes the quotation marks easily.
    let quoted = text.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
    let offset: u64 = read_number(quoted.unwrap_or(text)).ok_or_else(invalid)?;
    Ok(Some(Offset::new(offset)))
}

/// Stores all records from this offset on, or none. Returns their positions.
pub(super) async fn append(
    caller: &CallerClient,
    expected: Offset,
    publications: Vec<Publication>,
) -> Result<Vec<Published>, Problem> {
    if publications.iter().any(|one| one.message_id.is_some()) {
        return Err(Problem::invalid(
            "If-Match cannot be combined with a message id: the condition already prevents duplicates",
        ));
    }
    let records = publications.into_iter().map(|one| one.record).collect();
    Ok(caller.client.append_at(expected, records).await?)
}

/// Adds the end of a partition to a response.
pub(super) fn tagged(response: impl IntoResponse, end: Option<Offset>) -> Response {
    let mut response = response.into_response();
    if let Some(end) = end {
        let tag = entity_tag(end.get());
        response.headers_mut().insert(header::ETAG, tag);
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn if_match_is_one_offset_or_any() {
        let read = |values: &[&'static str]| {
            let mut headers = HeaderMap::new();
            for value in values {
                headers.append(header::IF_MATCH, HeaderValue::from_static(value));
            }
            expected_end(&headers).ok().map(|end| end.map(Offset::get))
        };
        assert_eq!(read(&[]), Some(None));
        assert_eq!(read(&["*"]), Some(None));
        assert_eq!(read(&["\"17\""]), Some(Some(17)));
        assert_eq!(read(&["0"]), Some(Some(0)));
        for wrong in ["", "\"\"", "\"1", "W/\"1\"", "\"1\", \"2\"", "-1"] {
            assert_eq!(read(&[wrong]), None, "{wrong}");
        }
        assert_eq!(read(&["1", "2"]), None);
    }
}
