//! Parsers of request data for the fuzz target `http_body`. They are not part of the API. Errors are returned as
//! callers receive them.

use axum::body::Bytes;
use axum::extract::Query;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Uri};
use flotilla_client::{ConsumerRecord, FetchOptions, Publication, TopicName};

use crate::extract;
use crate::problem::Problem;
use crate::routes::records::fetch::FetchQuery;
use crate::routes::records::positions::Positions;
use crate::routes::records::publication;
use crate::routes::records::publish_many::{read_record, split_array, split_lines};
use crate::routes::records::record::{NewRecord, RecordBody};

/// Parses the records of a JSON array.
pub fn read_array(body: &[u8]) -> Result<Vec<Result<Publication, String>>, String> {
    let records = split_array(body).map_err(to_json)?;
    Ok(records.into_iter().map(read_one).collect())
}

/// Parses the records of NDJSON.
pub fn read_lines(body: &[u8]) -> Result<Vec<Result<Publication, String>>, String> {
    let records = split_lines(body).map_err(to_json)?;
    Ok(records.into_iter().map(read_one).collect())
}

/// Formats a record as in responses.
pub fn write_record(record: ConsumerRecord) -> String {
    let body = RecordBody::from(record);
    serde_json::to_string(&body).expect("invariant: a record is JSON")
}

/// Creates a publication from the headers of `POST /publish/{topic}` and a payload. Headers that are invalid in HTTP
/// are ignored.
pub fn read_headers(fields: &[(&[u8], &[u8])], payload: Bytes) -> Result<Publication, String> {
    let mut headers = HeaderMap::new();
    for (name, value) in fields {
        let name = HeaderName::from_bytes(name);
        if let (Ok(name), Ok(value)) = (name, HeaderValue::from_bytes(value)) {
            headers
                .try_append(name, value)
                .map_err(|error| error.to_string())?;
        }
    }
    let read = publication::read_publication(topic(), &headers, payload);
    read.map(|read| read.publication).map_err(to_json)
}

/// Parses the query of `GET /v1/topics/{topic}/records`.
pub fn read_query(query: &str) -> Result<FetchOptions, String> {
    let uri = Uri::try_from(format!("/?{query}")).map_err(|error| error.to_string())?;
    let query = Query::<FetchQuery>::try_from_uri(&uri);
    let Query(query) = query.map_err(|rejection| rejection.body_text())?;
    query.options(topic()).map_err(to_json)
}

/// Parses a time to milliseconds since 1970.
pub fn read_time(text: &str) -> Result<i64, String> {
    let time = extract::read_time(text).map_err(to_json)?;
    Ok(time.as_millis())
}

/// Parses the id of an event and formats it again.
pub fn read_event_id(id: &[u8]) -> Result<String, String> {
    let positions = Positions::parse(&String::from_utf8_lossy(id))
        .ok_or_else(|| "not an event id".to_owned())?;
    Ok(positions.to_text())
}

fn read_one(text: &[u8]) -> Result<Publication, String> {
    let publication =
        read_record(text).and_then(|record| NewRecord::into_publication(record, topic()));
    publication
        .map(|(_, publication)| publication)
        .map_err(to_json)
}

fn topic() -> TopicName {
    TopicName::parse("orders").expect("invariant: a plain word is a name")
}

fn to_json(problem: Problem) -> String {
    problem.into_json()
}
