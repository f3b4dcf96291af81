//! The schema in a file.

use std::io::Read;
use std::path::Path;

use flotilla_client::internal::subjects::SchemaSource;
use flotilla_types::SchemaType;

use super::arguments::GivenSchema;
use crate::error::CommandError;
use crate::source::{Source, plain_json};

pub(super) async fn read(
    given: &GivenSchema,
    input: &mut Box<dyn Read + Send>,
) -> Result<SchemaSource, CommandError> {
    let file = &given.file;
    let text = file.read(input).await?;
    if text.trim().is_empty() {
        return Err(CommandError::file(format!(
            "{file} is empty: expected a schema"
        )));
    }
    let by_name = || match file {
        Source::File(path) => type_of(path, &text),
        _ => None,
    };
    let Some(schema_type) = given.schema_type.or_else(by_name) else {
        return Err(CommandError::usage(format!(
            "the type of the schema in {file} is unknown: give --type, or name the file .avsc, .proto or .json"
        )));
    };
    Ok(SchemaSource {
        references: given.references.clone(),
        ..source_of(schema_type, &text)
    })
}

/// Without references.
pub(crate) fn source_of(schema_type: SchemaType, text: &str) -> SchemaSource {
    let text = match schema_type {
        SchemaType::Avro | SchemaType::Json => plain_json(text),
        SchemaType::Protobuf => flotilla_encoding::without_fence(text).replace("\r\n", "\n"),
    };
    SchemaSource {
        schema_type: schema_type.to_string(),
        text,
        ..SchemaSource::default()
    }
}

/// For a text that was refused as the JSON Schema of a topic: its type, if it is a schema for the registry.
pub(crate) fn other_type(path: Option<&Path>, text: &str) -> Option<&'static str> {
    match path.and_then(|path| type_of(path, text)) {
        Some(SchemaType::Protobuf) => Some("Protobuf"),
        Some(SchemaType::Avro) => Some("Avro"),
        Some(SchemaType::Json) | None => has_avro_type(text).then_some("Avro"),
    }
}

pub(crate) fn type_of(path: &Path, text: &str) -> Option<SchemaType> {
    match path.extension()?.to_str()?.to_ascii_lowercase().as_str() {
        "avsc" | "avro" => Some(SchemaType::Avro),
        "proto" => Some(SchemaType::Protobuf),
        "json" if has_avro_type(text) => Some(SchemaType::Avro),
        "json" => Some(SchemaType::Json),
        _ => None,
    }
}

/// Avro is often saved as `.json`. JSON Schema does not allow these types.
fn has_avro_type(text: &str) -> bool {
    serde_json::from_str::<serde_json::Value>(&plain_json(text))
        .is_ok_and(|schema| matches!(schema["type"].as_str(), Some("record" | "enum" | "fixed")))
}
