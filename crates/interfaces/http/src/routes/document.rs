//! `GET /openapi.json`.

use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, Uri, header};
use axum::response::IntoResponse;
use serde_json::json;
use utoipa::ToSchema;
use utoipa::openapi::{Content, OpenApi, Ref, RefOr, Response};

use crate::problem::ProblemBody;

/// The description of the API. Its `servers` depend on the request.
pub(super) struct ServedDocument {
    /// The JSON text after its opening brace.
    members: String,
    scheme: &'static str,
}

impl ServedDocument {
    pub(super) fn new(mut document: OpenApi, has_tls: bool) -> Self {
        describe_errors(&mut document);
        document.info.version = env!("CARGO_PKG_VERSION").to_owned();
        let json = document.to_json();
        let json = json.expect("invariant: the document can be written as JSON");
        Self {
            members: json[1..].to_owned(),
            scheme: if has_tls { "https" } else { "http" },
        }
    }

    /// The address at which the caller has reached this port. `None` behind a proxy, which can have another scheme and a path.
    fn address(&self, uri: &Uri, headers: &HeaderMap) -> Option<String> {
        let mut names = headers.keys();
        if names.any(|name| name == header::FORWARDED || name.as_str().starts_with("x-forwarded-"))
        {
            return None;
        }
        let host = match uri.authority() {
            Some(authority) => authority.as_str(),
            None => headers.get(header::HOST)?.to_str().ok()?,
        };
        Some(format!("{}://{host}", self.scheme))
    }
}

/// The relative address `.` is right everywhere, but generators make `http://.` of it. They use the first address.
pub(super) async fn serve(
    State(document): State<Arc<ServedDocument>>,
    uri: Uri,
    headers: HeaderMap,
) -> impl IntoResponse {
    let absolute = document.address(&uri, &headers);
    let urls = absolute.as_deref().into_iter().chain(["."]);
    let servers: serde_json::Value = urls.map(|url| json!({ "url": url })).collect();
    let text = format!("{{\"servers\":{servers},{}", document.members);
    ([(header::CONTENT_TYPE, "application/json")], text)
}

/// Every operation can fail with problem details. A route declares a `default` response only to say more about that.
fn describe_errors(document: &mut OpenApi) {
    for path in document.paths.paths.values_mut() {
        let operations = [
            &mut path.get,
            &mut path.put,
            &mut path.post,
            &mut path.delete,
            &mut path.patch,
        ];
        for operation in operations.into_iter().flatten() {
            let response = operation.responses.responses.entry("default".to_owned());
            if let RefOr::T(response) = response.or_insert_with(|| Response::new("Error").into()) {
                let body = Content::new(Some(Ref::from_schema_name(ProblemBody::name())));
                response
                    .content
                    .insert("application/problem+json".to_owned(), body.into());
            }
        }
    }
}
