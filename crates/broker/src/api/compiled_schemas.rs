//! The schemas of the registry in their parsed form, for comparisons and for the validation of records.

use std::collections::BTreeSet;
use std::sync::Arc;

use flotilla_formats::{Cache, ResolvedForm, Schema, SchemaKey};
use flotilla_protocol::{ApiError, ErrorReason};
use flotilla_state::metadata::{RegisteredSchema, SchemaDigest, SchemaReference, SubjectTable};
use flotilla_types::{ErrorCode, SchemaId, SchemaType};
use parking_lot::Mutex;
use sha2::{Digest, Sha256};

use crate::limits::{
    COMPILED_SCHEMAS_BYTES_MAX, SUBJECT_DEPENDENCIES_BYTES_MAX, SUBJECT_DEPENDENCIES_MAX,
    SUBJECT_REFERENCE_DEPTH_MAX,
};

/// The memory of a fingerprint in its cache.
const FINGERPRINT_BYTES: usize = 128;

pub(crate) struct CompiledSchemas {
    /// The schemas that were used last.
    schemas: Mutex<Cache<SchemaDigest, Arc<Schema>>>,
    /// A look-up needs those of all versions of a subject.
    fingerprints: Mutex<Cache<SchemaDigest, Fingerprint>>,
}

/// A hash of the resolved form of a schema. Unlike a digest, it is not stored, and can change between releases.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Fingerprint([u8; 32]);

/// A schema that another one needs, with the name by which it is referred to.
pub(crate) type Dependency<'a> = (&'a str, &'a RegisteredSchema);

impl Default for CompiledSchemas {
    fn default() -> Self {
        Self {
            schemas: Mutex::new(Cache::new(COMPILED_SCHEMAS_BYTES_MAX)),
            fingerprints: Mutex::new(Cache::new(COMPILED_SCHEMAS_BYTES_MAX / 8)),
        }
    }
}

impl CompiledSchemas {
    pub(crate) fn cached(&self, schema: &RegisteredSchema) -> Option<Arc<Schema>> {
        self.schemas.lock().get(&schema.digest)
    }

    /// This can take long, so it must run in the pool for computations.
    pub(crate) fn compile(
        &self,
        table: &SubjectTable,
        id: SchemaId,
    ) -> Result<Arc<Schema>, ApiError> {
        let stored = require_schema(table, id)?;
        if let Some(schema) = self.cached(stored) {
            return Ok(schema);
        }
        let texts = texts_of(&dependencies(table, &stored.references)?);
        let schema = Arc::new(parse(stored, &texts)?);
        let bytes = schema.memory_bytes();
        self.schemas
            .lock()
            .insert(stored.digest, schema.clone(), bytes);
        Ok(schema)
    }

    /// This can take long. It does not evict the schemas with which records are validated.
    pub(crate) fn fingerprint(
        &self,
        table: &SubjectTable,
        stored: &RegisteredSchema,
    ) -> Result<Fingerprint, ApiError> {
        if let Some(fingerprint) = self.fingerprints.lock().get(&stored.digest) {
            return Ok(fingerprint);
        }
        let texts = texts_of(&dependencies(table, &stored.references)?);
        let fingerprint = Fingerprint::of(&parse(stored, &texts)?.resolved_form(&texts));
        let mut fingerprints = self.fingerprints.lock();
        fingerprints.insert(stored.digest, fingerprint, FINGERPRINT_BYTES);
        Ok(fingerprint)
    }
}

impl Fingerprint {
    pub(crate) fn of(form: &ResolvedForm) -> Self {
        Self(Sha256::digest(&form.text).into())
    }
}

fn parse(stored: &RegisteredSchema, references: &[(&str, &str)]) -> Result<Schema, ApiError> {
    Schema::parse_stored(stored.schema_type, &stored.text, references).map_err(|error| {
        let id = stored.id;
        tracing::error!(%id, %error, "a schema of the registry cannot be parsed");
        let message =
            format!("this node cannot read schema {id}: give it the release of the other nodes");
        ApiError::new(ErrorCode::Internal, message)
    })
}

/// The ids for which a key stands. After an import, a GUID can have several.
pub(crate) fn ids_of(table: &SubjectTable, key: SchemaKey) -> Vec<SchemaId> {
    match key {
        SchemaKey::Id(id) => Vec::from_iter(table.schema(id).map(|schema| schema.id)),
        SchemaKey::Guid(guid) => table.ids_with_guid(guid).collect(),
    }
}

