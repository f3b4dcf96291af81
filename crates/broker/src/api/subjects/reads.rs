//! The calls that change nothing.

use flotilla_formats::SchemaKey;
use flotilla_protocol::{ApiError, ErrorReason, v1};
use flotilla_state::access::AccessAction;
use flotilla_state::metadata::{SubjectTable, SubjectVersion};
use flotilla_types::{ErrorCode, SchemaGuid, SchemaId, SchemaType, SubjectName};

use super::candidate::{Deleted, ResolvedSource};
use super::compatibility::{compare, compared_versions};
use super::lookup::Lookup;
use super::service::{Registry, SubjectService, compute_until, deadline};
use super::{messages, metadata, rights};
use crate::api::compiled_schemas::{dependencies, ids_of, require_schema, unknown_schema};
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::errors::{self, from_subject_rejection};
use crate::core::majority;
use crate::core::origin::Origin;

/// A page of subjects ends after this many versions and subjects. With the longest names, that is about 6 MB.
const PAGE_ENTRIES_MAX: usize = 1_000;
/// In a page, this much metadata counts as one entry.
const PAGE_ENTRY_BYTES: usize = 4 << 10;
/// Maximum number of versions that are listed with a schema.
const LISTED_VERSIONS_MAX: usize = 10_000;

/// Their handlers check access.
macro_rules! reading_calls {
    ($($request:ident: $access:ident;)*) => {$(
        impl Call for v1::$request {
            type Service = SubjectService;
            type Route = Local;

            fn access(&self) -> Access<'_> {
                Access::$access
            }

            fn audit(&self) -> Audit {
                Audit::NotAudited
            }
        }
    )*};
}

reading_calls! {
    CheckSubjectVersionRequest: AfterLookup;
    DescribeSubjectRequest: AfterLookup;
    FindSubjectVersionRequest: AfterLookup;
    GetRegisteredSchemaRequest: AfterLookup;
    GetSubjectVersionRequest: AfterLookup;
    ListSubjectsRequest: PerItem;
}

impl LocalCall for v1::GetRegisteredSchemaRequest {
    async fn handle(
        self,
        service: &SubjectService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        node.require_some_rule(&origin)?;
        let key = match &self.guid {
            Some(guid) => SchemaKey::Guid(SchemaGuid::parse(guid)?),
            None => SchemaKey::Id(SchemaId::new(self.id)),
        };
        let visible = |table: &SubjectTable| {
            let mut ids = ids_of(table, key).into_iter();
            ids.find(|id| rights::sees_schema(node, &origin, table, *id))
        };
        // An id never changes its meaning, so the copy of this node is enough if it has the id.
        let mut registry = service.registry();
        if visible(&registry.table).is_none() {
            let caught_up = node.catch_up().await;
            caught_up.map_err(|error| majority::unconfirmed(&unknown_schema(key), error))?;
            registry = service.registry();
        } else if self.include_versions {
            registry = service.registry_to_read(&origin).await?;
        }
        let table = &registry.table;
        let id = visible(table).ok_or_else(|| unreadable(table, &origin, key))?;
        let mut response = v1::GetRegisteredSchemaResponse {
            schema: Some(schema_message(&registry, &origin, id, self.serialized).await?),
            ..Default::default()
        };
        if self.include_dependencies {
            let found = dependencies(table, &require_schema(table, id)?.references)?;
            let found = found
                .into_iter()
                .map(|(name, schema)| v1::SchemaDependency {
                    name: name.to_owned(),
                    text: (*schema.text).to_owned(),
                });
            response.dependencies = found.collect();
        }
        if self.include_versions {
            let subjects = table.subjects_of(id);
            for subject in subjects.filter(|one| rights::sees(node, &origin, &one.name)) {
                let versions = subject.versions.iter().filter(|version| version.id == id);
                let versions = versions.map(|one| messages::version(table, &subject.name, one));
                response.versions.extend(versions);
                if response.versions.len() > LISTED_VERSIONS_MAX {
                    let message = format!(
                        "schema {id} is in more than {LISTED_VERSIONS_MAX} versions: list the subjects instead"
                    );
                    return Err(ApiError::new(ErrorCode::InvalidArgument, message));
                }
            }
        } else if let Some(name) = &self.subject
            && let Some(subject) = table.subject(&SubjectName::parse(name)?)
            && rights::sees(node, &origin, &subject.name)
        {
            let versions = subject.versions.iter().filter(|version| version.id == id);
            response.versions =
                Vec::from_iter(versions.map(|one| messages::version(table, &subject.name, one)));
        }
        Ok(response)
    }
}

