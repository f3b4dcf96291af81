//! Parses YAML, which includes JSON, to a tree in which every value has its position.

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;

use flotilla_config::units::{whole, whole_number};
use serde::de::{self, Deserialize, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::ser::{Serialize, SerializeMap, SerializeSeq, Serializer};
use serde_json::Number;
use serde_saphyr::{Location, NonFiniteFloatPolicy, Spanned, UserMessageFormatter};

use super::diagnostics::{Diagnostics, Position};

/// Greater than the depth limit of schemas, and small enough for the stack.
const DEPTH_MAX: usize = 64;
/// The limits of the parser grow with the file. Every file may have this many values and bytes of values.
const NODES_MIN: usize = 250_000;
const SCALAR_BYTES_MIN: usize = 64 << 20;
/// In an exported file, a value takes at least this many bytes on average.
const NODE_BYTES_MIN: usize = 4;

/// Reads one YAML or JSON document, without the positions of its values. Duplicate keys are an error.
pub fn read_yaml(text: &str) -> Result<serde_json::Value, String> {
    let node = Node::parse(text).map_err(Diagnostics::into_first)?;
    serde_json::to_value(node).map_err(|error| error.to_string())
}

/// One value with its position.
#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) position: Position,
    pub(super) value: Value,
    /// The bytes of the file that define the value.
    span: Range<usize>,
    /// The text of a number, a boolean or null. YAML reads `007`, `7.0` and `0x7` as the same number.
    spelling: Option<String>,
}

#[derive(Clone, Debug)]
pub(super) enum Value {
    Null,
    Bool(bool),
    Number(Number),
    Text(String),
    List(Vec<Node>),
    /// In the order of the file.
    Map(Vec<(Key, Node)>),
}

#[derive(Clone, Debug)]
pub(super) struct Key {
    pub(super) position: Position,
    pub(super) name: String,
}

impl Node {
    /// A value that is not in the file in this form.
    pub(super) fn new(position: Position, value: Value) -> Self {
        Self {
            position,
            value,
            span: 0..0,
            spelling: None,
        }
    }

    /// Reads one document.
    pub(super) fn parse(text: &str) -> Result<Self, Diagnostics> {
        let text = flotilla_encoding::without_fence(text.trim_start_matches('\u{feff}'));
        let text = without_json_comments(&text);
        let mut node = Self::parse_yaml(&text)?;
        let mut diagnostics = Diagnostics::default();
        node.read_spellings(&text, &mut diagnostics);
        if diagnostics.is_empty() {
            Ok(node)
        } else {
            Err(diagnostics)
        }
    }

    fn parse_yaml(text: &str) -> Result<Self, Diagnostics> {
        let nodes_max = (text.len() / NODE_BYTES_MIN).max(NODES_MIN);
        let options = serde_saphyr::options! {
            // Otherwise, `no` would be a boolean, although it can be a country code.
            strict_booleans: true,
            reject_unsupported_tags: true,
            with_snippet: false,
            // A password such as 12e345 is too large for a number.
            non_finite_float_policy: NonFiniteFloatPolicy::AsString,
            budget: serde_saphyr::budget! {
                max_depth: DEPTH_MAX,
                max_nodes: nodes_max,
                max_events: 4 * nodes_max,
                max_total_scalar_bytes: text.len().max(SCALAR_BYTES_MIN),
            },
        };
        serde_saphyr::from_str_with_options(text, options).map_err(|error| {
            let mut diagnostics = Diagnostics::default();
            let position = error.location().map_or(START, position_of);
            match text
                .lines()
                .zip(1..)
                .find(|(line, _)| line.starts_with("```"))
            {
                Some((_, line)) => diagnostics.add(Position { line, column: 1 }, FENCE),
                None => diagnostics.add(position, explain(&error) + &no_break_space_hint(text)),
            }
            diagnostics
        })
    }

    /// Restores from the file what the parser has dropped.
    fn read_spellings(&mut self, file: &str, diagnostics: &mut Diagnostics) {
        let written = file.get(self.span.clone()).unwrap_or_default().trim();
        match &mut self.value {
            Value::Null | Value::Bool(_) | Value::Number(_) => {
                self.spelling = Some(written.to_owned())
            }
            Value::Text(text) => {
                let before = file.get(..self.span.start).unwrap_or_default();
                let before = before.trim_end_matches([' ', '\t']).strip_suffix('!');
                if before.is_some_and(|before| before.ends_with([' ', '\t', '[', ','])) {
                    diagnostics.add(self.position, TAG);
                }
                let is_infinite = matches!(text.as_str(), ".inf" | "-.inf" | ".nan");
                if is_infinite && !written.contains(['"', '\'', '\n']) {
                    written.clone_into(text);
                }
            }
            Value::List(items) => {
                for item in items {
                    item.read_spellings(file, diagnostics);
                }
            }
            Value::Map(entries) => {
                for (_, value) in entries {
                    value.read_spellings(file, diagnostics);
                }
            }
        }
    }

    /// A scalar value as it is typed, for settings that are text.
    pub(super) fn to_typed(&self) -> Option<String> {
        let scalar = self.to_scalar()?;
        Some(self.spelling.clone().unwrap_or(scalar))
    }

