//! The calls that add a version to a subject.

use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{
    Import, Registration, SchemaMetadata, Subject, SubjectCommand, SubjectRejection, SubjectTable,
    SubjectVersion,
};
use flotilla_types::{ErrorCode, SchemaGuid, SchemaId, SubjectMode, SubjectName, WorkName};
use tokio::time::Instant;

use super::candidate::{Deleted, ResolvedSource};
use super::compatibility::{compare, compared_versions};
use super::lookup::{Lookup, Search};
use super::metadata::{self, WantedMetadata};
use super::service::{Registry, SubjectService, compute_until, deadline};
use super::{messages, rights};
use crate::core::audit::Change;
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::errors::{self, from_subject_rejection};
use crate::core::origin::Origin;

/// What a registration has to do.
enum Plan {
    Exists(SubjectVersion),
    Add {
        registration: Box<Registration>,
        number: u32,
        warnings: Vec<String>,
    },
}

impl Call for v1::RegisterSubjectVersionRequest {
    type Service = SubjectService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::AfterLookup
    }

    fn audit(&self) -> Audit {
        Audit::Entry(rights::audit_entry("RegisterSubjectVersion", &self.subject))
    }

    /// Serializers register their schema at every start.
    fn amend_audit(change: Change, response: &Self::Response) -> Option<Change> {
        (response.created).then(|| with_version(change, response.version.as_ref()))
    }
}

impl LocalCall for v1::RegisterSubjectVersionRequest {
    async fn handle(
        self,
        service: &SubjectService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        let name = SubjectName::parse(&self.subject)?;
        if let Err(denial) = rights::allow(node, &origin, AccessAction::Publish, &name) {
            let found = find_readable(service, &origin, &name, &self).await?;
            return found.ok_or(denial);
        }
        if let Some(connector) = &self.connector {
            WorkName::parse(connector)?;
            node.allow(
                &origin,
                AccessAction::Describe,
                Resource::Connector(connector),
            )?;
        }
        let deadline = deadline();
        let mut response = v1::RegisterSubjectVersionResponse::default();
        let mut registry = service.registry_to_read(&origin).await?;
        let version = loop {
            let number = match plan(service, &origin, &registry, &name, &self, deadline).await? {
                Plan::Exists(version) => break version,
                Plan::Add {
                    registration,
                    number,
                    warnings,
                } => {
                    allow_new_version(service, &origin, &name)?;
                    let command = SubjectCommand::Register(*registration);
                    response.created = service.change(command, deadline).await?;
                    response.warnings = warnings;
                    number
                }
            };
            if !response.created {
                registry = service.registry_to_change().await?;
                continue;
            }
            registry = service.registry();
            if let Ok(version) = registry.table.require_version(&name, Some(number), true) {
                break *version;
            }
        };
        let subject = registry.table.subject(&name);
        if let Some(connector) = self.connector
            && !subject.is_some_and(|subject| subject.has_connector(&connector))
        {
            let command = SubjectCommand::AddConnector(name.clone(), connector);
            service.change(command, deadline).await?;
        }
        response.version = Some(messages::version(&registry.table, &name, &version));
        response.schema = Some(messages::schema(&registry.table, version.id)?);
        Ok(response)
    }
}

/// Serializers register their schema and its imports even if these exist. That changes nothing, so the right to read is enough.
async fn find_readable(
    service: &SubjectService,
    origin: &Origin,
    name: &SubjectName,
    request: &v1::RegisterSubjectVersionRequest,
) -> Result<Option<v1::RegisterSubjectVersionResponse>, ApiError> {
    if request.connector.is_some() || request.version.is_some() {
        return Ok(None);
    }
    service.node.require_some_rule(origin)?;
    let registry = service.registry_to_read(origin).await?;
    let table = &registry.table;
    let Some(subject) = rights::readable_part(&service.node, origin, table, name) else {
        return Ok(None);
    };
    let lookup = Lookup {
        source: request.source.as_ref(),
        normalizes: request.normalize,
        deleted: Deleted::Excluded,
    };
    let Some(version) = lookup.find_in(subject, service, origin, &registry).await? else {
        return Ok(None);
    };
    Ok(Some(v1::RegisterSubjectVersionResponse {
        version: Some(messages::version(table, name, &version)),
        schema: Some(messages::schema(table, version.id)?),
        ..Default::default()
    }))
}