pub(crate) fn require_schema(
    table: &SubjectTable,
    id: SchemaId,
) -> Result<&RegisteredSchema, ApiError> {
    table
        .schema(id)
        .ok_or_else(|| unknown_schema(SchemaKey::Id(id)))
}

pub(crate) fn unknown_schema(key: SchemaKey) -> ApiError {
    let message = format!("the registry has no schema {key}");
    ApiError::new(ErrorCode::UnknownSchema, message).with_reason(ErrorReason::SchemaNotFound)
}

/// All schemas that these references lead to, each after those that it refers to. Of several with one name, the first counts.
///
/// For Protobuf the hidden ones follow, because a later version of a file can have more fields.
pub(crate) fn dependencies<'a>(
    table: &'a SubjectTable,
    references: &'a [SchemaReference],
) -> Result<Vec<Dependency<'a>>, ApiError> {
    let mut found = Vec::new();
    add_dependencies(table, references, 1, &mut found)?;
    let bytes: usize = found.iter().map(|(_, schema)| schema.text.len()).sum();
    if bytes > SUBJECT_DEPENDENCIES_BYTES_MAX {
        return Err(too_many_dependencies());
    }
    let is_protobuf = |(_, schema): &Dependency<'_>| schema.schema_type == SchemaType::Protobuf;
    if found.first().is_some_and(is_protobuf) {
        found.extend(hidden_dependencies(table, references, &found)?);
    }
    Ok(found)
}

/// The schemas that these references lead to and that are not among `found`, because another one has their name or that of their
/// referrer. They are in the order of their ids, and end at the limits for all dependencies.
fn hidden_dependencies<'a>(
    table: &'a SubjectTable,
    references: &'a [SchemaReference],
    found: &[Dependency<'a>],
) -> Result<Vec<Dependency<'a>>, ApiError> {
    let mut known: BTreeSet<_> = found
        .iter()
        .map(|(name, schema)| (*name, schema.id))
        .collect();
    let mut bytes: usize = found.iter().map(|(_, schema)| schema.text.len()).sum();
    let indirect = found.iter().flat_map(|&(_, schema)| &schema.references);
    let mut pending: Vec<_> = indirect.chain(references).collect();
    let mut hidden = Vec::new();
    while let Some(reference) = pending.pop() {
        if !known.insert((&reference.name, reference.id)) {
            continue;
        }
        let schema = require_schema(table, reference.id)?;
        bytes += schema.text.len();
        if known.len() > SUBJECT_DEPENDENCIES_MAX || bytes > SUBJECT_DEPENDENCIES_BYTES_MAX {
            break;
        }
        pending.extend(&schema.references);
        hidden.push((reference.name.as_str(), schema));
    }
    hidden.sort_by_key(|(_, schema)| schema.id);
    Ok(hidden)
}

pub(crate) fn texts_of<'a>(dependencies: &[Dependency<'a>]) -> Vec<(&'a str, &'a str)> {
    let dependencies = dependencies.iter();
    dependencies
        .map(|(name, schema)| (*name, &*schema.text))
        .collect()
}

/// A schema can only refer to older ones, so there is no cycle.
fn add_dependencies<'a>(
    table: &'a SubjectTable,
    references: &'a [SchemaReference],
    depth: usize,
    found: &mut Vec<Dependency<'a>>,
) -> Result<(), ApiError> {
    for reference in references {
        let is_found =
            |found: &[Dependency<'_>]| found.iter().any(|(name, _)| *name == reference.name);
        if is_found(found) {
            continue;
        }
        if depth > SUBJECT_REFERENCE_DEPTH_MAX || found.len() >= SUBJECT_DEPENDENCIES_MAX {
            return Err(too_many_dependencies());
        }
        let schema = require_schema(table, reference.id)?;
        add_dependencies(table, &schema.references, depth + 1, found)?;
        if is_found(found) {
            let message = format!(
                "the reference {} leads to another one of that name: remove the cycle",
                reference.name
            );
            return Err(ApiError::new(ErrorCode::SchemaInvalid, message));
        }
        found.push((&reference.name, schema));
    }
    Ok(())
}

fn too_many_dependencies() -> ApiError {
    let message = format!(
        "the references of the schema exceed a limit: {SUBJECT_REFERENCE_DEPTH_MAX} levels, {SUBJECT_DEPENDENCIES_MAX} schemas or \
         {SUBJECT_DEPENDENCIES_BYTES_MAX} bytes in all"
    );
    ApiError::new(ErrorCode::SchemaInvalid, message)
}
