//! `GET /openapi.json`.

use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, Uri, header};
use axum::response::IntoResponse;
use serde_json::{Value, json};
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
        let json = serde_json::to_value(document);
        let mut json = json.expect("invariant: the document can be written as JSON");
        describe_authentication(&mut json);
        allow_new_fields(&mut json);
        narrow_numeric_headers(&mut json);
        Self {
            members: json.to_string()[1..].to_owned(),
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
    let servers: Value = urls.map(|url| json!({ "url": url })).collect();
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

/// Generated clients get a setting for the token. The empty requirement makes it optional, because authentication can be off.
fn describe_authentication(document: &mut Value) {
    document["components"]["securitySchemes"]["bearer"] = json!({
        "type": "http",
        "scheme": "bearer",
        "description": "An API key or an OpenID Connect token, if authentication is on",
    });
    document["security"] = json!([{ "bearer": [] }, {}]);
}

/// A later release can add fields to a response. JSON Schema allows them by default, but the Go and Java clients of OpenAPI
/// Generator reject them unless the schema says so. This edits JSON, because utoipa has no such keyword beside `allOf`.
fn allow_new_fields(document: &mut Value) {
    let schemas = document["components"]["schemas"].as_object_mut();
    let schemas = schemas.expect("invariant: the document has schemas");
    for schema in schemas.values_mut().filter_map(Value::as_object_mut) {
        if schema.contains_key("properties") || schema.contains_key("allOf") {
            schema
                .entry("additionalProperties")
                .or_insert(Value::Bool(true));
        }
    }
}

/// openapi-python-client does not convert a header of the type "integer or null" to text, and the call fails. A header is
/// never null. Generated code can name the type of the reference, so that stays.
fn narrow_numeric_headers(document: &mut Value) {
    document["components"]["schemas"]["HeaderNumber"] =
        json!({ "type": "integer", "format": "int32", "minimum": 0 });
    let paths = document["paths"].as_object_mut();
    let paths = paths.expect("invariant: the document has paths");
    let parameters = paths
        .values_mut()
        .filter_map(Value::as_object_mut)
        .flat_map(|operations| operations.values_mut())
        .filter_map(|operation| operation.get_mut("parameters")?.as_array_mut())
        .flatten();
    for parameter in parameters {
        if parameter["in"] == "header" && parameter["schema"]["format"] == "int32" {
            parameter["schema"]["type"] = json!("integer");
            parameter["schema"]["allOf"] = json!([{ "$ref": "#/components/schemas/HeaderNumber" }]);
        }
    }
}
