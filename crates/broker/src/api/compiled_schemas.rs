//! The schemas of the registry in their parsed form, for comparisons and for the validation of records.

use std::sync::Arc;

use flotilla_formats::{Cache, Schema, SchemaKey};
use flotilla_protocol::{ApiError, ErrorReason};
use flotilla_state::metadata::{RegisteredSchema, SchemaDigest, SchemaReference, SubjectTable};
use flotilla_types::{ErrorCode, SchemaId};
use parking_lot::Mutex;

use crate::limits::{
    COMPILED_SCHEMAS_BYTES_MAX, SUBJECT_DEPENDENCIES_BYTES_MAX, SUBJECT_DEPENDENCIES_MAX,
    SUBJECT_REFERENCE_DEPTH_MAX,
};

/// The schemas that were used last.
pub(crate) struct CompiledSchemas(Mutex<Cache<SchemaDigest, Arc<Schema>>>);

/// A schema that another one needs, with the name by which it is referred to.
pub(crate) type Dependency<'a> = (&'a str, &'a RegisteredSchema);

impl Default for CompiledSchemas {
    fn default() -> Self {
        Self(Mutex::new(Cache::new(COMPILED_SCHEMAS_BYTES_MAX)))
    }
}

impl CompiledSchemas {
    pub(crate) fn cached(&self, schema: &RegisteredSchema) -> Option<Arc<Schema>> {
        self.0.lock().get(&schema.digest)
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
        let dependencies = dependencies(table, &stored.references)?;
        let parsed = Schema::parse(stored.schema_type, &stored.text, &texts_of(&dependencies));
        let schema = Arc::new(parsed.map_err(|error| {
            tracing::error!(%id, %error, "a schema of the registry cannot be parsed");
            let message = format!(
                "this node cannot read schema {id}: give it the release of the other nodes"
            );
            ApiError::new(ErrorCode::Internal, message)
        })?);
        let bytes = schema.memory_bytes();
        self.0.lock().insert(stored.digest, schema.clone(), bytes);
        Ok(schema)
    }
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
    Ok(found)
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
