//! `/subjects`: lists, reads and deletes subjects and their versions.

use axum::Json;
use flotilla_client::Client;
use flotilla_client::internal::subjects::{
    self, DeleteSubjectVersionsRequest, DescribeSubjectRequest, GetSubjectVersionRequest,
    GetSubjectVersionResponse, call,
};

use super::bodies::{SchemaBody, VersionBody};
use super::errors::{RegistryError, required};
use super::parameters::{Deleted, Parameters, Version, subject_name};
use super::unsupported::refusal;
use crate::extract::{Caller, InPath};

/// A subject and a version.
type VersionPath = (String, String);

pub(super) async fn list_subjects(
    Caller(caller): Caller,
    parameters: Parameters,
) -> Result<Json<Vec<String>>, RegistryError> {
    let deleted = parameters.deleted()?;
    let page = parameters.page()?;
    let listed = subjects::list(&caller.client, parameters.subject_prefix()?).await?;
    let selected = listed.subjects.into_iter().filter(|subject| {
        let is_deleted = subject.versions.iter().all(|version| version.deleted);
        !subject.versions.is_empty() && deleted.selects(is_deleted)
    });
    Ok(Json(page.of(selected.map(|subject| subject.name))))
}

pub(super) async fn list(
    Caller(caller): Caller,
    InPath(subject): InPath<String>,
    parameters: Parameters,
) -> Result<Json<Vec<i64>>, RegistryError> {
    let subject = subject_name(&subject)?;
    let deleted = parameters.deleted()?;
    let shows_negative = parameters.flag("deletedAsNegative")?;
    let request = DescribeSubjectRequest {
        subject: Some(subject.to_string()),
    };
    let versions = required(call(&caller.client, request).await?.subject)?.versions;
    if versions
        .iter()
        .all(|version| version.deleted && deleted == Deleted::Excluded)
    {
        return Err(RegistryError::subject_not_found(&subject));
    }
    let numbers = versions.iter().filter_map(|version| {
        let number = i64::from(version.version);
        if shows_negative {
            return Some(if version.deleted { -number } else { number });
        }
        deleted.selects(version.deleted).then_some(number)
    });
    Ok(Json(parameters.page()?.of(numbers)))
}

pub(super) async fn describe(
    Caller(caller): Caller,
    InPath(path): InPath<VersionPath>,
    parameters: Parameters,
) -> Result<Json<VersionBody>, RegistryError> {
    let found = read(&caller.client, &path, parameters.deleted()?, &parameters).await?;
    Ok(Json(VersionBody::new(found.version, found.schema)?))
}

pub(super) async fn latest_with_metadata(
    Caller(caller): Caller,
    InPath(subject): InPath<String>,
    parameters: Parameters,
) -> Result<Json<VersionBody>, RegistryError> {
    let subject = subject_name(&subject)?;
    let request = GetSubjectVersionRequest {
        subject: subject.to_string(),
        version: None,
        include_deleted: parameters.flag("deleted")?,
        serialized: parameters.is_serialized()?,
        properties: parameters.properties()?,
    };
    let found = call(&caller.client, request).await;
    let found = found.map_err(|error| RegistryError::about(error, &subject, Version::Latest))?;
    Ok(Json(VersionBody::new(found.version, found.schema)?))
}

pub(super) async fn text(
    Caller(caller): Caller,
    InPath(path): InPath<VersionPath>,
    parameters: Parameters,
) -> Result<String, RegistryError> {
    let found = read(&caller.client, &path, parameters.deleted()?, &parameters).await?;
    Ok(SchemaBody::new(found.schema)?.schema)
}

pub(super) async fn referenced_by(
    Caller(caller): Caller,
    InPath(path): InPath<VersionPath>,
    parameters: Parameters,
) -> Result<Json<Vec<u32>>, RegistryError> {
    if parameters.flag("deleted")? {
        return Err(refusal(
            "listing the references of deleted versions",
            "deleted",
        ));
    }
    // A deleted version has an empty list, but it is not the latest one.
    let deleted = match Version::parse(&path.1)? {
        Version::Latest => Deleted::Excluded,
        Version::Number(_) => Deleted::Included,
    };
    let found = read(&caller.client, &path, deleted, &parameters).await?;
    Ok(Json(parameters.page()?.of(found.referenced_by)))
}

pub(super) async fn delete(
    Caller(caller): Caller,
    InPath((subject, version)): InPath<VersionPath>,
    parameters: Parameters,
) -> Result<Json<u32>, RegistryError> {
    let version = Version::parse(&version)?;
    let deleted = delete_versions(&caller.client, &subject, Some(version), &parameters).await?;
    Ok(Json(*required(deleted.first())?))
}

pub(super) async fn delete_all(
    Caller(caller): Caller,
    InPath(subject): InPath<String>,
    parameters: Parameters,
) -> Result<Json<Vec<u32>>, RegistryError> {
    Ok(Json(
        delete_versions(&caller.client, &subject, None, &parameters).await?,
    ))
}

async fn read(
    client: &Client,
    (subject, version): &VersionPath,
    deleted: Deleted,
    parameters: &Parameters,
) -> Result<GetSubjectVersionResponse, RegistryError> {
    let subject = subject_name(subject)?;
    let version = Version::parse(version)?;
    let request = GetSubjectVersionRequest {
        subject: subject.to_string(),
        version: version.number(),
        include_deleted: deleted != Deleted::Excluded,
        serialized: parameters.is_serialized()?,
        ..GetSubjectVersionRequest::default()
    };
    let found = call(client, request).await;
    found.map_err(|error| RegistryError::about(error, &subject, version))
}

async fn delete_versions(
    client: &Client,
    subject: &str,
    version: Option<Version>,
    parameters: &Parameters,
) -> Result<Vec<u32>, RegistryError> {
    let subject = subject_name(subject)?;
    let permanent = parameters.flag("permanent")?;
    let request = DeleteSubjectVersionsRequest {
        subject: subject.to_string(),
        version: version.map(Version::number_or_zero),
        permanent,
    };
    let deleted = subjects::delete(client, request).await;
    deleted.map_err(|error| match version {
        Some(Version::Number(number)) if !permanent => {
            RegistryError::about_soft_deletion(error, &subject, number)
        }
        _ => RegistryError::about(error, &subject, version.unwrap_or(Version::Latest)),
    })
}
