//! Validates keys and values against the subjects of their topic, as `key_validation` and `value_validation` ask.
//!
//! An absent key or value is always valid. Otherwise it must name a version of the subject that is not deleted.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use flotilla_batch::Record;
use flotilla_compute::Share;
use flotilla_config::{SchemaValidation, ValidationLevel};
use flotilla_formats::{DecodeError, Framed, FramingError, Part, Schema, SchemaKey};
use flotilla_protocol::ApiError;
use flotilla_state::metadata::{RegisteredSchema, SubjectTable};
use flotilla_types::{SchemaId, SchemaType, SubjectName, TopicName};

use super::unvalidated::{Refusals, Unvalidated};
use crate::api::compiled_schemas::{CompiledSchemas, ids_of};
use crate::core::compute::{compute, refuse_when_abandoned};
use crate::core::node::Node;

/// Records up to this size are checked on the async runtime, if that takes time in proportion to their size.
const INLINE_BYTES_MAX: usize = 16 << 10;

/// The checks for the records of one request.
pub(super) struct SubjectCheck {
    topic: TopicName,
    validation: SchemaValidation,
    table: Arc<SubjectTable>,
    compiled: Arc<CompiledSchemas>,
    /// The keys that were found in a subject.
    accepted: BTreeMap<(Part, SchemaKey), SchemaId>,
    /// Only the latest schema of each part is held, because one request can name thousands.
    latest: BTreeMap<Part, (SchemaId, Arc<Schema>)>,
    /// Whether a record has named a schema that the subject does not have.
    has_met_unknown: bool,
}

/// Why a key or a value is refused.
#[derive(Debug, thiserror::Error)]
enum Invalid {
    #[error(transparent)]
    Framing(#[from] FramingError),
    #[error("its schema {key} is not a version of subject {subject}: register it there")]
    NotInSubject {
        key: SchemaKey,
        subject: SubjectName,
    },
    #[error("it does not match its schema {key}: {error}")]
    Payload { key: SchemaKey, error: DecodeError },
}

impl SubjectCheck {
    pub(super) fn new(
        node: &Node,
        compiled: &Arc<CompiledSchemas>,
        topic: &TopicName,
        validation: SchemaValidation,
    ) -> Self {
        Self {
            topic: topic.clone(),
            validation,
            table: node.state().subjects().clone(),
            compiled: compiled.clone(),
            accepted: BTreeMap::new(),
            latest: BTreeMap::new(),
            has_met_unknown: false,
        }
    }

    pub(super) async fn validate(
        self,
        node: &Node,
        unvalidated: &Unvalidated,
        share: &Share,
    ) -> Result<(), ApiError> {
        let (check, result) = self.run(unvalidated, share).await?;
        if !check.has_met_unknown {
            return result;
        }
        // A record can arrive before its schema.
        node.catch_up().await?;
        if node.state().subjects().revision() == check.table.revision() {
            return result;
        }
        let check = Self::new(node, &check.compiled, &check.topic, check.validation);
        check.run(unvalidated, share).await?.1
    }

    async fn run(
        mut self,
        unvalidated: &Unvalidated,
        share: &Share,
    ) -> Result<(Self, Result<(), ApiError>), ApiError> {
        if unvalidated.bytes() <= INLINE_BYTES_MAX {
            let records = unvalidated.records()?;
            if self.is_brief(&records) {
                let result = self.check_all(&records);
                return Ok((self, result));
            }
        }
        // Records are decompressed only when they have a place in the pool, which limits the memory.
        let unvalidated = unvalidated.clone();
        compute(share, move || {
            let result = self.check_all(&unvalidated.records()?);
            Ok((self, result))
        })
        .await
    }

    /// Whether no schema must be parsed, and none has a cost that depends on more than the payload.
    fn is_brief(&mut self, records: &[Record]) -> bool {
        for (record, part) in records
            .iter()
            .flat_map(|one| Part::ALL.map(|part| (one, part)))
        {
            if self.level(part) != ValidationLevel::Full {
                continue;
            }
            let Some(Ok(framed)) = frame_of(record, part) else {
                continue;
            };
            if self.accepted.contains_key(&(part, framed.schema)) {
                continue;
            }
            let Some(stored) = self.version_with(part, framed.schema) else {
                return false;
            };
            if stored.schema_type == SchemaType::Json || self.compiled.cached(stored).is_none() {
                return false;
            }
            self.accepted.insert((part, framed.schema), stored.id);
        }
        true
    }

    fn check_all(&mut self, records: &[Record]) -> Result<(), ApiError> {
        let mut refusals = Refusals::new(records.len());
        for (position, record) in (0..).zip(records) {
            refuse_when_abandoned()?;
            for part in Part::ALL {
                if let Some(invalid) = self.check(record, part)? {
                    refusals.add(position, &format!("has an invalid {part}: {invalid}"));
                    break;
                }
            }
            if refusals.is_full() {
                break;
            }
        }
        refusals.into_result()
    }

    fn check(&mut self, record: &Record, part: Part) -> Result<Option<Invalid>, ApiError> {
        if self.level(part) == ValidationLevel::None {
            return Ok(None);
        }
        let framed = match frame_of(record, part) {
            None => return Ok(None),
            Some(Err(error)) => return Ok(Some(error.into())),
            Some(Ok(framed)) => framed,
        };
        let key = framed.schema;
        let Some(id) = self.accept(part, key) else {
            self.has_met_unknown = true;
            let subject = self.subject(part);
            return Ok(Some(Invalid::NotInSubject { key, subject }));
        };
        if self.level(part) != ValidationLevel::Full {
            return Ok(None);
        }
        if self
            .latest
            .get(&part)
            .is_none_or(|(latest, _)| *latest != id)
        {
            self.latest
                .insert(part, (id, self.compiled.compile(&self.table, id)?));
        }
        let error = self.latest[&part].1.validate(&framed).err();
        Ok(error.map(|error| Invalid::Payload { key, error }))
    }

    /// The id, if a version of the subject has the schema.
    fn accept(&mut self, part: Part, key: SchemaKey) -> Option<SchemaId> {
        if let Some(id) = self.accepted.get(&(part, key)) {
            return Some(*id);
        }
        let id = self.version_with(part, key)?.id;
        self.accepted.insert((part, key), id);
        Some(id)
    }

    /// The schema, if a version of the subject has it.
    fn version_with(&self, part: Part, key: SchemaKey) -> Option<&RegisteredSchema> {
        let ids = ids_of(&self.table, key);
        let mut newest_first = self
            .table
            .subject(&self.subject(part))?
            .live_versions()
            .rev();
        let version = newest_first.find(|version| ids.contains(&version.id))?;
        self.table.schema(version.id)
    }

    fn level(&self, part: Part) -> ValidationLevel {
        match part {
            Part::Key => self.validation.key,
            Part::Value => self.validation.value,
        }
    }

    fn subject(&self, part: Part) -> SubjectName {
        match part {
            Part::Key => SubjectName::of_keys(&self.topic),
            Part::Value => SubjectName::of_values(&self.topic),
        }
    }
}

/// `None` if the record does not have this part.
fn frame_of(record: &Record, part: Part) -> Option<Result<Framed<'_>, FramingError>> {
    let payload: &Bytes = match part {
        Part::Key => record.key.as_ref()?,
        Part::Value => record.value.as_ref()?,
    };
    let header = (record.headers.iter()).rfind(|header| header.key == part.header_name());
    Some(Framed::parse(
        payload,
        header.and_then(|header| header.value.as_deref()),
    ))
}