fn unreadable(table: &SubjectTable, origin: &Origin, key: SchemaKey) -> ApiError {
    if ids_of(table, key).is_empty() {
        return unknown_schema(key);
    }
    let message = format!(
        "{} is not allowed to read schema {key}: it needs the right to describe a subject with this schema, or the topic of \
         such a subject",
        origin.caller()
    );
    ApiError::new(ErrorCode::PermissionDenied, message)
}

impl LocalCall for v1::GetSubjectVersionRequest {
    async fn handle(
        self,
        service: &SubjectService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        node.require_some_rule(&origin)?;
        let name = SubjectName::parse(&self.subject)?;
        let registry = service.registry_to_read(&origin).await?;
        let table = &registry.table;
        rights::allow_version(node, &origin, table, &name, self.version)?;
        let number = match self.version {
            None if !self.properties.is_empty() => {
                rights::allow(node, &origin, AccessAction::Describe, &name)?;
                Some(latest_with_properties(table, &name, &self)?)
            }
            number => number,
        };
        let version = table.require_version(&name, number, self.include_deleted);
        let version = version.map_err(|rejection| from_subject_rejection(&rejection))?;
        let referrers = table.referrers_of_version(&name, version).map(|one| one.id);
        let referenced_by = referrers
            .filter(|id| table.is_live(*id))
            .map(SchemaId::get)
            .collect();
        Ok(v1::GetSubjectVersionResponse {
            version: Some(messages::version(table, &name, version)),
            referenced_by,
            schema: Some(schema_message(&registry, &origin, version.id, self.serialized).await?),
        })
    }
}

fn latest_with_properties(
    table: &SubjectTable,
    name: &SubjectName,
    request: &v1::GetSubjectVersionRequest,
) -> Result<u32, ApiError> {
    let subject = table.require_subject(name, request.include_deleted);
    let subject = subject.map_err(|rejection| from_subject_rejection(&rejection))?;
    let found = subject.versions.iter().rev().find(|version| {
        (request.include_deleted || !version.is_deleted)
            && metadata::has_properties(metadata::stored(table, version.id), &request.properties)
    });
    let found = found.ok_or_else(|| {
        not_found(format!(
            "subject {name} has no version with these properties"
        ))
    })?;
    Ok(found.number)
}

fn not_found(message: String) -> ApiError {
    ApiError::new(ErrorCode::UnknownSchema, message).with_reason(ErrorReason::SchemaNotFound)
}

impl LocalCall for v1::FindSubjectVersionRequest {
    async fn handle(
        self,
        service: &SubjectService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        node.require_some_rule(&origin)?;
        let name = SubjectName::parse(&self.subject)?;
        let registry = service.registry_to_read(&origin).await?;
        let table = &registry.table;
        let lookup = Lookup {
            source: self.source.as_ref(),
            normalizes: self.normalize,
            deleted: Deleted::included_if(self.include_deleted),
        };
        // Serializers look up each file that their schema imports, so the versions that it refers to are enough.
        let found = match rights::readable_part(node, &origin, table, &name) {
            Some(subject) if self.include_deleted || subject.live_versions().next().is_some() => {
                lookup.find_in(subject, service, &origin, &registry).await?
            }
            Some(_) | None => None,
        };
        let Some(version) = found else {
            rights::allow(node, &origin, AccessAction::Describe, &name)?;
            let subject = table.require_subject(&name, self.include_deleted);
            subject.map_err(|rejection| from_subject_rejection(&rejection))?;
            return Err(not_found(format!(
                "subject {name} has no version with this schema: register it"
            )));
        };
        Ok(v1::FindSubjectVersionResponse {
            version: Some(messages::version(table, &name, &version)),
            schema: Some(schema_message(&registry, &origin, version.id, self.serialized).await?),
        })
    }
}

