//! Validates records against the schema of their topic.
//!
//! The leader validates each record once, against the latest version of the schema that it knows. Records in
//! the log are not validated again. A record without a value is a tombstone, and always valid.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use flotilla_batch::{Compression, RecordBatch};
use flotilla_compute::Share;
use flotilla_config::Visibility;
use flotilla_protocol::{ApiError, RefusedRecord};
use flotilla_schema::Schema;
use flotilla_state::metadata::Topic;
use flotilla_types::{ErrorCode, TopicId, TopicName};
use parking_lot::Mutex;

use crate::core::compute::{compute, refuse_when_abandoned};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::router::Located;

/// Maximum cost of a validation that runs directly on the async runtime: the size of the records in bytes times
/// the weight of the schema, which is the worst case.
const INLINE_MAX: usize = 4 << 20;
/// Longest list of the refused records of a request, in bytes of its messages.
const REFUSED_BYTES_MAX: usize = 256 << 10;

/// Compiled schemas of the topics to which records were produced.
#[derive(Default)]
pub(crate) struct SchemasInForce {
    compiled: Mutex<HashMap<TopicId, Compiled>>,
}

#[derive(Clone)]
struct Compiled {
    version: u32,
    schema: Arc<Schema>,
}

impl SchemasInForce {
    /// Returns the schema for new records of the topic, if there is one. Fails if the topic is public and has
    /// no schema.
    pub(crate) async fn of_topic(
        &self,
        node: &Node,
        located: &Located,
        share: &Share,
    ) -> Result<Option<Arc<Schema>>, ApiError> {
        let state = node.state();
        let topic = state
            .topic(located.topic)
            .ok_or_else(|| errors::unknown_topic(&located.name))?;
        if topic.schemas.is_empty() {
            return match topic.config.visibility {
                Visibility::Private => Ok(None),
                Visibility::Public => Err(schema_required(&topic.name)),
            };
        }
        let version = topic.schema_version();
        let known = self.compiled.lock().get(&topic.id).cloned();
        if let Some(known) = known.filter(|known| known.version == version) {
            return Ok(Some(known.schema));
        }
        let schema = compile(topic, share).await?;
        let compiled = Compiled {
            version,
            schema: schema.clone(),
        };
        let mut known = self.compiled.lock();
        known.retain(|id, _| state.topic(*id).is_some());
        known.insert(topic.id, compiled);
        Ok(Some(schema))
    }
}

/// Returns an error that describes the first invalid value and names the others.
pub(crate) async fn validate(
    schema: &Arc<Schema>,
    unvalidated: Unvalidated,
    share: &Share,
) -> Result<(), ApiError> {
    if unvalidated.cost(schema) <= INLINE_MAX {
        return validate_all(schema, &unvalidated.into_values()?);
    }
    // Records are decompressed only when they have a place in the pool, which limits the memory.
    let schema = schema.clone();
    compute(share, move || {
        validate_all(&schema, &unvalidated.into_values()?)
    })
    .await
}

/// Records to validate.
pub(crate) enum Unvalidated {
    Batch(RecordBatch),
    Values(Vec<Option<Bytes>>),
}

impl Unvalidated {
    /// Approximate worst-case cost of the validation.
    fn cost(&self, schema: &Schema) -> usize {
        let bytes = match self {
            // The size is unknown until the batch is decompressed.
            Self::Batch(batch) if batch.compression() != Compression::None => return usize::MAX,
            Self::Batch(batch) => batch.len(),
            Self::Values(values) => values.iter().flatten().map(Bytes::len).sum(),
        };
        bytes.saturating_mul(schema.weight())
    }

    fn into_values(self) -> Result<Vec<Option<Bytes>>, ApiError> {
        match self {
            Self::Batch(batch) => {
                let records = batch.records()?.into_iter();
                Ok(records.map(|record| record.value).collect())
            }
            Self::Values(values) => Ok(values),
        }
    }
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
    let mut first = None;
    let mut refused = Vec::new();
    let mut refused_bytes = 0;
    for (position, value) in (0..).zip(values) {
        let Some(value) = value else { continue };
        refuse_when_abandoned()?;
        if let Err(violations) = schema.validate(value) {
            let error = |which: &str| {
                let message = format!("{which} does not match the topic's schema: {violations}");
                ApiError::new(ErrorCode::RecordInvalid, message)
            };
            if values.len() == 1 {
                return Err(error("the record"));
            }
            first.get_or_insert_with(|| error(&format!("record {position}")));
            let message = error("the record").message;
            refused_bytes += message.len();
            refused.push(RefusedRecord { position, message });
            if refused_bytes > REFUSED_BYTES_MAX {
                break;
            }
        }
    }
    first.map_or(Ok(()), |error| Err(error.with_refused_records(refused)))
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
