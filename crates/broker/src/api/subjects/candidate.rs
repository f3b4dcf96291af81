//! A schema of a request: its references are resolved, it is parsed, and it is looked up in a subject.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_formats::{ParseError, Schema};
use flotilla_protocol::{ApiError, v1};
use flotilla_schema::limits::SUBJECT_SCHEMA_BYTES_MAX;
use flotilla_state::metadata::{
    FormatLevel, NewSchema, SchemaDigest, SchemaReference, Subject, SubjectTable, SubjectVersion,
};
use flotilla_types::{ErrorCode, SchemaId, SchemaType, SubjectName};
use sha2::{Digest, Sha256};

use super::rights;
use super::service::Registry;
use crate::api::compiled_schemas::{Fingerprint, dependencies, require_schema, texts_of};
use crate::core::compute::refuse_when_abandoned;
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::limits::{SUBJECT_REFERENCE_NAME_BYTES_MAX, SUBJECT_REFERENCES_MAX};

/// From this format level on, the registry stores schemas that the nodes of earlier releases cannot parse.
const ALL_SCHEMAS_LEVEL: FormatLevel = FormatLevel::new(4);
/// Maximum number of warnings about a schema itself.
const OWN_WARNINGS_MAX: usize = 10;

/// A schema whose references exist, and that is not parsed yet.
pub(super) struct ResolvedSource {
    schema_type: SchemaType,
    text: String,
    references: Vec<SchemaReference>,
}

pub(super) struct Candidate {
    pub(super) parsed: Schema,
    /// As it would be stored.
    pub(super) schema: NewSchema,
    normalizes: bool,
}

/// A reference that does not count, because an earlier one has its name and another schema.
struct HiddenReference<'a> {
    name: &'a str,
    id: SchemaId,
    first: SchemaId,
}

/// Whether softly deleted versions count.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Deleted {
    Included,
    Excluded,
}

impl ResolvedSource {
    /// The caller must be allowed to read the references, because the right to the new schema will include them.
    pub(super) fn new(
        node: &Node,
        origin: &Origin,
        table: &SubjectTable,
        source: Option<&v1::SchemaSource>,
        deleted: Deleted,
    ) -> Result<Self, ApiError> {
        let source = source.ok_or_else(|| invalid("the request has no schema"))?;
        let schema_type = SchemaType::parse(&source.schema_type);
        let schema_type = schema_type.map_err(|error| invalid(&error.to_string()))?;
        if source.references.len() > SUBJECT_REFERENCES_MAX {
            return Err(invalid(&format!(
                "the schema has {} references; the maximum is {SUBJECT_REFERENCES_MAX}",
                source.references.len()
            )));
        }
        let mut names = BTreeSet::new();
        let mut references = Vec::new();
        for reference in &source.references {
            let name = &reference.name;
            if !(1..=SUBJECT_REFERENCE_NAME_BYTES_MAX).contains(&name.len()) || !names.insert(name)
            {
                return Err(invalid(&format!(
                    "each reference needs a name of its own, with 1 to {SUBJECT_REFERENCE_NAME_BYTES_MAX} bytes"
                )));
            }
            let subject = SubjectName::parse(&reference.subject);
            let subject =
                subject.map_err(|error| invalid(&format!("reference {name}: {error}")))?;
            let number = (reference.version > 0).then_some(reference.version);
            rights::allow_version(node, origin, table, &subject, number)?;
            let version = table
                .require_version(&subject, number, deleted == Deleted::Included)
                .map_err(|error| {
                    invalid(&format!("reference {name}: {error}: register it first"))
                })?;
            let target_type = table.schema(version.id).map(|target| target.schema_type);
            if target_type != Some(schema_type) {
                return Err(invalid(&format!(
                    "reference {name} is not a schema of the type {schema_type}"
                )));
            }
            references.push(SchemaReference {
                name: name.clone(),
                subject,
                version: version.number,
                id: version.id,
            });
        }
        Ok(Self {
            schema_type,
            text: source.text.clone(),
            references,
        })
    }

