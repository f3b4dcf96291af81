//! Validates keys and values against the subjects of their topic, as `key_validation` and `value_validation` ask.
//!
//! An absent key or value is always valid. Otherwise it must name a version that is not deleted, in one of these subjects.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use flotilla_batch::Record;
use flotilla_compute::Share;
use flotilla_config::{SchemaValidation, SubjectSelection, ValidationLevel};
use flotilla_formats::{DecodeError, Framed, FramingError, Part, Schema, SchemaKey};
use flotilla_protocol::ApiError;
use flotilla_state::metadata::{RegisteredSchema, Subject, SubjectTable, Topic};
use flotilla_types::{SchemaId, SchemaType};

use super::unvalidated::{Refusals, Unvalidated};
use crate::api::compiled_schemas::{CompiledSchemas, ids_of};
use crate::core::compute::{compute, refuse_when_abandoned};
use crate::core::node::Node;

/// Records up to this size are checked on the async runtime, if that takes time in proportion to their size.
const INLINE_BYTES_MAX: usize = 16 << 10;

/// The checks for the records of one request.
pub(super) struct SubjectCheck {
    validation: SchemaValidation,
    key_subjects: SubjectSelection,
    value_subjects: SubjectSelection,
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
    #[error(
        "its schema {key} is not a version of subject {subjects}: register it there, or add its subject to {part}_subjects"
    )]
    NotInSubject {
        key: SchemaKey,
        part: Part,
        subjects: SubjectSelection,
    },
    #[error("it does not match its schema {key}: {error}")]
    Payload { key: SchemaKey, error: DecodeError },
}

impl SubjectCheck {
    pub(super) fn new(node: &Node, compiled: &Arc<CompiledSchemas>, topic: &Topic) -> Self {
        Self {
            validation: topic.validation,
            key_subjects: topic.subjects.of_keys(&topic.name),
            value_subjects: topic.subjects.of_values(&topic.name),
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
        let check = Self {
            table: node.state().subjects().clone(),
            accepted: BTreeMap::new(),
            ..check
        };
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
            let subjects = self.subjects(part).clone();
            return Ok(Some(Invalid::NotInSubject {
                key,
                part,
                subjects,
            }));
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

    /// The schema, if a version of a subject has it.
    fn version_with(&self, part: Part, key: SchemaKey) -> Option<&RegisteredSchema> {
        let ids = ids_of(&self.table, key);
        let id_in = |subject: &Subject| {
            let mut newest_first = subject.live_versions().rev().map(|version| version.id);
            newest_first.find(|id| ids.contains(id))
        };
        let selection = self.subjects(part);
        let mut found =
            (selection.names().iter()).find_map(|name| id_in(self.table.subject(name)?));
        if found.is_none() && selection.has_pattern() {
            let having = ids.iter().flat_map(|id| self.table.subjects_of(*id));
            found = having
                .filter(|subject| selection.contains(&subject.name))
                .find_map(id_in);
        }
        self.table.schema(found?)
    }

    fn level(&self, part: Part) -> ValidationLevel {
        match part {
            Part::Key => self.validation.key,
            Part::Value => self.validation.value,
        }
    }

    fn subjects(&self, part: Part) -> &SubjectSelection {
        match part {
            Part::Key => &self.key_subjects,
            Part::Value => &self.value_subjects,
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
