//! The metadata of schemas, and that of the registry itself.

use axum::Json;
use axum::extract::State;
use flotilla_api_json::SchemaMetadataBody;
use flotilla_client::internal::subjects::SchemaMetadata;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::errors::{Number, RegistryError};
use crate::extract::Caller;
use crate::state::HttpState;

/// More text than the broker accepts as metadata, even if it is escaped.
const TEXT_BYTES_MAX: usize = 1 << 20;

/// The text of metadata in a request. Parsed, it takes many times its size.
pub(super) type MetadataField = Option<Box<RawValue>>;

pub(super) fn read(field: Option<&RawValue>) -> Result<Option<SchemaMetadata>, RegistryError> {
    let Some(text) = field.map(RawValue::get) else {
        return Ok(None);
    };
    let invalid = |message: String| RegistryError::new(Number::InvalidSchema, message);
    if text.len() > TEXT_BYTES_MAX {
        return Err(invalid(format!(
            "the metadata has {} bytes: shorten it",
            text.len()
        )));
    }
    let body = serde_json::from_str::<SchemaMetadataBody>(text);
    let body = body.map_err(|error| invalid(format!("invalid metadata: {error}")))?;
    Ok(Some(body.into()))
}

/// `schema-registry` is the default name of Confluent's registry.
pub(super) async fn cluster_id(State(state): State<HttpState>, _: Caller) -> Json<Value> {
    let clusters = json!({
        "kafka-cluster": state.status.report().cluster.to_string(),
        "schema-registry-cluster": "schema-registry",
    });
    Json(json!({ "scope": { "path": [], "clusters": clusters }, "id": "" }))
}

/// Tools choose features by the version, so it is that of the registry whose interface this one has.
pub(super) async fn version(_: Caller) -> Json<Value> {
    let own = concat!("flotilla-", env!("CARGO_PKG_VERSION"));
    Json(json!({ "version": "8.0.0", "commitId": own }))
}
