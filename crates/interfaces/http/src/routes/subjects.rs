//! `/v1/subjects` and `/v1/schemas`: reads the schema registry. Changes use its own port, or gRPC.

use axum::Json;
use flotilla_api_json::{RegistrySchemaBody, RegistrySubjectBody, SubjectLine};
use flotilla_client::internal::subjects::{
    self, DescribeSubjectRequest, GetRegisteredSchemaRequest, GetSubjectVersionRequest, SubjectName,
};
use serde::Serialize;
use utoipa::ToSchema;

use crate::extract::{Caller, InPath, InQuery, PageQuery, read_number};
use crate::problem::Problem;

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct SubjectsBody {
    /// Sorted by name. They include subjects that have only settings or deleted versions.
    subjects: Vec<SubjectLine>,
    /// The value of `after` for the next page. Missing on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
}

/// List the subjects that the caller may describe.
#[utoipa::path(
    get,
    operation_id = "list_subjects",
    path = "/v1/subjects",
    tag = "subjects",
    params(PageQuery),
    responses(
        (status = 200, description = "The subjects", body = SubjectsBody),
    ),
)]
pub(crate) async fn list(
    Caller(caller): Caller,
    InQuery(query): InQuery<PageQuery>,
) -> Result<Json<SubjectsBody>, Problem> {
    let listed = subjects::list(&caller.client, "").await?;
    let defaults = listed.defaults.unwrap_or_default();
    let page = query.cut(listed.subjects, |subject| &subject.name)?;
    let lines = page.lines.into_iter();
    Ok(Json(SubjectsBody {
        subjects: lines
            .map(|subject| SubjectLine::new(subject, &defaults))
            .collect(),
        next: page.next,
    }))
}

/// Show the versions and the settings of a subject.
///
/// A subject that does not exist has no versions, and the default settings.
#[utoipa::path(
    get,
    operation_id = "describe_subject",
    path = "/v1/subjects/{subject}",
    tag = "subjects",
    params(("subject" = String, Path, description = "Name of the subject", max_length = 512)),
    responses(
        (status = 200, description = "The subject", body = RegistrySubjectBody),
    ),
)]
pub(crate) async fn describe(
    Caller(caller): Caller,
    InPath(subject): InPath<String>,
) -> Result<Json<RegistrySubjectBody>, Problem> {
    let request = DescribeSubjectRequest {
        subject: Some(subject_name(&subject)?),
    };
    let described = subjects::call(&caller.client, request).await?;
    let defaults = described.defaults.unwrap_or_default();
    let subject = described.subject.unwrap_or_default();
    Ok(Json(RegistrySubjectBody::new(subject, &defaults)))
}

/// Show the schema of a version of a subject.
#[utoipa::path(
    get,
    operation_id = "describe_subject_version",
    path = "/v1/subjects/{subject}/versions/{version}",
    tag = "subjects",
    params(
        ("subject" = String, Path, description = "Name of the subject", max_length = 512),
        ("version" = String, Path, description = "Number of the version, which can be softly deleted, or `latest`", pattern = "^([0-9]{1,10}|latest)$"),
    ),
    responses(
        (status = 200, description = "The schema", body = RegistrySchemaBody),
    ),
)]
pub(crate) async fn describe_version(
    Caller(caller): Caller,
    InPath((subject, version)): InPath<(String, String)>,
) -> Result<Json<RegistrySchemaBody>, Problem> {
    let number = match (version.as_str(), read_number::<u32>(&version)) {
        ("latest", _) => None,
        (_, Some(number @ 1..)) => Some(number),
        _ => {
            let detail =
                format!("{version:?} is not a version: expected a number from 1, or latest");
            return Err(Problem::invalid(detail));
        }
    };
    let request = GetSubjectVersionRequest {
        subject: subject_name(&subject)?,
        version: number,
        include_deleted: number.is_some(),
        ..Default::default()
    };
    let found = subjects::call(&caller.client, request).await?;
    let schema = found.schema.unwrap_or_default();
    Ok(Json(RegistrySchemaBody::new(
        schema,
        Vec::from_iter(found.version),
    )))
}

/// Show the schema with an id.
#[utoipa::path(
    get,
    operation_id = "describe_schema_id",
    path = "/v1/schemas/{id}",
    tag = "subjects",
    params(("id" = u32, Path, description = "Id of the schema", minimum = 1)),
    responses(
        (status = 200, description = "The schema", body = RegistrySchemaBody),
    ),
)]
pub(crate) async fn describe_id(
    Caller(caller): Caller,
    InPath(id): InPath<u32>,
) -> Result<Json<RegistrySchemaBody>, Problem> {
    let request = GetRegisteredSchemaRequest {
        id,
        include_versions: true,
        ..Default::default()
    };
    let found = subjects::call(&caller.client, request).await?;
    let schema = found.schema.unwrap_or_default();
    Ok(Json(RegistrySchemaBody::new(schema, found.versions)))
}

fn subject_name(text: &str) -> Result<String, Problem> {
    let name = SubjectName::parse(text).map_err(|error| Problem::invalid(error.to_string()))?;
    Ok(name.to_string())
}
