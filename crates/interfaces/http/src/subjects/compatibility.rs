//! `/compatibility`: compares a schema with the versions of a subject, without registering it.

use axum::Json;
use axum::http::HeaderMap;
use flotilla_client::internal::subjects::{CheckSubjectVersionRequest, call};
use flotilla_client::{Client, ErrorCode, ErrorReason};
use serde::Serialize;

use super::bodies::SchemaRequest;
use super::errors::RegistryError;
use super::parameters::{Parameters, Version, subject_name};
use crate::extract::{Caller, InBody, InPath};
use crate::warning_headers;

#[derive(Serialize)]
pub(super) struct VerdictBody {
    is_compatible: bool,
    /// Only with `verbose`.
    #[serde(skip_serializing_if = "Option::is_none")]
    messages: Option<Vec<String>>,
}

type Verdict = (HeaderMap, Json<VerdictBody>);

pub(super) async fn with_subject(
    Caller(caller): Caller,
    InPath(subject): InPath<String>,
    parameters: Parameters,
    InBody(body): InBody<SchemaRequest>,
) -> Result<Verdict, RegistryError> {
    check(&caller.client, &subject, None, &parameters, body).await
}

pub(super) async fn with_version(
    Caller(caller): Caller,
    InPath((subject, version)): InPath<(String, String)>,
    parameters: Parameters,
    InBody(body): InBody<SchemaRequest>,
) -> Result<Verdict, RegistryError> {
    let version = Some(Version::parse(&version)?);
    check(&caller.client, &subject, version, &parameters, body).await
}

async fn check(
    client: &Client,
    subject: &str,
    version: Option<Version>,
    parameters: &Parameters,
    body: SchemaRequest,
) -> Result<Verdict, RegistryError> {
    let subject = subject_name(subject)?;
    let is_verbose = parameters.flag("verbose")?;
    let request = CheckSubjectVersionRequest {
        subject: subject.to_string(),
        source: Some(body.into_source()?),
        normalize: parameters.flag("normalize")?,
        version: version.map(Version::number_or_zero),
    };
    let version = version.unwrap_or(Version::Latest);
    let mut headers = HeaderMap::new();
    let messages = match call(client, request).await {
        Ok(checked) => {
            warning_headers::append(&mut headers, &checked.warnings);
            checked.incompatibilities
        }
        // Confluent's registry makes the same two exceptions.
        Err(error) if is_verbose && error.code() == ErrorCode::SchemaInvalid => {
            vec![error.to_string()]
        }
        Err(error) if error.reason() == Some(ErrorReason::SubjectNotFound) => {
            return Err(RegistryError::version_not_found(version));
        }
        Err(error) => return Err(RegistryError::about(error, &subject, version)),
    };
    let body = VerdictBody {
        is_compatible: messages.is_empty(),
        messages: is_verbose.then_some(messages),
    };
    Ok((headers, Json(body)))
}