    /// Accepts an invalid schema too, because the registry can have it from an import. This can take long.
    pub(super) fn parse(
        mut self,
        table: &SubjectTable,
        normalizes: bool,
    ) -> Result<Candidate, ApiError> {
        if normalizes {
            (self.references).sort_by(|one, other| one.name.cmp(&other.name));
        }
        let dependencies = dependencies(table, &self.references)?;
        let parsed = Schema::parse_stored(self.schema_type, &self.text, &texts_of(&dependencies));
        let parsed = parsed.map_err(|error| invalid(&error.to_string()))?;
        let text = if normalizes {
            parsed.normalized_text()
        } else {
            parsed.canonical_text()
        };
        if text.len() > SUBJECT_SCHEMA_BYTES_MAX {
            let bytes = text.len();
            return Err(invalid(&ParseError::TooLarge { bytes }.to_string()));
        }
        let schema = NewSchema {
            digest: digest(table, self.schema_type, &text, &self.references),
            schema_type: self.schema_type,
            text: text.into(),
            references: self.references,
            metadata: None,
        };
        Ok(Candidate {
            parsed,
            schema,
            normalizes,
        })
    }
}

impl Candidate {
    /// The version with this text and these references, or else the latest one with the same resolved form. Serializers print a
    /// schema in their own way, and may write its references out. This can take long.
    pub(super) fn find_in(
        &self,
        registry: &Registry,
        subject: &Subject,
        deleted: Deleted,
    ) -> Result<Option<SubjectVersion>, ApiError> {
        let newest_first = subject.versions.iter().rev();
        let versions = newest_first.filter(|one| deleted == Deleted::Included || !one.is_deleted);
        let ids: Vec<_> = registry.table.ids_with_digest(self.schema.digest).collect();
        if let Some(version) = versions.clone().find(|one| ids.contains(&one.id)) {
            return Ok(Some(*version));
        }
        let table = &registry.table;
        let texts = texts_of(&dependencies(table, &self.schema.references)?);
        let form = self.parsed.resolved_form(&texts);
        let mut own = vec![Fingerprint::of(&form)];
        if self.normalizes && self.schema.schema_type == SchemaType::Protobuf {
            // Normalizing can change the positions of messages.
            own.push(Fingerprint::of(
                &self.parse_stored_text(table)?.resolved_form(&texts),
            ));
        }
        let is_complete = form.includes_references
            && hidden_references(table, &self.schema.references)?.is_empty();
        for version in versions {
            refuse_when_abandoned()?;
            let stored = require_schema(table, version.id)?;
            if stored.schema_type == self.schema.schema_type
                && own.contains(&registry.compiled.fingerprint(table, stored)?)
                && (is_complete
                    || resolved_references(registry, &stored.references)?
                        == resolved_references(registry, &self.schema.references)?)
            {
                return Ok(Some(*version));
            }
        }
        Ok(None)
    }

    /// Only an import adds an invalid schema.
    pub(super) fn refuse_invalid(&self) -> Result<(), ApiError> {
        match self.parsed.invalidity() {
            Some(error) => Err(invalid(&error.to_string())),
            None => Ok(()),
        }
    }

    /// What the author of a new version should know about the schema itself.
    pub(super) fn warnings(&self, table: &SubjectTable) -> Result<Vec<String>, ApiError> {
        let hidden = hidden_references(table, &self.schema.references)?;
        let mut warnings = self.parsed.own_warnings();
        warnings.extend(hidden.iter().map(HiddenReference::describe));
        let warnings = warnings.iter().take(OWN_WARNINGS_MAX);
        Ok(warnings.map(|text| errors::shortened(text)).collect())
    }

    /// Avro's bytes have no field numbers, so readers that choose another version of a referenced type would misread them. This can
    /// take long.
    pub(super) fn refuse_two_versions_of_a_type(
        &self,
        registry: &Registry,
    ) -> Result<(), ApiError> {
        if self.schema.schema_type != SchemaType::Avro {
            return Ok(());
        }
        let table = &registry.table;
        for hidden in hidden_references(table, &self.schema.references)? {
            refuse_when_abandoned()?;
            let own = registry.compiled.compile(table, hidden.id)?;
            if !own.same_encoding(&*registry.compiled.compile(table, hidden.first)?) {
                return Err(invalid(&hidden.describe()));
            }
        }
        Ok(())
    }