/// The schema of the latest version, if the request has only metadata.
fn latest_source(
    table: &SubjectTable,
    name: &SubjectName,
    source: Option<&v1::SchemaSource>,
) -> Result<Option<v1::SchemaSource>, ApiError> {
    if !source.is_some_and(|source| source.text.is_empty() && source.metadata.is_some()) {
        return Ok(None);
    }
    let latest = table.require_version(name, None, false).map_err(|_| {
        let message = format!("the request has only metadata, and subject {name} has no version to take the schema from");
        ApiError::new(ErrorCode::SchemaInvalid, message)
    })?;
    Ok(messages::schema(table, latest.id)?.source)
}

async fn plan(
    service: &SubjectService,
    origin: &Origin,
    registry: &Registry,
    name: &SubjectName,
    request: &v1::RegisterSubjectVersionRequest,
    deadline: Instant,
) -> Result<Plan, ApiError> {
    let source = request.source.as_ref();
    let wanted = WantedMetadata::new(&registry.table, name, source)?;
    let latest = latest_source(&registry.table, name, source)?;
    let source = ResolvedSource::new(
        &service.node,
        origin,
        &registry.table,
        latest.as_ref().or(source),
        Deleted::Excluded,
    )?;
    let settings = registry.table.settings_of(name);
    let normalizes = request.normalize || settings.normalizes();
    // New settings lead to a new version. A connector keeps its ids, because they are part of the keys of its records.
    let follows_settings = settings.has_metadata() && request.connector.is_none();
    let registry = registry.clone();
    let name = name.clone();
    let payer = service.payer(origin);
    let now = service.node.now();
    let expected = request.version;
    let format_level = service.node.settled_format_level().await;
    compute_until(origin, deadline, move || {
        let candidate = source.parse(&registry.table, normalizes)?;
        let subject = registry.table.subject(&name);
        let search = Search {
            candidate: &candidate,
            wanted: &wanted,
            registry: &registry,
            deleted: Deleted::Excluded,
        };
        let found = match subject {
            Some(subject) if follows_settings => search.with(subject, &wanted.effective)?,
            Some(subject) => search.with_any_metadata(subject)?,
            None => None,
        };
        if let Some(version) = found {
            require_number(&name, expected, version.number)?;
            return Ok(Plan::Exists(version));
        }
        candidate.refuse_invalid()?;
        let mode = settings.mode();
        if mode != SubjectMode::ReadWrite {
            let subject = Some(name);
            return Err(from_subject_rejection(&SubjectRejection::WrongMode { subject, mode }));
        }
        // The revision in the command keeps this true until it is applied.
        let number = subject.map_or(1, Subject::next_number);
        require_number(&name, expected, number)?;
        let level = settings.compatibility();
        let versions = compared_versions(subject, level);
        let mut comparison = compare(&registry, &candidate.parsed, &versions, level)?;
        if !comparison.incompatibilities.is_empty() {
            let message = format!(
                "the schema is incompatible with subject {name}, whose compatibility level is {level}: {}",
                comparison.incompatibilities.join("; ")
            );
            return Err(ApiError::new(ErrorCode::SchemaIncompatible, errors::shortened(&message)));
        }
        if let Err(error) = candidate.parsed.check_defaults() {
            // Older versions of Confluent's registry refuse this only when they normalize, so such schemas are in use.
            let message = errors::shortened(&error.to_string());
            if normalizes {
                return Err(ApiError::new(ErrorCode::SchemaInvalid, message));
            }
            comparison.warnings.push(message);
        }
        candidate.refuse_two_versions_of_a_type(&registry)?;
        candidate.verify_stored_text(&registry.table, format_level)?;
        comparison.warnings.splice(..0, candidate.warnings(&registry.table)?);
        let registration = Registration {
            revision: subject.map_or(0, |subject| subject.revision),
            subject: name,
            schema: wanted.add_to(candidate.schema, number)?,
            payer,
            now,
        };
        Ok(Plan::Add {
            registration: Box::new(registration),
            number,
            warnings: comparison.warnings,
        })
    })
    .await
}

