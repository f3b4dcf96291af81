//! A schema of a request: its references are resolved, it is parsed, and it is looked up in a subject.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_formats::Schema;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::metadata::{
    NewSchema, SchemaDigest, SchemaReference, Subject, SubjectTable, SubjectVersion,
};
use flotilla_types::{ErrorCode, SchemaType, SubjectName};
use sha2::{Digest, Sha256};

use super::rights;
use super::service::Registry;
use crate::api::compiled_schemas::{dependencies, texts_of};
use crate::core::compute::refuse_when_abandoned;
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::limits::{
    SUBJECT_REFERENCE_NAME_BYTES_MAX, SUBJECT_REFERENCES_MAX, SUBJECT_SCHEMA_BYTES_MAX,
};

/// The number of versions among which a schema is looked for that is written differently.
const EQUIVALENT_VERSIONS_MAX: usize = 32;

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

    /// This can take long.
    pub(super) fn parse(
        mut self,
        table: &SubjectTable,
        normalizes: bool,
    ) -> Result<Candidate, ApiError> {
        if normalizes {
            (self.references).sort_by(|one, other| one.name.cmp(&other.name));
        }
        let dependencies = dependencies(table, &self.references)?;
        let parsed = Schema::parse(self.schema_type, &self.text, &texts_of(&dependencies));
        let parsed = parsed.map_err(|error| invalid(&error.to_string()))?;
        let text = if normalizes {
            parsed.normalized_text()
        } else {
            parsed.canonical_text()
        };
        if text.len() > SUBJECT_SCHEMA_BYTES_MAX {
            return Err(invalid(&format!(
                "the schema would be stored with {} bytes; the maximum is {SUBJECT_SCHEMA_BYTES_MAX}: divide it with references",
                text.len()
            )));
        }
        let schema = NewSchema {
            digest: digest(table, self.schema_type, &text, &self.references),
            schema_type: self.schema_type,
            text: text.into(),
            references: self.references,
            metadata: None,
        };
        Ok(Candidate { parsed, schema })
    }
}

impl Candidate {
    /// The version with this schema. Serializers print a schema in their own way, so a recent version also counts if it is
    /// the same after normalization. This can take long.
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
        let normalized = self.parsed.normalized_text();
        for version in versions.take(EQUIVALENT_VERSIONS_MAX) {
            refuse_when_abandoned()?;
            let is_comparable = registry.table.schema(version.id).is_some_and(|stored| {
                stored.schema_type == self.schema.schema_type
                    && targets(&stored.references) == targets(&self.schema.references)
            });
            if !is_comparable {
                continue;
            }
            let stored = registry.compiled.compile(&registry.table, version.id)?;
            if stored.normalized_text() == normalized {
                return Ok(Some(*version));
            }
        }
        Ok(None)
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
        let used = dependencies(table, &self.schema.references)?;
        let used: BTreeMap<_, _> = used.into_iter().collect();
        let indirect = used.values().flat_map(|schema| &schema.references);
        for reference in self.schema.references.iter().chain(indirect) {
            let Some(other) = used
                .get(&*reference.name)
                .filter(|other| other.id != reference.id)
            else {
                continue;
            };
            refuse_when_abandoned()?;
            let own = registry.compiled.compile(table, reference.id)?;
            if !own.same_encoding(&*registry.compiled.compile(table, other.id)?) {
                return Err(invalid(&format!(
                    "the references lead to two versions of {}, with the ids {} and {}: let all of them refer to the same version",
                    reference.name, other.id, reference.id
                )));
            }
        }
        Ok(())
    }

    /// Fails unless the stored text can be parsed again. Otherwise no record with its id could be read. This can take long.
    pub(super) fn verify_stored_text(&self, table: &SubjectTable) -> Result<(), ApiError> {
        let dependencies = dependencies(table, &self.schema.references)?;
        let texts = texts_of(&dependencies);
        match Schema::parse(self.schema.schema_type, &self.schema.text, &texts) {
            Ok(_) => Ok(()),
            Err(error) => Err(invalid(&format!(
                "the schema is refused in the form in which it would be stored: {error}"
            ))),
        }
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

fn targets(references: &[SchemaReference]) -> BTreeSet<(&str, &SubjectName, u32)> {
    let references = references.iter();
    references
        .map(|reference| (&*reference.name, &reference.subject, reference.version))
        .collect()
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

fn invalid(message: &str) -> ApiError {
    ApiError::new(ErrorCode::SchemaInvalid, errors::shortened(message))
}
