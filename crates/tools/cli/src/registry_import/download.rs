//! Reads everything that the other registry has.

use std::collections::BTreeSet;
use std::collections::btree_map::Entry;

use flotilla_api_json::SchemaMetadataBody;
use flotilla_client::internal::subjects::{
    SchemaMetadata, SchemaReference, SchemaSource, SubjectSettings,
};
use flotilla_types::{
    CompatibilityLevel, SchemaGuid, SchemaId, SchemaType, SubjectError, SubjectName,
};
use futures::{StreamExt, stream};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::catalog::{Catalog, Schema, Version, VersionName};
use super::progress::Progress;
use super::rest::Rest;
use crate::error::{CommandError, RegistryError};
use crate::limits::{IMPORT_BYTES_MAX, IMPORT_VERSIONS_MAX};

const CONCURRENT_MAX: usize = 8;
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
/// A shorter list of subjects is complete. Confluent's registry cuts the list at a configurable length, by default 20,000.
const FULL_PAGE_MIN: usize = 100;
/// Settings that change the behaviour of a registry, and that Flotilla does not have.
const UNSUPPORTED_SETTINGS: [&str; 4] = [
    "alias",
    "compatibilityGroup",
    "defaultRuleSet",
    "overrideRuleSet",
];

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ConfigBody {
    compatibility_level: Option<String>,
    normalize: Option<bool>,
    default_metadata: Option<SchemaMetadataBody>,
    override_metadata: Option<SchemaMetadataBody>,
    #[serde(flatten)]
    others: Map<String, Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct VersionBody {
    id: u32,
    guid: Option<String>,
    schema_type: Option<String>,
    schema: String,
    references: Option<Vec<ReferenceBody>>,
    metadata: Option<SchemaMetadataBody>,
    #[serde(default)]
    rule_set: Value,
}

#[derive(Deserialize)]
struct ReferenceBody {
    name: String,
    subject: String,
    version: i64,
}

/// Why a version is left out.
#[derive(Debug, thiserror::Error)]
enum Unsupported {
    #[error(
        "it has a rule set, and without its rules clients would no longer validate, transform or encrypt fields"
    )]
    RuleSet,
    #[error("its id {0} is not a number from 1 to {max}", max = SchemaId::MAX)]
    Id(u32),
    #[error("its id {0} also stands for another schema in that registry")]
    AmbiguousId(SchemaId),
    #[error("its reference {0:?} names no fixed version")]
    ReferenceVersion(String),
    #[error(transparent)]
    Invalid(#[from] SubjectError),
}

struct SubjectBodies {
    config: ConfigBody,
    all: BTreeSet<u32>,
    active: BTreeSet<u32>,
}

pub(super) async fn download(
    rest: &Rest,
    progress: &mut Progress<'_>,
) -> Result<Catalog, CommandError> {
    let mut catalog = Catalog::default();
    let mut names = Vec::new();
    for name in list_subjects(rest).await? {
        match SubjectName::parse(&name) {
            Ok(name) => names.push(name),
            Err(error) => catalog.unsupported.push(format!("subject {name}: {error}")),
        }
    }
    let defaults: ConfigBody = rest.get("/config").await?;
    catalog.defaults = defaults.into_settings("the defaults", &mut catalog.unsupported);
    let versions = read_subjects(rest, names, &mut catalog, progress).await?;

    let total = versions.len();
    let reads = versions.into_iter().map(|(name, is_deleted)| async move {
        let path = format!(
            "/subjects/{}/versions/{}?deleted=true",
            escaped(&name.subject),
            name.number
        );
        let body = rest.get::<VersionBody>(&path).await;
        (name, is_deleted, body)
    });
    let mut reads = stream::iter(reads).buffered(CONCURRENT_MAX).enumerate();
    let mut bytes = 0;
    while let Some((done, (name, is_deleted, body))) = reads.next().await {
        let body = body?;
        if !catalog.schemas.contains_key(&SchemaId::new(body.id)) {
            bytes += body.bytes();
        }
        if bytes > IMPORT_BYTES_MAX {
            return Err(exceeds(rest, "bytes of schemas", IMPORT_BYTES_MAX));
        }
        if let Err(reason) = add_version(&mut catalog, &name, is_deleted, body) {
            catalog.unsupported.push(format!("{name}: {reason}"));
        }
        progress.show("versions read", done + 1, total);
    }
    Ok(catalog)
}

/// A registry without pages ignores `offset`, and returns the same names again.
async fn list_subjects(rest: &Rest) -> Result<BTreeSet<String>, CommandError> {
    let mut names = BTreeSet::new();
    let mut bytes = 0;
    let mut path = "/subjects?deleted=true".to_owned();
    loop {
        let page: Vec<String> = rest.get(&path).await?;
        let is_last = page.len() < FULL_PAGE_MIN;
        let known = names.len();
        bytes += page.iter().map(String::len).sum::<usize>();
        names.extend(page);
        if names.len() > IMPORT_VERSIONS_MAX {
            return Err(exceeds(rest, "subjects", IMPORT_VERSIONS_MAX));
        }
        if bytes > IMPORT_BYTES_MAX {
            return Err(exceeds(rest, "bytes of names", IMPORT_BYTES_MAX));
        }
        if is_last || names.len() == known {
            return Ok(names);
        }
        path = format!("/subjects?deleted=true&offset={}", names.len());
    }
}