fn require_number(name: &SubjectName, expected: Option<u32>, number: u32) -> Result<(), ApiError> {
    let Some(expected) = expected.filter(|expected| *expected != number) else {
        return Ok(());
    };
    let message = format!(
        "the schema would be version {number} of subject {name}, not version {expected}: remove version from the request"
    );
    Err(ApiError::new(ErrorCode::SchemaInvalid, message))
}

/// Otherwise a producer could decide what the topic accepts.
fn allow_new_version(
    service: &SubjectService,
    origin: &Origin,
    name: &SubjectName,
) -> Result<(), ApiError> {
    let state = service.node.state();
    let Some(topic) = state.topic_validating_with(name) else {
        return Ok(());
    };
    rights::allow(&service.node, origin, AccessAction::Alter, name).map_err(|mut denial| {
        denial.message += &format!(
            ". New versions need this right, because topic {} validates its records",
            topic.name
        );
        denial
    })
}

impl Call for v1::ImportSubjectVersionRequest {
    type Service = SubjectService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Administrator
    }

    fn audit(&self) -> Audit {
        Audit::Entry(rights::audit_entry("ImportSubjectVersion", &self.subject))
    }

    fn amend_audit(change: Change, response: &Self::Response) -> Option<Change> {
        (response.created).then(|| with_version(change, response.version.as_ref()))
    }
}

impl LocalCall for v1::ImportSubjectVersionRequest {
    async fn handle(
        self,
        service: &SubjectService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let name = SubjectName::parse(&self.subject)?;
        let numbers = 1..=SchemaId::MAX.get();
        if !numbers.contains(&self.id) || self.version.is_some_and(|one| !numbers.contains(&one)) {
            return Err(errors::invalid(format!(
                "ids and versions must be between 1 and {}",
                SchemaId::MAX
            )));
        }
        let guid = self.guid.as_deref().map(SchemaGuid::parse).transpose()?;
        let given = metadata::read(
            self.source
                .as_ref()
                .and_then(|source| source.metadata.as_ref()),
        )?;
        let deadline = deadline();
        loop {
            let before = service.registry_to_change().await?.table;
            let source = self.source.as_ref();
            let source =
                ResolvedSource::new(&service.node, &origin, &before, source, Deleted::Included)?;
            let table = before.clone();
            let format_level = service.node.settled_format_level().await;
            let parse = move || {
                let candidate = source.parse(&table, false)?;
                candidate.verify_stored_text(&table, format_level)?;
                Ok(candidate.schema)
            };
            let mut schema = compute_until(&origin, deadline, parse).await?;
            // An id that was imported without its metadata keeps that meaning.
            let present = before.schema(SchemaId::new(self.id));
            if let Some(given) = &given
                && present.is_none_or(|present| present.digest != schema.digest)
            {
                schema = metadata::with_metadata(schema, SchemaMetadata::clone(given));
            }
            let import = Import {
                subject: name.clone(),
                schema,
                id: SchemaId::new(self.id),
                guid,
                version: self.version,
                is_deleted: self.deleted,
                requires_import_mode: self.requires_import_mode,
                now: service.node.now(),
            };
            if !service
                .change(SubjectCommand::Import(import.clone()), deadline)
                .await?
            {
                continue;
            }
            let after = service.registry().table;
            if let Some(version) = after.subject(&name).and_then(|one| import.find_in(one)) {
                let existed = before.subject(&name).and_then(|one| import.find_in(one));
                return Ok(v1::ImportSubjectVersionResponse {
                    version: Some(messages::version(&after, &name, version)),
                    schema: Some(messages::schema(&after, version.id)?),
                    created: existed.is_none(),
                });
            }
        }
    }
}

fn with_version(change: Change, version: Option<&v1::SubjectVersion>) -> Change {
    change
        .with_some("version", version.map(|version| version.version))
        .with_some("id", version.map(|version| version.id))
}
