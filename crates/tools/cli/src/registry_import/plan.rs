//! Compares the other registry with the cluster. It changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_api_json::SubjectSettingsBody;
use flotilla_client::internal::subjects::{
    self, GetRegisteredSchemaRequest, IdentifiedSchema, Subject, SubjectSettings,
};
use flotilla_client::{Client, ErrorCode};
use flotilla_types::{SchemaId, SubjectMode, SubjectName};
use futures::{StreamExt, stream};

use super::catalog::{Catalog, VersionName};
use super::order::parse;
use super::progress::Progress;
use crate::error::CommandError;

const CONCURRENT_MAX: usize = 8;

#[derive(Debug, Default)]
pub(super) struct Plan {
    /// References first.
    pub(super) additions: Vec<VersionName>,
    /// Versions of an earlier import that the other registry has deleted since. Referrers first.
    pub(super) deletions: Vec<VersionName>,
    /// Without a subject, they are the defaults.
    pub(super) settings: Vec<(Option<SubjectName>, SubjectSettings)>,
    /// Number of versions that the cluster has already.
    pub(super) present: usize,
    pub(super) conflicts: Vec<String>,
    pub(super) warnings: Vec<String>,
}

/// The subjects of the cluster.
struct Target {
    subjects: BTreeMap<String, Subject>,
    defaults: SubjectSettings,
}

pub(super) async fn plan(
    catalog: &Catalog,
    order: &[VersionName],
    client: &Client,
    progress: &mut Progress<'_>,
) -> Result<Plan, CommandError> {
    let listed = subjects::list(client, "").await;
    let listed = listed.map_err(CommandError::cluster("list the subjects of the cluster"))?;
    let subjects = listed
        .subjects
        .into_iter()
        .map(|subject| (subject.name.clone(), subject));
    let target = Target {
        subjects: subjects.collect(),
        defaults: listed.defaults.unwrap_or_default(),
    };
    let mut plan = Plan::default();
    plan.warnings.clone_from(&catalog.limitations);
    let ids: BTreeSet<_> = order.iter().map(|name| catalog.versions[name].id).collect();
    let total = ids.len();
    let checks = stream::iter(ids).map(|id| async move {
        let own = find(client, id, None).await?;
        let lacks_metadata = own
            .as_ref()
            .is_some_and(|own| lacks_metadata(own, id, catalog));
        Ok::<_, CommandError>((
            id,
            lacks_metadata,
            conflict_of(id, own, catalog, client).await?,
        ))
    });
    let mut checks = checks.buffered(CONCURRENT_MAX).enumerate();
    while let Some((done, checked)) = checks.next().await {
        let (id, lacks_metadata, conflict) = checked?;
        if lacks_metadata && conflict.is_none() {
            plan.warnings.push(format!("the id {id} has no metadata in this cluster, and cannot get that of the other registry"));
        }
        plan.conflicts.extend(conflict);
        progress.show("ids checked", done + 1, total);
    }
    plan.add_versions(catalog, order, &target);
    plan.add_settings(catalog, &target);
    plan.check_modes(&target);
    Ok(plan)
}

impl Plan {
    fn add_versions(&mut self, catalog: &Catalog, order: &[VersionName], target: &Target) {
        for name in order {
            let version = catalog.versions[name];
            let subject = target.subjects.get(name.subject.as_str());
            let own = subject.and_then(|subject| {
                subject
                    .versions
                    .iter()
                    .find(|own| own.version == name.number)
            });
            match own {
                None => self.additions.push(name.clone()),
                Some(own) if own.id != version.id.get() => self.conflicts.push(format!(
                    "{name} has the id {} in this cluster, and {} in the other registry",
                    own.id, version.id
                )),
                Some(own) if version.is_deleted && !own.deleted => {
                    self.deletions.push(name.clone())
                }
                Some(own) => {
                    self.present += 1;
                    if own.deleted && !version.is_deleted {
                        self.warnings.push(format!(
                            "{name} is deleted only in this cluster, and stays deleted"
                        ));
                    }
                }
            }
        }
        self.deletions.reverse();
    }

    /// The subjects that only the cluster has must keep their rules. If there are any, the defaults of the other registry become
    /// settings of each imported subject.
    fn add_settings(&mut self, catalog: &Catalog, target: &Target) {
        let is_imported = |name: &String| {
            SubjectName::parse(name).is_ok_and(|name| catalog.subjects.contains_key(&name))
        };
        let source_defaults = SubjectSettings {
            normalize: Some(catalog.defaults.normalize()),
            ..catalog.defaults.clone()
        };
        let mut inherited = differing(&source_defaults, &target.defaults);
        if inherited != SubjectSettings::default() && target.subjects.keys().all(is_imported) {
            self.settings.push((None, std::mem::take(&mut inherited)));
        }
        for (name, own) in &catalog.subjects {
            let wanted = SubjectSettings {
                compatibility: own
                    .compatibility
                    .as_ref()
                    .or(inherited.compatibility.as_ref())
                    .cloned(),
                mode: None,
                normalize: own.normalize.or(inherited.normalize),
                default_metadata: (own
                    .default_metadata
                    .as_ref()
                    .or(inherited.default_metadata.as_ref()))
                .cloned(),
                override_metadata: (own
                    .override_metadata
                    .as_ref()
                    .or(inherited.override_metadata.as_ref()))
                .cloned(),
            };
            let changes = differing(&wanted, &target.settings_of(name));
            if changes != SubjectSettings::default() {
                self.settings.push((Some(name.clone()), changes));
            }
        }
    }