/// Adds the settings of the subjects. Returns their versions, and whether each is deleted.
async fn read_subjects(
    rest: &Rest,
    names: Vec<SubjectName>,
    catalog: &mut Catalog,
    progress: &mut Progress<'_>,
) -> Result<Vec<(VersionName, bool)>, CommandError> {
    let total = names.len();
    let reads = names.into_iter().map(|name| async move {
        let bodies = read_subject(rest, &name).await;
        (name, bodies)
    });
    let mut reads = stream::iter(reads).buffered(CONCURRENT_MAX);
    let mut versions = Vec::new();
    while let Some((subject, bodies)) = reads.next().await {
        let SubjectBodies {
            config,
            all,
            active,
        } = bodies?;
        if versions.len() + all.len() > IMPORT_VERSIONS_MAX {
            return Err(exceeds(rest, "versions", IMPORT_VERSIONS_MAX));
        }
        for number in all {
            let subject = subject.clone();
            versions.push((VersionName { subject, number }, !active.contains(&number)));
        }
        let settings =
            config.into_settings(&format!("subject {subject}"), &mut catalog.unsupported);
        catalog.subjects.insert(subject, settings);
        progress.show("subjects read", catalog.subjects.len(), total);
    }
    Ok(versions)
}

async fn read_subject(rest: &Rest, name: &SubjectName) -> Result<SubjectBodies, CommandError> {
    let name = escaped(name);
    // In this order, a version that is registered meanwhile is not taken for a deleted one.
    let all = rest
        .get(&format!("/subjects/{name}/versions?deleted=true"))
        .await?;
    let active = rest
        .get_if_found(&format!("/subjects/{name}/versions"))
        .await?;
    let config = rest.get_if_found(&format!("/config/{name}")).await?;
    Ok(SubjectBodies {
        config: config.unwrap_or_default(),
        all,
        active: active.unwrap_or_default(),
    })
}

fn add_version(
    catalog: &mut Catalog,
    name: &VersionName,
    is_deleted: bool,
    body: VersionBody,
) -> Result<(), Unsupported> {
    if has_content(&body.rule_set) {
        return Err(Unsupported::RuleSet);
    }
    let id = SchemaId::new(body.id);
    if body.id == 0 || id > SchemaId::MAX {
        return Err(Unsupported::Id(body.id));
    }
    let schema = body.into_schema()?;
    match catalog.schemas.entry(id) {
        Entry::Occupied(known) if known.get().source != schema.source => {
            return Err(Unsupported::AmbiguousId(id));
        }
        Entry::Occupied(_) => {}
        Entry::Vacant(entry) => {
            entry.insert(schema);
        }
    }
    catalog
        .versions
        .insert(name.clone(), Version { id, is_deleted });
    Ok(())
}

impl VersionBody {
    fn bytes(&self) -> usize {
        let references = self.references.iter().flatten();
        let references =
            references.map(|one| size_of::<SchemaReference>() + one.name.len() + one.subject.len());
        let metadata = self.metadata.as_ref().map_or(0, SchemaMetadataBody::bytes);
        self.schema.len() + references.sum::<usize>() + metadata
    }

    fn into_schema(self) -> Result<Schema, Unsupported> {
        let schema_type = self
            .schema_type
            .as_deref()
            .map_or(Ok(SchemaType::Avro), SchemaType::parse)?;
        let mut references = Vec::new();
        let mut targets = Vec::new();
        for ReferenceBody {
            name,
            subject,
            version,
        } in self.references.unwrap_or_default()
        {
            let Ok(number @ 1..) = u32::try_from(version) else {
                return Err(Unsupported::ReferenceVersion(name));
            };
            let subject = SubjectName::parse(&subject)?;
            references.push(SchemaReference {
                name,
                subject: subject.to_string(),
                version: number,
            });
            targets.push(VersionName { subject, number });
        }
        Ok(Schema {
            source: SchemaSource {
                schema_type: schema_type.to_string(),
                text: self.schema,
                references,
                metadata: unless_empty(self.metadata),
            },
            guid: self.guid.as_deref().map(SchemaGuid::parse).transpose()?,
            targets,
        })
    }
}

impl ConfigBody {
    /// Modes are not copied: a registry is often made read-only for its migration.
    fn into_settings(self, owner: &str, unsupported: &mut Vec<String>) -> SubjectSettings {
        for name in UNSUPPORTED_SETTINGS {
            if self.others.get(name).is_some_and(has_content) {
                unsupported.push(format!(
                    "the setting {name} of {owner}: Flotilla has no such setting"
                ));
            }
        }
        let compatibility = match self
            .compatibility_level
            .as_deref()
            .map(CompatibilityLevel::parse)
        {
            Some(Ok(level)) => Some(level.to_string()),
            Some(Err(error)) => {
                unsupported.push(format!("the compatibility level of {owner}: {error}"));
                None
            }
            None => None,
        };
        SubjectSettings {
            compatibility,
            mode: None,
            normalize: self.normalize,
            default_metadata: unless_empty(self.default_metadata),
            override_metadata: unless_empty(self.override_metadata),
        }
    }
}

fn unless_empty(body: Option<SchemaMetadataBody>) -> Option<SchemaMetadata> {
    let metadata = SchemaMetadata::from(body?);
    (metadata != SchemaMetadata::default()).then_some(metadata)
}

/// Registries write an absent feature as null, or as an object of empty lists.
fn has_content(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => fields.values().any(has_content),
        Value::Bool(_) | Value::Number(_) => true,
    }
}

fn escaped(name: &SubjectName) -> String {
    utf8_percent_encode(name.as_str(), ESCAPED).to_string()
}

fn exceeds(rest: &Rest, what: &'static str, limit: usize) -> CommandError {
    rest.error("", RegistryError::Limit { what, limit })
}
