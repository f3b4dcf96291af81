//! A schema that the registry stores and serves, although nodes cannot parse it.

use flotilla_json::{check_readable, without_comments, without_spaces};
use flotilla_schema::Violations;
use flotilla_schema::limits::SUBJECT_SCHEMA_BYTES_MAX;
use flotilla_types::SchemaType;

use crate::{ParseError, json_schema};

pub(crate) struct StoredOnly {
    pub(crate) schema_type: SchemaType,
    /// JSON is without white space.
    pub(crate) text: String,
    pub(crate) reason: ParseError,
}

impl StoredOnly {
    /// Fails if the text is too large, or if it should be JSON and is not.
    pub(crate) fn new(
        schema_type: SchemaType,
        text: &str,
        reason: ParseError,
    ) -> Result<Self, ParseError> {
        let Some(text) = compact_text(schema_type, text) else {
            return Err(reason);
        };
        if text.len() > SUBJECT_SCHEMA_BYTES_MAX {
            return Err(ParseError::TooLarge { bytes: text.len() });
        }
        Ok(Self {
            schema_type,
            text,
            reason,
        })
    }

    pub(crate) fn normalized_text(&self) -> String {
        match self.schema_type {
            SchemaType::Avro | SchemaType::Json => json_schema::sorted(&self.text),
            SchemaType::Protobuf => self.text.clone(),
        }
    }

    pub(crate) fn refusal(&self) -> Violations {
        Violations::of_unusable_schema(&self.reason)
    }
}

/// `None` if the text should be JSON and is not.
pub(crate) fn compact_text(schema_type: SchemaType, text: &str) -> Option<String> {
    let compact = |json: &str| check_readable(json).is_ok().then(|| without_spaces(json));
    match schema_type {
        SchemaType::Avro => compact(&without_comments(text)),
        SchemaType::Json => compact(text),
        SchemaType::Protobuf => Some(text.to_owned()),
    }
}