    /// Adds the positions of numbers that are typed with a leading zero, such as `01234`.
    pub(super) fn find_leading_zeros(&self, found: &mut Vec<Position>) {
        match &self.value {
            Value::Number(_) => {
                let typed = self.spelling.as_deref().unwrap_or_default();
                if matches!(typed.as_bytes(), [b'0', b'0'..=b'9', ..]) {
                    found.push(self.position);
                }
            }
            Value::List(items) => {
                for item in items {
                    item.find_leading_zeros(found);
                }
            }
            Value::Map(entries) => {
                for (_, value) in entries {
                    value.find_leading_zeros(found);
                }
            }
            Value::Null | Value::Bool(_) | Value::Text(_) => {}
        }
    }

    /// Whether nothing follows the key, not even `null`.
    pub(super) fn is_missing(&self) -> bool {
        matches!(self.value, Value::Null) && self.spelling.as_deref() != Some("null")
    }

    /// The kind of value, for error messages.
    pub(super) fn kind(&self) -> &'static str {
        match self.value {
            Value::Null => "nothing",
            Value::Bool(_) => "true or false",
            Value::Number(_) => "a number",
            Value::Text { .. } => "text",
            Value::List(_) => "a list",
            Value::Map(_) => "a mapping",
        }
    }

    /// A scalar value as text, for the configuration of topics.
    pub(super) fn to_scalar(&self) -> Option<String> {
        match &self.value {
            Value::Bool(truth) => Some(truth.to_string()),
            Value::Number(number) => Some(match number.as_f64().and_then(whole) {
                Some(whole) if number.is_f64() => whole.to_string(),
                _ => number.to_string(),
            }),
            Value::Text(text) => Some(text.clone()),
            Value::Null | Value::List(_) | Value::Map(_) => None,
        }
    }

    pub(super) fn as_text(&self) -> Option<&str> {
        match &self.value {
            Value::Text(text) => Some(text),
            _ => None,
        }
    }

    pub(super) fn to_u32(&self) -> Option<u32> {
        match &self.value {
            Value::Number(_) | Value::Text(_) => whole_number(&self.to_scalar()?)?.try_into().ok(),
            _ => None,
        }
    }
}

const START: Position = Position { line: 1, column: 1 };
const FENCE: &str = "this is a code fence: remove it, and the text around the file";
/// The value is not shown, because it can be a password.
const TAG: &str = "YAML reads a ! at the beginning of a value as a tag: put the value in quotes";

/// YAML has other comments than those that people write in JSON.
fn without_json_comments(text: &str) -> Cow<'_, str> {
    if text.trim_start().starts_with(['{', '/']) {
        let json = flotilla_json::without_comments(text);
        if serde_json::from_str::<IgnoredAny>(&json).is_ok() {
            return Cow::Owned(json);
        }
    }
    Cow::Borrowed(text)
}

/// The error message, without the names of functions and options of the parser.
fn explain(error: &serde_saphyr::Error) -> String {
    match error {
        serde_saphyr::Error::MultipleDocuments { .. } => {
            "a second document begins here, but a file must have one document only: remove the ---"
                .to_owned()
        }
        serde_saphyr::Error::DuplicateMappingKey { key: Some(key), .. } => {
            format!("duplicate key {key}")
        }
        serde_saphyr::Error::UnsupportedTag { .. } => TAG.to_owned(),
        error => {
            // The message may contain the position, which is already reported.
            let message = error.render_with_formatter(&UserMessageFormatter);
            let message = message.split(" at line ").next().unwrap_or(&message);
            match message.contains("anchor or alias") {
                true => "YAML reads * and & at the beginning of a value as an alias or an anchor: put the value in quotes".to_owned(),
                false => message.to_owned(),
            }
        }
    }
}

/// A no-break space looks like a space, but does not end a key.
fn no_break_space_hint(text: &str) -> String {
    match text.lines().position(|line| line.contains(":\u{a0}")) {
        Some(index) => format!(
            "; line {} has a no-break space (U+00A0) after a colon: replace it with a space",
            index + 1
        ),
        None => String::new(),
    }
}

fn position_of(location: Location) -> Position {
    Position {
        line: location.line(),
        column: location.column(),
    }
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let spanned = Spanned::<Value>::deserialize(deserializer)?;
        let span = spanned.defined.span();
        let [start, length] = [span.byte_offset(), span.byte_len()].map(|bytes| {
            bytes
                .and_then(|bytes| usize::try_from(bytes).ok())
                .unwrap_or(0)
        });
        Ok(Self {
            position: position_of(spanned.referenced),
            value: spanned.value,
            span: start..start + length,
            spelling: None,
        })
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ValueVisitor)
    }
}

struct ValueVisitor;

