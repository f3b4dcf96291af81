//! `/schemas`: reads schemas by id or by GUID, and lists them.

use axum::Json;
use axum::extract::State;
use flotilla_client::internal::compute_share;
use flotilla_client::internal::subjects::{
    self, GetRegisteredSchemaRequest, GetRegisteredSchemaResponse, SubjectVersion, call,
};
use flotilla_client::{Client, ErrorCode};
use flotilla_types::{SchemaGuid, SchemaType};
use serde::Serialize;

use super::CONTEXT;
use super::bodies::{SchemaBody, VersionBody};
use super::errors::{Number, RegistryError, required};
use super::parameters::{Deleted, Parameters};
use crate::extract::{Caller, InPath};
use crate::limits::SCHEMA_LIST_BYTES_MAX;
use crate::problem::{Problem, ProblemCode};
use crate::state::HttpState;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ByIdBody {
    /// Only with `subject`, if that has the schema.
    #[serde(flatten)]
    version: Option<SubjectVersionBody>,
    #[serde(flatten)]
    schema: SchemaBody,
    /// The highest id in the subjects that the caller may describe. Only with `fetchMaxId`.
    #[serde(skip_serializing_if = "Option::is_none")]
    max_id: Option<u32>,
    /// Only with `includeSubjects`, which Karapace's clients send.
    #[serde(skip_serializing_if = "Option::is_none")]
    subjects: Option<Vec<String>>,
}

#[derive(Serialize)]
pub(super) struct SubjectVersionBody {
    subject: String,
    version: u32,
}

#[derive(Serialize)]
pub(super) struct ContextIdBody {
    context: &'static str,
    id: u32,
}

pub(super) async fn list(
    State(state): State<HttpState>,
    Caller(caller): Caller,
    parameters: Parameters,
) -> Result<Json<Vec<VersionBody>>, RegistryError> {
    let deleted = parameters.deleted()?;
    let is_latest_only = parameters.flag("latestOnly")?;
    let page = parameters.page()?;
    let _place = state.searches.take(&compute_share(&caller.client)).await;
    let listed = subjects::list(&caller.client, parameters.subject_prefix()?).await?;
    let versions = listed.subjects.into_iter().flat_map(|subject| {
        let mut versions = select(subject.versions, deleted);
        if is_latest_only {
            return Vec::from_iter(versions.pop());
        }
        versions
    });
    let mut bodies = Vec::new();
    let mut size = 0;
    for version in page.of(versions) {
        let schema = match call(&caller.client, request_for(version.id)).await {
            Ok(found) => found.schema,
            // It was deleted in the meantime.
            Err(error) if error.code() == ErrorCode::UnknownSchema => continue,
            Err(error) => return Err(error.into()),
        };
        let body = VersionBody::new(Some(version), schema)?;
        size += body.schema.size();
        if size > SCHEMA_LIST_BYTES_MAX {
            let message = format!(
                "the schemas have more than {SCHEMA_LIST_BYTES_MAX} bytes: read them in parts, with offset and a limit of at most {}",
                bodies.len()
            );
            return Err(RegistryError::new(Number::Unprocessable, message));
        }
        bodies.push(body);
    }
    Ok(Json(bodies))
}

pub(super) async fn types(_: Caller) -> Json<Vec<&'static str>> {
    Json(SchemaType::ALL.iter().map(|kind| kind.as_str()).collect())
}

pub(super) async fn by_id(
    Caller(caller): Caller,
    InPath(id): InPath<String>,
    parameters: Parameters,
) -> Result<Json<ByIdBody>, RegistryError> {
    let request = GetRegisteredSchemaRequest {
        subject: parameters.subject().map(|subject| subject.to_string()),
        serialized: parameters.is_serialized()?,
        ..request_for(schema_id(&id)?)
    };
    let found = read(&caller.client, &id, request).await?;
    let versions = found.versions.into_iter();
    let version = versions.max_by_key(|version| (!version.deleted, version.version));
    let version = version.map(|version| SubjectVersionBody {
        subject: version.subject,
        version: version.version,
    });
    let schema = SchemaBody::new(found.schema)?;
    let mut max_id = None;
    if parameters.flag("fetchMaxId")? {
        let listed = subjects::list(&caller.client, "").await?.subjects;
        let versions = listed.iter().flat_map(|subject| &subject.versions);
        max_id = versions.map(|version| version.id).max();
    }
    let mut subjects = None;
    if parameters.flag("includeSubjects")? {
        subjects = Some(read_subjects(&caller.client, &id, &parameters).await?);
    }
    Ok(Json(ByIdBody {
        version,
        schema,
        max_id,
        subjects,
    }))
}

