//! The configuration file of a connector, in the form of Kafka Connect.
//!
//! People send files that they have saved with other programs, often with `curl -d @FILE`. These can have a byte-order
//! mark, be UTF-16, contain only the properties, have comments or a code fence, or end a list with a comma. A standalone
//! worker of Kafka Connect has `.properties` files, which are also read.

use std::borrow::Cow;
use std::collections::BTreeSet;

use flotilla_encoding::{NotText, read_text, without_fence};
use serde_json::{Map, Value};

use crate::syntax::{self, SyntaxError};
use crate::{Properties, PropertyErrors, PropertyMessage};

const UTF_16_MARKS: [&[u8]; 2] = [b"\xff\xfe", b"\xfe\xff"];
/// The keys that can be beside `config`. Kafka Connect adds `tasks` and `type` when it shows a connector.
const OUTER_KEYS: [&str; 7] = [
    "comment",
    "description",
    syntax::INITIAL_OFFSETS,
    "initial_state",
    "name",
    "tasks",
    "type",
];

/// `{"name": …, "config": {…}}`, or only the properties.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectorFile {
    /// From `name` beside the properties, or among them.
    pub name: Option<String>,
    pub initial_state: InitialState,
    /// `initial_offsets` as it is written, in JSON.
    pub initial_offsets: Option<String>,
    /// Without `name`.
    pub properties: PropertyChanges,
}

/// `initial_state`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InitialState {
    Running,
    Paused,
    Stopped,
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
    #[error(transparent)]
    Syntax(#[from] SyntaxError),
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
        let text = decode(bytes)?;
        let text = without_fence(&text);
        if text.trim().is_empty() {
            return Err(ConnectorFileError::Empty);
        }
        Self::read(syntax::parse(&text)?)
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
        refuse_misplaced(&outside)?;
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
            initial_state: match outside.get("initial_state") {
                None | Some(Value::Null) => InitialState::Running,
                Some(state) => read_state(state)?,
            },
            initial_offsets: match outside.get(syntax::INITIAL_OFFSETS) {
                None | Some(Value::Null) => None,
                Some(Value::String(json)) => Some(json.clone()),
                Some(other) => Some(other.to_string()),
            },
            properties: PropertyChanges::read(config)?,
        })
    }
}

impl PropertyChanges {
    /// Reads a JSON object with properties. Numbers stay as they are written.
    pub fn parse(json: &str) -> Result<Self, ConnectorFileError> {
        match syntax::parse(json)? {
            Value::Object(config) => Ok(Self::read(config)?),
            _ => Err(ConnectorFileError::InvalidConfig),
        }
    }

    /// Reads properties in JSON. Their values are text, but files also contain numbers and booleans.
    pub fn read(config: Map<String, Value>) -> Result<Self, PropertyErrors> {
        let mut changes = Self::default();
        let mut errors = Vec::new();
        let mut names = BTreeSet::new();
        for (property, value) in config {
            let is_new = names.insert(property.trim().to_owned());
            let message = match value {
                _ if !is_new => "is written twice, with different spaces: remove one",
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

/// A property beside `config` would have no effect. Without `table.include.list`, for example, all tables are published.
fn refuse_misplaced(outside: &Map<String, Value>) -> Result<(), PropertyErrors> {
    let is_misplaced = |key: &&String| !OUTER_KEYS.contains(&key.as_str()) && !syntax::is_note(key);
    let errors = outside.keys().filter(is_misplaced).map(|key| PropertyMessage {
        property: key.clone(),
        message: "is beside \"config\", where it has no effect: move it into \"config\", or remove it".to_owned(),
    });
    let errors: Vec<_> = errors.collect();
    if errors.is_empty() {
        Ok(())
    } else {
        Err(PropertyErrors(errors))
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

fn read_state(state: &Value) -> Result<InitialState, ConnectorFileError> {
    let state = state.as_str().unwrap_or_default().to_ascii_uppercase();
    match state.as_str() {
        "RUNNING" => Ok(InitialState::Running),
        "PAUSED" => Ok(InitialState::Paused),
        "STOPPED" => Ok(InitialState::Stopped),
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
            "```json\n// a\n{\"name\": \"shop\", /* b */ \"tasks.max\": 1, # c\n}\n```\n",
            r#"{"//": 1, "//": 2, "name": "shop", "config": {"tasks.max": 1}, "tasks": []}"#,
            "# a\r\nname = shop\r\n\r\ntasks.max=\\\r\n  1\r\n",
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
    fn numbers_stay_as_written() {
        let changes =
            PropertyChanges::parse(r#"{"a": 1.10, "b": 1e3, "c": 123456789012345678901}"#);
        let values: Vec<_> = changes.unwrap().set.into_values().collect();
        assert_eq!(values, ["1.10", "1e3", "123456789012345678901"]);
    }

    #[test]
    fn misplaced_and_repeated_properties_are_refused_by_name() {
        for (file, expected) in [
            (r#"{"a.b": 1, "config": {}}"#, "a.b: is beside \"config\""),
            (
                r#"{"config": {"a.b": 1, "a\u002eb": 1}}"#,
                "a.b: is written twice",
            ),
            (
                r#"{"config": {}, "config": {}}"#,
                "config: is written twice",
            ),
            (r#"{"a.b": 1, "a.b ": 2}"#, "is written twice"),
            ("a.b=1\na.b=2\n", "a.b: is written twice"),
            ("name=shoptasks.max=1", "--data-binary"),
            ("{ // note \"a\": 1}", "--data-binary"),
            ("Use this:\n```json\n{}\n```", "code fence"),
        ] {
            let message = error(file.as_bytes());
            assert!(message.contains(expected), "{file}: {message}");
        }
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
