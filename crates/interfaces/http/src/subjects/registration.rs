//! Registers a schema in a subject, and looks it up.

use axum::Json;
use axum::http::HeaderMap;
use flotilla_client::Client;
use flotilla_client::internal::subjects::{
    FindSubjectVersionRequest, GetRegisteredSchemaRequest, ImportSubjectVersionRequest,
    RegisterSubjectVersionRequest, call,
};
use flotilla_types::SubjectName;

use super::bodies::{SchemaBody, SchemaRequest, VersionBody};
use super::errors::RegistryError;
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
    let request = RegisterSubjectVersionRequest {
        subject: subject.to_string(),
        version: body.version(),
        source: Some(body.into_source()?),
        normalize,
        connector: None,
    };
    let added = call(client, request).await;
    let added = added.map_err(|error| RegistryError::about(error, subject, Version::Latest))?;
    let version = VersionBody::new(added.version, added.schema)?;
    Ok((version, added.warnings))
}
