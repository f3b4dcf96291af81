//! Validates records against the JSON Schema of their topic, and has them checked against its subjects.
//!
//! The leader validates each record once, against the latest version of the schema that it knows. Records in
//! the log are not validated again. A record without a value is a tombstone, and always valid.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use flotilla_compute::Share;
use flotilla_config::{ValidationLevel, Visibility};
use flotilla_protocol::ApiError;
use flotilla_schema::Schema;
use flotilla_state::metadata::{MetadataState, Topic};
use flotilla_types::{ErrorCode, TopicId, TopicName};
use parking_lot::Mutex;

use super::subject_validation::SubjectCheck;
use super::unvalidated::{Refusals, Unvalidated};
use crate::api::compiled_schemas::CompiledSchemas;
use crate::core::compute::{compute, refuse_when_abandoned};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::router::Located;

/// Maximum cost of a validation that runs directly on the async runtime: the size of the records in bytes times
/// the weight of the schema, which is the worst case.
const INLINE_MAX: usize = 4 << 20;

/// Compiled schemas of the topics to which records were produced.
pub(crate) struct SchemasInForce {
    compiled: Mutex<HashMap<TopicId, Compiled>>,
    registered: Arc<CompiledSchemas>,
}

/// What the records of a request must satisfy.
pub(super) struct Checks {
    own_schema: Option<Arc<Schema>>,
    subjects: Option<SubjectCheck>,
}

#[derive(Clone)]
struct Compiled {
    version: u32,
    schema: Arc<Schema>,
}

impl SchemasInForce {
    pub(super) fn new(registered: Arc<CompiledSchemas>) -> Self {
        Self {
            compiled: Mutex::default(),
            registered,
        }
    }

    /// Returns the checks for new records of the topic, if there are any. Fails if the topic is public and does not check its
    /// values.
    pub(super) async fn of_topic(
        &self,
        node: &Node,
        located: &Located,
        share: &Share,
    ) -> Result<Option<Checks>, ApiError> {
        let state = node.state();
        let topic = state
            .topic(located.topic)
            .ok_or_else(|| errors::unknown_topic(&located.name))?;
        let validation = topic.validation;
        let mut own_schema = None;
        if !topic.schemas.is_empty() {
            own_schema = Some(self.own_schema(&state, topic, share).await?);
        } else if topic.config.visibility == Visibility::Public
            && validation.value == ValidationLevel::None
        {
            return Err(schema_required(&topic.name));
        } else if !validation.is_on() {
            return Ok(None);
        }
        let subjects = || SubjectCheck::new(node, &self.registered, topic);
        Ok(Some(Checks {
            own_schema,
            subjects: validation.is_on().then(subjects),
        }))
    }

    async fn own_schema(
        &self,
        state: &MetadataState,
        topic: &Topic,
        share: &Share,
    ) -> Result<Arc<Schema>, ApiError> {
        let version = topic.schema_version();
        let known = self.compiled.lock().get(&topic.id).cloned();
        if let Some(known) = known.filter(|known| known.version == version) {
            return Ok(known.schema);
        }
        let schema = compile(topic, share).await?;
        let compiled = Compiled {
            version,
            schema: schema.clone(),
        };
        let mut known = self.compiled.lock();
        known.retain(|id, _| state.topic(*id).is_some());
        known.insert(topic.id, compiled);
        Ok(schema)
    }
}

impl Checks {
    /// Returns an error that describes the first invalid record and names the others.
    pub(super) async fn validate(
        self,
        node: &Node,
        unvalidated: Unvalidated,
        share: &Share,
    ) -> Result<(), ApiError> {
        if let Some(subjects) = self.subjects {
            // Boxed, because the future would otherwise enlarge that of every request.
            Box::pin(subjects.validate(node, &unvalidated, share)).await?;
        }
        let Some(schema) = self.own_schema else {
            return Ok(());
        };
        if unvalidated.bytes().saturating_mul(schema.weight()) <= INLINE_MAX {
            return validate_all(&schema, &values_of(&unvalidated)?);
        }
        // Records are decompressed only when they have a place in the pool, which limits the memory.
        compute(share, move || {
            validate_all(&schema, &values_of(&unvalidated)?)
        })
        .await
    }
}

fn values_of(unvalidated: &Unvalidated) -> Result<Vec<Option<Bytes>>, ApiError> {
    let records = unvalidated.records()?.into_iter();
    Ok(records.map(|record| record.value).collect())
}

async fn compile(topic: &Topic, share: &Share) -> Result<Arc<Schema>, ApiError> {
    let unreadable = |error: String| {
        tracing::error!(topic = %topic.name, error, "the schema of a topic cannot be compiled");
        let message = "the schema of the topic cannot be read by this node: register it again";
        ApiError::new(ErrorCode::Internal, message)
    };
    let Some(latest) = topic.schemas.last() else {
        return Err(unreadable("it does not exist".to_owned()));
    };
    let text = latest.text.clone();
    let compiled = flotilla_compute::run(share, move || Schema::parse(&text));
    let compiled = compiled
        .await
        .map_err(|error| unreadable(error.to_string()))?;
    let schema = compiled.map_err(|error| unreadable(error.to_string()))?;
    Ok(Arc::new(schema))
}

fn validate_all(schema: &Schema, values: &[Option<Bytes>]) -> Result<(), ApiError> {
    let mut refusals = Refusals::new(values.len());
    for (position, value) in (0..).zip(values) {
        let Some(value) = value else { continue };
        refuse_when_abandoned()?;
        if let Err(violations) = schema.validate(value) {
            refusals.add(
                position,
                &format!("does not match the topic's schema: {violations}"),
            );
        }
        if refusals.is_full() {
            break;
        }
    }
    refusals.into_result()
}

fn schema_required(name: &TopicName) -> ApiError {
    let message = format!(
        "topic {name} is public and has no schema yet: register one, or make the topic private"
    );
    ApiError::new(ErrorCode::SchemaRequired, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validation_error_describes_first_invalid_record() {
        let schema = Schema::parse(r#"{"properties": {"n": {"type": "integer"}}}"#).unwrap();
        let value = |text: &'static str| Some(Bytes::from_static(text.as_bytes()));
        let good = [value(r#"{"n": 1}"#), None];
        assert_eq!(validate_all(&schema, &good), Ok(()));
        let bad = [
            value(r#"{"n": 1}"#),
            None,
            value(r#"{"n": "x"}"#),
            value("{"),
        ];
        let error = validate_all(&schema, &bad).unwrap_err();
        assert_eq!(error.code, ErrorCode::RecordInvalid);
        assert!(error.message.starts_with("record 2 "), "{}", error.message);
        assert!(error.message.contains("/n"), "{}", error.message);
        assert!(error.message.contains("type"), "{}", error.message);
        let refused = error.refused_records().iter();
        let positions: Vec<_> = refused.map(|record| record.position).collect();
        assert_eq!(positions, [2, 3]);
        let error = validate_all(&schema, &bad[3..]).unwrap_err();
        assert!(error.refused_records().is_empty());
        assert!(
            error.message.starts_with("the record "),
            "{}",
            error.message
        );
    }
}
