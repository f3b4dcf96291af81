//! The configuration file of a connector, in the form of Kafka Connect.
//!
//! People send files that they have saved with other programs, often with `curl -d @FILE`. These can have a byte-order
//! mark, be UTF-16, contain only the properties, or end a list with a comma.

use std::borrow::Cow;

use flotilla_encoding::{NotText, read_text};
use serde_json::{Map, Value};

use crate::{Properties, PropertyErrors, PropertyMessage};

const UTF_16_MARKS: [&[u8]; 2] = [b"\xff\xfe", b"\xfe\xff"];

/// `{"name": …, "config": {…}}`, or only the properties.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectorFile {
    /// From `name` beside the properties, or among them.
    pub name: Option<String>,
    /// From `initial_state`.
    pub is_paused: bool,
    /// Without `name`.
    pub properties: PropertyChanges,
}

/// Properties with their new values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PropertyChanges {
    pub set: Properties,
    /// Properties with the value null.
    pub reset: Vec<String>,
}

/// Why a file is not the configuration of a connector. The message contains no values of properties.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConnectorFileError {
    #[error("the configuration is empty: expected JSON with the properties of a connector")]
    Empty,
    #[error(transparent)]
    NotText(#[from] NotText),
    #[error(
        "the file is UTF-16, and `curl -d` has damaged it: save the file as UTF-8, or send it with --data-binary"
    )]
    Damaged,
    #[error("invalid JSON: {reason}{place}")]
    InvalidJson { reason: String, place: String },
    #[error("expected a JSON object with the configuration of a connector")]
    NotAnObject,
    #[error("config must be an object with the properties of the connector")]
    InvalidConfig,
    #[error("the name of a connector must be text")]
    InvalidName,
    #[error("there are two names: {outer}, and {inner} in config")]
    TwoNames { outer: String, inner: String },
    #[error("initial_state must be RUNNING, PAUSED or STOPPED")]
    InvalidState,
    #[error(transparent)]
    Properties(#[from] PropertyErrors),
}

impl ConnectorFile {
    pub fn parse(bytes: &[u8]) -> Result<Self, ConnectorFileError> {
        Self::read(parse_json(&decode(bytes)?)?)
    }

    /// Reads a file that is already parsed.
    pub fn read(file: Value) -> Result<Self, ConnectorFileError> {
        let Value::Object(mut object) = file else {
            return Err(ConnectorFileError::NotAnObject);
        };
        let (mut config, outside) = match object.remove("config") {
            Some(Value::Object(config)) => (config, object),
            Some(_) => return Err(ConnectorFileError::InvalidConfig),
            None => (object, Map::new()),
        };
        let inner = read_name(config.remove("name"))?;
        let outer = read_name(outside.get("name").cloned())?;
        let name = match (outer, inner) {
            (Some(outer), Some(inner)) if outer != inner => {
                return Err(ConnectorFileError::TwoNames { outer, inner });
            }
            (outer, inner) => outer.or(inner),
        };
        Ok(Self {
            name,
            is_paused: match outside.get("initial_state") {
                None | Some(Value::Null) => false,
                Some(state) => is_paused_state(state)?,
            },
            properties: PropertyChanges::read(config)?,
        })
    }
}

impl PropertyChanges {
    /// Reads properties in JSON. Their values are text, but files also contain numbers and booleans.
    pub fn read(config: Map<String, Value>) -> Result<Self, PropertyErrors> {
        let mut changes = Self::default();
        let mut errors = Vec::new();
        for (property, value) in config {
            let message = match value {
                Value::String(text) => {
                    changes.set.insert(property, text);
                    continue;
                }
                Value::Bool(_) | Value::Number(_) => {
                    changes.set.insert(property, value.to_string());
                    continue;
                }
                Value::Null => {
                    changes.reset.push(property);
                    continue;
                }
                Value::Array(_) => "must be text, not a list: write the items with commas",
                Value::Object(_) => "must be text, not an object",
            };
            errors.push(PropertyMessage {
                property,
                message: message.to_owned(),
            });
        }
        if errors.is_empty() {
            Ok(changes)
        } else {
            Err(PropertyErrors(errors))
        }
    }
}

fn read_name(name: Option<Value>) -> Result<Option<String>, ConnectorFileError> {
    match name {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(name)) => Ok(Some(name.trim().to_owned())),
        Some(Value::Number(name)) => Ok(Some(name.to_string())),
        Some(_) => Err(ConnectorFileError::InvalidName),
    }
}

fn is_paused_state(state: &Value) -> Result<bool, ConnectorFileError> {
    let state = state.as_str().unwrap_or_default().to_ascii_uppercase();
    match state.as_str() {
        "RUNNING" => Ok(false),
        "PAUSED" | "STOPPED" => Ok(true),
        _ => Err(ConnectorFileError::InvalidState),
    }
}

fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, ConnectorFileError> {
    let marks = UTF_16_MARKS.iter();
    let unmarked = marks.filter_map(|mark| bytes.strip_prefix(*mark)).next();
    // JSON in UTF-16 has NUL bytes. `curl -d @FILE` removes them, which leaves one byte for each ASCII character.
    if let Some(rest) = unmarked.filter(|rest| !rest.contains(&0)) {
        let text = std::str::from_utf8(rest)
            .ok()
            .filter(|text| text.is_ascii());
        return text.map(Cow::Borrowed).ok_or(ConnectorFileError::Damaged);
    }
    Ok(read_text(bytes)?)
}