impl<'de> Visitor<'de> for ValueVisitor {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, truth: bool) -> Result<Value, E> {
        Ok(Value::Bool(truth))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Value, E> {
        Ok(Value::Number(number.into()))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Value, E> {
        Ok(Value::Number(number.into()))
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<Value, E> {
        let number = Number::from_f64(number);
        let number = number.ok_or_else(|| E::custom("JSON cannot represent this number"))?;
        Ok(Value::Number(number))
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        Ok(Value::Text(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element()? {
            list.push(item);
        }
        Ok(Value::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let mut map = Vec::new();
        while let Some(key) = entries.next_key::<Spanned<String>>()? {
            let key = Key {
                position: position_of(key.referenced),
                name: key.value,
            };
            map.push((key, entries.next_value()?));
        }
        Ok(Value::Map(map))
    }
}

/// Serializes to JSON, in the order of the file.
impl Serialize for Node {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.value {
            Value::Null => serializer.serialize_unit(),
            Value::Bool(truth) => serializer.serialize_bool(*truth),
            Value::Number(number) => number.serialize(serializer),
            Value::Text(text) => serializer.serialize_str(text),
            Value::List(items) => {
                let mut list = serializer.serialize_seq(Some(items.len()))?;
                items
                    .iter()
                    .try_for_each(|item| list.serialize_element(item))?;
                list.end()
            }
            Value::Map(entries) => {
                let mut map = serializer.serialize_map(Some(entries.len()))?;
                for (key, value) in entries {
                    map.serialize_entry(&key.name, value)?;
                }
                map.end()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn json(text: &str) -> String {
        serde_json::to_string(&Node::parse(text).unwrap()).unwrap()
    }

    fn error(text: &str) -> String {
        let errors = Node::parse(text).unwrap_err().into_errors("f");
        errors[0].message()
    }

    #[test]
    fn errors_name_a_no_break_space() {
        let message = error("topics:\n  - name:\u{a0}a\n    partitions: 1\n");
        assert!(message.contains("line 2 has a no-break space"), "{message}");
    }

    #[test]
    fn yaml_and_json_make_the_same_tree() {
        let yaml = "b: [1, -2, 1.5]\na:\n  x: 'yes'\n  y: no\n  z: true\n  n:\n";
        let tree = r#"{"b":[1,-2,1.5],"a":{"x":"yes","y":"no","z":true,"n":null}}"#;
        assert_eq!(json(yaml), tree);
        assert_eq!(json(tree), tree);
    }

    #[test]
    fn scalars_keep_their_spelling() {
        for typed in [
            "007", "1.10", "1e3", "0x1F", "1_000", "+1", "True", "12e345", ".NaN",
        ] {
            let text = format!("# ä\r\nä: &a {typed} # b\r\nb: *a\r\nc: {typed}");
            let Value::Map(entries) = Node::parse(&text).unwrap().value else {
                panic!("it is a mapping");
            };
            for (_, node) in entries {
                assert_eq!(node.to_typed().as_deref(), Some(typed));
            }
        }
    }

    #[test]
    fn an_exclamation_mark_is_not_dropped() {
        for text in ["filter: ! has(a)", "filter: !has(a)", "filter:\n  ! has(a)"] {
            assert!(error(text).ends_with(TAG), "{}", error(text));
        }
        assert_eq!(json("a: # b !\n  '! c'"), r#"{"a":"! c"}"#);
    }

    #[test]
    fn json_can_have_comments() {
        assert_eq!(json("// a\n{\"b\": /* c */ \"//\"}"), r#"{"b":"//"}"#);
    }

    #[test]
    fn values_have_positions() {
        let Value::Map(entries) = Node::parse("a: 1\nbb:\n  - x\n").unwrap().value else {
            panic!("it is a mapping");
        };
        let (key, node) = &entries[1];
        assert_eq!(key.position, Position { line: 2, column: 1 });
        let Value::List(items) = &node.value else {
            panic!("it is a list");
        };
        assert_eq!(items[0].position, Position { line: 3, column: 5 });
    }

    #[test]
    fn syntax_errors_have_positions() {
        assert!(
            error("a: 1\nb: [1\n").starts_with("f:"),
            "{}",
            error("a: [1")
        );
        let twice = error("a: 1\na: 2\n");
        assert!(twice.starts_with("f:2:1: "), "{twice}");
        assert!(twice.ends_with("duplicate key a"), "{twice}");
        let documents = error("a: 1\n---\na: 2\n");
        assert!(documents.contains("a second document"), "{documents}");
    }

    #[test]
    fn nesting_depth_is_limited() {
        let parse = || {
            assert!(Node::parse(&"- ".repeat(DEPTH_MAX - 1)).is_ok());
            for deep in ["- ".repeat(100_000), "[".repeat(100_000)] {
                assert!(Node::parse(&deep).is_err());
            }
        };
        // Half of the stack of the main thread, which reads files.
        let thread = std::thread::Builder::new().stack_size(4 << 20);
        thread.spawn(parse).unwrap().join().unwrap();
    }

    #[test]
    fn alias_expansion_is_limited() {
        let mut bomb = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
        for level in 1..9 {
            let below = format!("*a{}, ", level - 1).repeat(10);
            bomb.push_str(&format!("a{level}: &a{level} [{below}]\n"));
        }
        assert!(Node::parse(&bomb).is_err());
    }
}
