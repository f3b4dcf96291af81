//! The two syntaxes of a connector's file: JSON, and Java's `.properties`.

mod java;
mod json;

use serde_json::Value;

/// Why a file cannot be parsed. The message contains no values of properties.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SyntaxError {
    #[error("invalid JSON: {reason}{place}")]
    InvalidJson { reason: String, place: String },
    #[error("{property}: is written twice: remove one")]
    Duplicate { property: String },
    #[error("line {line} of the .properties file {reason}")]
    InvalidLine { line: usize, reason: &'static str },
    #[error(
        "{what} needs line ends, but there are none: `curl -d` removes them, so send the file with --data-binary"
    )]
    NoLineEnds { what: &'static str },
    #[error("line {line} has a code fence (```): remove it, and the text around the configuration")]
    Fence { line: usize },
    #[error("the file looks like YAML: write JSON, or NAME=VALUE on each line")]
    Yaml,
}

/// The only key with nested values. They are returned as JSON in a string.
pub(crate) const INITIAL_OFFSETS: &str = "initial_offsets";

/// Parses a file. Numbers become strings, as they are written.
pub(crate) fn parse(text: &str) -> Result<Value, SyntaxError> {
    let parsed = if java::is_properties(text) {
        java::parse(text).map(Value::Object)
    } else {
        json::parse(text)
    };
    parsed.map_err(|error| {
        let fence = text
            .lines()
            .position(|line| line.trim_start().starts_with("```"));
        fence.map_or(error, |index| SyntaxError::Fence { line: index + 1 })
    })
}

/// Parses any `.properties` file, such as that of a client of Kafka.
pub fn parse_properties(text: &str) -> Result<crate::Properties, SyntaxError> {
    let properties = java::parse(&format!("{text}\n"))?.into_iter();
    let texts = properties.filter_map(|(name, value)| Some((name, value.as_str()?.to_owned())));
    Ok(texts.collect())
}

/// Whether a key is one of those that people use for comments in JSON, such as `//` or `_comment`.
pub(crate) fn is_note(key: &str) -> bool {
    key.starts_with(['/', '#', '_', '$']) || key.starts_with("x-")
}
