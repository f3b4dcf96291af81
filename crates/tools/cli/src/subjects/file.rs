//! The schema in a file.

use std::io::Read;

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
    let Some(schema_type) = given.schema_type.or_else(|| type_of(file, &text)) else {
        return Err(CommandError::usage(format!(
            "the type of the schema in {file} is unknown: give --type, or name the file .avsc, .proto or .json"
        )));
    };
    let text = match schema_type {
        SchemaType::Avro | SchemaType::Json => plain_json(&text),
        SchemaType::Protobuf => flotilla_encoding::without_fence(&text).replace("\r\n", "\n"),
    };
    Ok(SchemaSource {
        schema_type: schema_type.to_string(),
        text,
        references: given.references.clone(),
    })
}

fn type_of(file: &Source, text: &str) -> Option<SchemaType> {
    let Source::File(path) = file else {
        return None;
    };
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