pub(super) async fn text(
    Caller(caller): Caller,
    InPath(id): InPath<String>,
    parameters: Parameters,
) -> Result<String, RegistryError> {
    let body = read_schema(
        &caller.client,
        &id,
        request_for(schema_id(&id)?),
        &parameters,
    )
    .await?;
    Ok(body.schema)
}

pub(super) async fn subjects(
    Caller(caller): Caller,
    InPath(id): InPath<String>,
    parameters: Parameters,
) -> Result<Json<Vec<String>>, RegistryError> {
    let names = read_subjects(&caller.client, &id, &parameters).await?;
    Ok(Json(parameters.page()?.of(names)))
}

pub(super) async fn versions(
    Caller(caller): Caller,
    InPath(id): InPath<String>,
    parameters: Parameters,
) -> Result<Json<Vec<SubjectVersionBody>>, RegistryError> {
    let versions = read_versions(&caller.client, &id, &parameters).await?;
    let bodies = versions.into_iter().map(|version| SubjectVersionBody {
        subject: version.subject,
        version: version.version,
    });
    Ok(Json(parameters.page()?.of(bodies)))
}

pub(super) async fn by_guid(
    Caller(caller): Caller,
    InPath(guid): InPath<String>,
    parameters: Parameters,
) -> Result<Json<SchemaBody>, RegistryError> {
    let request = request_for_guid(&guid)?;
    Ok(Json(
        read_schema(&caller.client, &guid, request, &parameters).await?,
    ))
}

pub(super) async fn ids_of_guid(
    Caller(caller): Caller,
    InPath(guid): InPath<String>,
) -> Result<Json<[ContextIdBody; 1]>, RegistryError> {
    let found = read(&caller.client, &guid, request_for_guid(&guid)?).await?;
    Ok(Json([ContextIdBody {
        context: CONTEXT,
        id: required(found.schema)?.id,
    }]))
}

async fn read_schema(
    client: &Client,
    key: &str,
    mut request: GetRegisteredSchemaRequest,
    parameters: &Parameters,
) -> Result<SchemaBody, RegistryError> {
    request.serialized = parameters.is_serialized()?;
    SchemaBody::new(read(client, key, request).await?.schema)
}

async fn read_subjects(
    client: &Client,
    id: &str,
    parameters: &Parameters,
) -> Result<Vec<String>, RegistryError> {
    let versions = read_versions(client, id, parameters).await?;
    let mut names: Vec<_> = versions
        .into_iter()
        .map(|version| version.subject)
        .collect();
    names.sort();
    names.dedup();
    Ok(names)
}

async fn read_versions(
    client: &Client,
    id: &str,
    parameters: &Parameters,
) -> Result<Vec<SubjectVersion>, RegistryError> {
    let request = GetRegisteredSchemaRequest {
        include_versions: true,
        ..request_for(schema_id(id)?)
    };
    let found = read(client, id, request).await?;
    Ok(select(found.versions, parameters.deleted()?))
}

/// `key` is the id or the GUID, as the path has it.
async fn read(
    client: &Client,
    key: &str,
    request: GetRegisteredSchemaRequest,
) -> Result<GetRegisteredSchemaResponse, RegistryError> {
    match call(client, request).await {
        Err(error) if error.code() == ErrorCode::UnknownSchema => Err(not_found(key)),
        found => Ok(found?),
    }
}

fn select(mut versions: Vec<SubjectVersion>, deleted: Deleted) -> Vec<SubjectVersion> {
    versions.retain(|version| deleted.selects(version.deleted));
    versions
}

fn request_for(id: u32) -> GetRegisteredSchemaRequest {
    GetRegisteredSchemaRequest {
        id,
        ..GetRegisteredSchemaRequest::default()
    }
}

fn request_for_guid(text: &str) -> Result<GetRegisteredSchemaRequest, RegistryError> {
    let guid = SchemaGuid::parse(text).map_err(|_| not_found(text))?;
    Ok(GetRegisteredSchemaRequest {
        guid: Some(guid.to_string()),
        ..GetRegisteredSchemaRequest::default()
    })
}

/// No schema has an id below 1, and no path has another word. The messages are Confluent's.
fn schema_id(text: &str) -> Result<u32, RegistryError> {
    match text.parse::<i32>() {
        Ok(id @ 1..) => Ok(id.unsigned_abs()),
        Ok(_) => Err(not_found(text)),
        Err(_) => Err(Problem::new(ProblemCode::RouteNotFound, "HTTP 404 Not Found").into()),
    }
}

fn not_found(key: &str) -> RegistryError {
    RegistryError::new(Number::SchemaNotFound, format!("Schema {key} not found"))
}