fn parse_json(text: &str) -> Result<Value, ConnectorFileError> {
    if text.trim().is_empty() {
        return Err(ConnectorFileError::Empty);
    }
    serde_json::from_str(text).or_else(|error| {
        let corrected = serde_json::from_str(&without_last_commas(text));
        corrected.map_err(|_| invalid_json(text, &error))
    })
}

/// Removes commas after the last item of objects and arrays.
fn without_last_commas(text: &str) -> String {
    let mut kept = String::with_capacity(text.len());
    let (mut is_string, mut is_escaped) = (false, false);
    for character in text.chars() {
        if is_string {
            is_string = is_escaped || character != '"';
            is_escaped = !is_escaped && character == '\\';
        } else if matches!(character, '}' | ']') {
            let end = kept.trim_end().len();
            if kept[..end].ends_with(',') {
                kept.truncate(end - 1);
            }
        } else {
            is_string = character == '"';
        }
        kept.push(character);
    }
    kept
}

/// `curl -d @FILE` removes line ends, so the position alone says little. Names of properties are no secrets, in contrast
/// to their values.
fn invalid_json(text: &str, error: &serde_json::Error) -> ConnectorFileError {
    let lines = text.split_inclusive('\n');
    let before: usize = lines
        .take(error.line().saturating_sub(1))
        .map(str::len)
        .sum();
    let position = text.floor_char_boundary(before + error.column());
    let names = text[..position].rsplit("\":").nth(1);
    let name = names.and_then(|text| text.rsplit('"').next());
    // After an escaped quotation mark, it is a part of a value.
    let name = name.filter(|name| !name.ends_with('\\'));
    ConnectorFileError::InvalidJson {
        reason: error.to_string(),
        place: name.map_or_else(String::new, |name| format!(", at or after {name:?}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str =
        "{\r\n  \"name\": \"shop\",\r\n  \"config\": {\r\n    \"tasks.max\": 1\r\n  }\r\n}\r\n";

    fn utf_16(text: &str) -> Vec<u8> {
        let units = "\u{feff}".encode_utf16().chain(text.encode_utf16());
        units.flat_map(u16::to_le_bytes).collect()
    }

    /// The body that `curl -d @FILE` sends.
    fn curl(file: &[u8]) -> Vec<u8> {
        let bytes = file.iter().copied();
        bytes.filter(|byte| !b"\r\n\0".contains(byte)).collect()
    }

    fn error(file: &[u8]) -> String {
        ConnectorFile::parse(file).unwrap_err().to_string()
    }

    #[test]
    fn common_file_variants_are_parsed() {
        let expected = ConnectorFile::parse(FILE.as_bytes()).unwrap();
        assert_eq!(expected.name.as_deref(), Some("shop"));
        assert_eq!(expected.properties.set["tasks.max"], "1");
        let marked = format!("\u{feff}{FILE}").into_bytes();
        let mut files = Vec::new();
        for file in [FILE.as_bytes().to_vec(), marked, utf_16(FILE)] {
            files.extend([curl(&file), file]);
        }
        for text in [
            r#"{"name": "shop", "tasks.max": "1"}"#,
            r#"{"name": " shop ", "config": {"name": "shop", "tasks.max": "1",},}"#,
        ] {
            files.push(text.as_bytes().to_vec());
        }
        for file in files {
            let read = ConnectorFile::parse(&file);
            assert_eq!(read.as_ref(), Ok(&expected), "{}", file.escape_ascii());
        }
    }

    #[test]
    fn json_values_become_strings() {
        let config = br#"{"tasks.max": 1, "a": true, "b": "x", "c": null, "d": 0.5}"#;
        let changes = ConnectorFile::parse(config).unwrap().properties;
        let expected = [("a", "true"), ("b", "x"), ("d", "0.5"), ("tasks.max", "1")];
        let expected = expected.map(|(key, value)| (key.to_owned(), value.to_owned()));
        assert_eq!(changes.set, Properties::from(expected));
        assert_eq!(changes.reset, ["c"]);
        let error = error(br#"{"a": {}, "b": "x", "table.include.list": ["a.b"]}"#);
        assert!(error.contains("a: must be text, not an object"), "{error}");
        assert!(
            error.contains("table.include.list: must be text"),
            "{error}"
        );
    }

    #[test]
    fn only_trailing_commas_are_removed() {
        let text = r#"{"a": ",}", "b": "\",]", "c": [1, ], }"#;
        let expected = r#"{"a": ",}", "b": "\",]", "c": [1]}"#;
        assert_eq!(without_last_commas(text), expected);
    }

    #[test]
    fn errors_name_the_property_but_not_its_value() {
        let text = br#"{"a": "b", "database.password": "hunter2" "database.port": 1}"#;
        let message = error(text);
        assert!(
            message.contains("at or after \"database.password\""),
            "{message}"
        );
        assert!(!message.contains("hunter2"), "{message}");
        let damaged = curl(&utf_16("{\"a\": \"\u{fc}\"}"));
        let wrong: [(&[u8], &str); 8] = [
            (b"  ", "is empty"),
            (b"[]", "expected a JSON object"),
            (b"{\"config\": 1}", "config must be an object"),
            (b"{\"name\": []}", "must be text"),
            (
                b"{\"name\": \"a\", \"config\": {\"name\": \"b\"}}",
                "two names",
            ),
            (
                b"{\"config\": {}, \"initial_state\": \"x\"}",
                "initial_state",
            ),
            (&damaged, "--data-binary"),
            (b"{\"a\": \"\xfc\"}", "line 1 is not UTF-8"),
        ];
        for (file, expected) in wrong {
            let message = error(file);
            assert!(message.contains(expected), "{message}");
        }
    }
}