    /// Fails unless all nodes can parse the stored text again. Otherwise no record with its id could be read. This can take long.
    pub(super) fn verify_stored_text(
        &self,
        table: &SubjectTable,
        level: FormatLevel,
    ) -> Result<(), ApiError> {
        let stored = self.parse_stored_text(table)?;
        if let (Some(error), None) = (stored.incomparability(), self.parsed.incomparability()) {
            return Err(refused_as_stored(error));
        }
        if stored.needs_format_level_4() && level < ALL_SCHEMAS_LEVEL {
            let mut reasons = stored.own_warnings();
            reasons.insert(
                0,
                "nodes of the earlier release cannot parse the schema: upgrade all nodes to format level 4".to_owned(),
            );
            return Err(invalid(&reasons.join("; ")));
        }
        Ok(())
    }

    fn parse_stored_text(&self, table: &SubjectTable) -> Result<Schema, ApiError> {
        let texts = texts_of(&dependencies(table, &self.schema.references)?);
        let stored = Schema::parse_stored(self.schema.schema_type, &self.schema.text, &texts);
        stored.map_err(|error| refused_as_stored(&error))
    }
}

impl HiddenReference<'_> {
    fn describe(&self) -> String {
        let Self { name, id, first } = self;
        format!(
            "the references lead to two versions of {name}, with the ids {first} and {id}, and readers use only one: let all of \
             them refer to the same version"
        )
    }
}

impl Deleted {
    pub(super) const fn included_if(is_included: bool) -> Self {
        if is_included {
            Self::Included
        } else {
            Self::Excluded
        }
    }
}

fn hidden_references<'a>(
    table: &'a SubjectTable,
    references: &'a [SchemaReference],
) -> Result<Vec<HiddenReference<'a>>, ApiError> {
    let mut first_with_name = BTreeMap::new();
    for (name, schema) in dependencies(table, references)? {
        first_with_name.entry(name).or_insert(schema);
    }
    let indirect = first_with_name
        .values()
        .flat_map(|&schema| &schema.references);
    let mut hidden = BTreeMap::new();
    for reference in references.iter().chain(indirect) {
        let name = reference.name.as_str();
        let id = reference.id;
        if let Some(first) = first_with_name.get(name).map(|schema| schema.id)
            && first != id
        {
            hidden.insert((name, id), HiddenReference { name, id, first });
        }
    }
    Ok(hidden.into_values().collect())
}

/// The resolved forms of all schemas that the references lead to, by name. The one that counts is the first.
fn resolved_references<'a>(
    registry: &'a Registry,
    references: &'a [SchemaReference],
) -> Result<BTreeMap<&'a str, Vec<Fingerprint>>, ApiError> {
    let table = &registry.table;
    let mut schemas = dependencies(table, references)?;
    for hidden in hidden_references(table, references)? {
        schemas.push((hidden.name, require_schema(table, hidden.id)?));
    }
    let mut resolved: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (name, schema) in schemas {
        refuse_when_abandoned()?;
        let fingerprint = registry.compiled.fingerprint(table, schema)?;
        let known = resolved.entry(name).or_default();
        if !known.contains(&fingerprint) {
            known.push(fingerprint);
        }
    }
    Ok(resolved)
}

/// Digests are stored and compared between clusters, so this must never change.
fn digest(
    table: &SubjectTable,
    schema_type: SchemaType,
    text: &str,
    references: &[SchemaReference],
) -> SchemaDigest {
    let mut hash = Sha256::new();
    let mut add = |bytes: &[u8]| {
        hash.update((bytes.len() as u64).to_be_bytes());
        hash.update(bytes);
    };
    add(schema_type.as_str().as_bytes());
    add(text.as_bytes());
    for reference in references {
        add(reference.name.as_bytes());
        add(reference.subject.as_str().as_bytes());
        add(&reference.version.to_be_bytes());
        if let Some(target) = table.schema(reference.id) {
            add(&target.digest.to_bytes());
        }
    }
    SchemaDigest::from_bytes(hash.finalize().into())
}

fn refused_as_stored(error: &ParseError) -> ApiError {
    invalid(&format!(
        "the schema is refused in the form in which it would be stored: {error}"
    ))
}

fn invalid(message: &str) -> ApiError {
    ApiError::new(ErrorCode::SchemaInvalid, errors::shortened(message))
}