impl LocalCall for v1::CheckSubjectVersionRequest {
    async fn handle(
        self,
        service: &SubjectService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        let name = rights::allowed_subject(node, &origin, AccessAction::Describe, &self.subject)?;
        let registry = service.registry_to_read(&origin).await?;
        let table = &registry.table;
        let settings = table.settings_of(&name);
        let level = settings.compatibility();
        let mut versions: Vec<SubjectVersion> = compared_versions(table.subject(&name), level);
        match self.version {
            None => {}
            Some(0) => versions.truncate(1),
            number => {
                let version = table.require_version(&name, number, false);
                versions = vec![*version.map_err(|rejection| from_subject_rejection(&rejection))?];
            }
        }
        let source = ResolvedSource::new(
            node,
            &origin,
            table,
            self.source.as_ref(),
            Deleted::Excluded,
        )?;
        let normalizes = self.normalize || settings.normalizes();
        let check = move || {
            let candidate = source.parse(&registry.table, normalizes)?;
            candidate.refuse_invalid()?;
            let mut comparison = compare(&registry, &candidate.parsed, &versions, level)?;
            comparison
                .warnings
                .splice(..0, candidate.warnings(&registry.table)?);
            Ok(comparison)
        };
        let comparison = compute_until(&origin, deadline(), check).await?;
        Ok(v1::CheckSubjectVersionResponse {
            incompatibilities: comparison.incompatibilities,
            warnings: comparison.warnings,
        })
    }
}

impl LocalCall for v1::ListSubjectsRequest {
    async fn handle(
        self,
        service: &SubjectService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let table = service.registry_to_read(&origin).await?.table;
        let mut response = v1::ListSubjectsResponse {
            defaults: Some(messages::defaults(&table)),
            ..Default::default()
        };
        let subjects = table.subjects().filter(|subject| {
            let name = subject.name.as_str();
            name > self.page_token.as_str()
                && name.starts_with(&self.prefix)
                && rights::sees(&service.node, &origin, &subject.name)
        });
        let mut entries = 0;
        for subject in subjects {
            response.subjects.push(messages::subject(&table, subject));
            entries +=
                1 + subject.versions.len() + subject.settings.metadata_bytes() / PAGE_ENTRY_BYTES;
            if entries >= PAGE_ENTRIES_MAX {
                response.next_page_token = subject.name.to_string();
                break;
            }
        }
        Ok(response)
    }
}

impl LocalCall for v1::DescribeSubjectRequest {
    async fn handle(
        self,
        service: &SubjectService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        node.require_some_rule(&origin)?;
        let allowed = |name| rights::allowed_subject(node, &origin, AccessAction::Describe, name);
        let name = self.subject.as_deref().map(allowed).transpose()?;
        let table = service.registry_to_read(&origin).await?.table;
        let subject = name.map(|name| match table.subject(&name) {
            Some(subject) => messages::subject(&table, subject),
            None => v1::Subject {
                name: name.to_string(),
                versions: Vec::new(),
                settings: Some(v1::SubjectSettings::default()),
            },
        });
        Ok(v1::DescribeSubjectResponse {
            subject,
            defaults: Some(messages::defaults(&table)),
        })
    }
}

async fn schema_message(
    registry: &Registry,
    origin: &Origin,
    id: SchemaId,
    is_serialized: bool,
) -> Result<v1::IdentifiedSchema, ApiError> {
    let mut message = messages::schema(&registry.table, id)?;
    if is_serialized && require_schema(&registry.table, id)?.schema_type == SchemaType::Protobuf {
        let registry = registry.clone();
        let serialize = move || {
            let schema = registry.compiled.compile(&registry.table, id)?;
            if let Some(reason) = schema.incomparability() {
                let message =
                    format!("schema {id} has no descriptor, so request its text: {reason}");
                return Err(ApiError::new(
                    ErrorCode::SchemaInvalid,
                    errors::shortened(&message),
                ));
            }
            Ok(schema.serialized_text())
        };
        let serialized = compute_until(origin, deadline(), serialize).await?;
        if let Some((source, text)) = message.source.as_mut().zip(serialized) {
            source.text = text;
        }
    }
    Ok(message)
}