    fn check_modes(&mut self, target: &Target) {
        let versions = self
            .additions
            .iter()
            .chain(&self.deletions)
            .map(|name| Some(&name.subject));
        let changed: BTreeSet<_> = versions
            .chain(self.settings.iter().map(|(name, _)| name.as_ref()))
            .collect();
        for name in changed {
            let own = name
                .map(|name| target.settings_of(name))
                .unwrap_or_default();
            let mode = SubjectSettingsBody::new(&own, &target.defaults).mode;
            if SubjectMode::parse(&mode).is_ok_and(SubjectMode::is_read_only) {
                let owner = name.map_or_else(
                    || "the registry".to_owned(),
                    |name| format!("subject {name}"),
                );
                self.conflicts.push(format!(
                    "{owner} has the mode {mode} in this cluster: change it with `subject config`"
                ));
            }
        }
    }
}

impl Target {
    fn settings_of(&self, name: &SubjectName) -> SubjectSettings {
        let subject = self.subjects.get(name.as_str());
        subject
            .and_then(|subject| subject.settings.clone())
            .unwrap_or_default()
    }
}

/// The settings of `wanted` that `present` does not have.
fn differing(wanted: &SubjectSettings, present: &SubjectSettings) -> SubjectSettings {
    let mut changes = wanted.clone();
    if wanted.compatibility == present.compatibility {
        changes.compatibility = None;
    }
    if wanted.normalize == present.normalize {
        changes.normalize = None;
    }
    if wanted.default_metadata == present.default_metadata {
        changes.default_metadata = None;
    }
    if wanted.override_metadata == present.override_metadata {
        changes.override_metadata = None;
    }
    changes
}

/// Why the cluster cannot give the id, or its GUID, the meaning that it has in the other registry.
async fn conflict_of(
    id: SchemaId,
    own: Option<IdentifiedSchema>,
    catalog: &Catalog,
    client: &Client,
) -> Result<Option<String>, CommandError> {
    let guid = catalog.schemas[&id].guid.map(|guid| guid.to_string());
    if let Some(own) = own {
        if !has_meaning(&own, id, catalog) {
            return Ok(Some(format!(
                "the id {id} has another schema in this cluster: see `subject show --id {id}`"
            )));
        }
        return Ok(match guid {
            Some(guid) if guid != own.guid => Some(format!(
                "the id {id} has the GUID {} in this cluster, and {guid} in the other registry",
                own.guid
            )),
            _ => None,
        });
    }
    let Some(guid) = guid else {
        return Ok(None);
    };
    Ok(match find(client, id, Some(guid.clone())).await? {
        Some(own) if !has_meaning(&own, id, catalog) => Some(format!(
            "the GUID {guid} of the id {id} belongs to the schema with id {} in this cluster",
            own.id
        )),
        _ => None,
    })
}

fn has_meaning(own: &IdentifiedSchema, id: SchemaId, catalog: &Catalog) -> bool {
    let other = &catalog.schemas[&id].source;
    own.source.as_ref().is_some_and(|own| {
        own.schema_type == other.schema_type
            && own.references == other.references
            // An id that was imported without its metadata keeps that meaning.
            && (own.metadata.is_none() || own.metadata == other.metadata)
            && (own.text == other.text
                || parse(catalog, id).is_ok_and(|parsed| parsed.canonical_text() == own.text))
    })
}

fn lacks_metadata(own: &IdentifiedSchema, id: SchemaId, catalog: &Catalog) -> bool {
    catalog.schemas[&id].source.metadata.is_some()
        && own
            .source
            .as_ref()
            .is_some_and(|own| own.metadata.is_none())
}

async fn find(
    client: &Client,
    id: SchemaId,
    guid: Option<String>,
) -> Result<Option<IdentifiedSchema>, CommandError> {
    let request = GetRegisteredSchemaRequest {
        id: id.get(),
        guid,
        ..Default::default()
    };
    match subjects::call(client, request).await {
        Ok(found) => Ok(found.schema),
        Err(error) if error.code() == ErrorCode::UnknownSchema => Ok(None),
        Err(error) => Err(CommandError::cluster(format!("check the id {id}"))(error)),
    }
}
