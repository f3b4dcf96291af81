//! Registers a schema in a subject, and looks it up.

use axum::Json;
use axum::http::HeaderMap;
use flotilla_client::internal::subjects::{
    DescribeSubjectRequest, FindSubjectVersionRequest, GetRegisteredSchemaRequest,
    ImportSubjectVersionRequest, RegisterSubjectVersionRequest, call,
};
use flotilla_client::{Client, ErrorCode};
use flotilla_types::SubjectName;

use super::bodies::{SchemaBody, SchemaRequest, VersionBody};
use super::errors::{Number, RegistryError, required};
use super::parameters::{Parameters, Version, subject_name};
use super::unsupported::refusal;
use crate::extract::{Caller, InBody, InPath};
use crate::warning_headers;

pub(super) async fn register(
    Caller(caller): Caller,
    InPath(subject): InPath<String>,
    parameters: Parameters,
    InBody(body): InBody<SchemaRequest>,
) -> Result<(HeaderMap, Json<VersionBody>), RegistryError> {
    let subject = subject_name(&subject)?;
    if parameters.flag("force")? {
        return Err(refusal(
            "a registration without the check of compatibility",
            "force",
        ));
    }
    let is_serialized = parameters.is_serialized()?;
    let mut headers = HeaderMap::new();
    let mut version = match body.id() {
        Some(id) => import(&caller.client, &subject, id, body).await?,
        None => {
            let normalize = parameters.flag("normalize")?;
            let (version, warnings) = add(&caller.client, &subject, normalize, body).await?;
            if !warnings.is_empty() {
                tracing::warn!(%subject, warnings = warnings.join("; "), "a new schema has a doubtful change");
                warning_headers::append(&mut headers, &warnings);
            }
            version
        }
    };
    if is_serialized {
        let request = GetRegisteredSchemaRequest {
            id: version.id,
            serialized: true,
            ..GetRegisteredSchemaRequest::default()
        };
        version.schema = SchemaBody::new(call(&caller.client, request).await?.schema)?;
    }
    Ok((headers, Json(version)))
}

pub(super) async fn look_up(
    Caller(caller): Caller,
    InPath(subject): InPath<String>,
    parameters: Parameters,
    InBody(body): InBody<SchemaRequest>,
) -> Result<Json<VersionBody>, RegistryError> {
    let subject = subject_name(&subject)?;
    let request = FindSubjectVersionRequest {
        subject: subject.to_string(),
        source: Some(body.into_source()?),
        normalize: parameters.flag("normalize")?,
        include_deleted: parameters.flag("deleted")?,
        serialized: parameters.is_serialized()?,
    };
    let found = call(&caller.client, request).await;
    let found = found.map_err(|error| RegistryError::about(error, &subject, Version::Latest))?;
    Ok(Json(VersionBody::new(found.version, found.schema)?))
}

async fn import(
    client: &Client,
    subject: &SubjectName,
    id: u32,
    mut body: SchemaRequest,
) -> Result<VersionBody, RegistryError> {
    let request = ImportSubjectVersionRequest {
        subject: subject.to_string(),
        id,
        version: body.version(),
        guid: body.guid.take().filter(|guid| !guid.is_empty()),
        source: Some(body.into_source()?),
        deleted: false,
        requires_import_mode: true,
    };
    let imported = call(client, request).await?;
    VersionBody::new(imported.version, imported.schema)
}

/// Returns the version with the warnings of the broker.
async fn add(
    client: &Client,
    subject: &SubjectName,
    normalize: bool,
    body: SchemaRequest,
) -> Result<(VersionBody, Vec<String>), RegistryError> {
    let expected = body.version();
    let request = RegisterSubjectVersionRequest {
        subject: subject.to_string(),
        source: Some(body.into_source()?),
        normalize,
        connector: None,
    };
    if let Some(expected) = expected {
        check_version(client, &request, expected).await?;
    }
    let added = call(client, request).await;
    let added = added.map_err(|error| RegistryError::about(error, subject, Version::Latest))?;
    let version = VersionBody::new(added.version, added.schema)?;
    if let Some(expected) = expected.filter(|expected| *expected != version.version) {
        let message = format!(
            "the schema is registered as version {} of {subject}, not as version {expected}",
            version.version
        );
        return Err(RegistryError::new(Number::InvalidSchema, message));
    }
    Ok((version, added.warnings))
}

/// A request with a version but without an id must name the next version, or one that has this schema already.
async fn check_version(
    client: &Client,
    request: &RegisterSubjectVersionRequest,
    expected: u32,
) -> Result<(), RegistryError> {
    let subject = Some(request.subject.clone());
    let described = call(client, DescribeSubjectRequest { subject }).await?;
    let versions = required(described.subject)?.versions;
    let next = versions
        .last()
        .map_or(1, |last| last.version.saturating_add(1));
    if expected == next {
        return Ok(());
    }
    let lookup = FindSubjectVersionRequest {
        subject: request.subject.clone(),
        source: request.source.clone(),
        normalize: request.normalize,
        ..FindSubjectVersionRequest::default()
    };
    match call(client, lookup).await {
        // The caller compares the numbers.
        Ok(_) => Ok(()),
        Err(error) if error.code() == ErrorCode::UnknownSchema => {
            let message = format!(
                "the next version of {} is {next}, not {expected}: remove version from the request",
                request.subject
            );
            Err(RegistryError::new(Number::InvalidSchema, message))
        }
        Err(error) => Err(error.into()),
    }
}
