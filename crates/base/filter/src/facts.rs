//! The properties of a message that an expression can use.

use std::collections::HashMap;
use std::sync::Arc;

use cel::objects::{Key, Map};
use cel::{Context, Value};
use flotilla_batch::Header;
use flotilla_json::Step;
use flotilla_types::Timestamp;
use serde_json::Value as Json;

use crate::decimal_objects::replace_by_numbers;
use crate::fields::FieldUse;
use crate::names::{HEADERS, KEY, MESSAGE, MESSAGE_TYPE, OFFSET, PARTITION, PUBLISH_TIME, TOPIC};
use crate::unchanged::make_unknown;

/// A message.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    pub topic: &'a str,
    pub partition: u32,
    pub offset: u64,
    /// Expressions see it as text in the format of RFC 3339.
    pub publish_time: Timestamp,
    pub key: Option<&'a [u8]>,
    pub key_format: KeyFormat,
    pub headers: &'a [Header],
    pub value: Option<&'a [u8]>,
    /// Only of a decoded value.
    pub value_type: Option<ValueType<'a>>,
}

/// The Protobuf message of a value, or its Avro record or branch.
#[derive(Clone, Copy, Debug)]
pub struct ValueType<'a> {
    pub name: &'a str,
    /// Whether the JSON is an object whose only field has this name.
    pub is_wrapped: bool,
}

/// How expressions see the key of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyFormat {
    Text,
    /// The key was decoded.
    Json,
}

impl Facts<'_> {
    /// The size of the key, the headers and the value.
    pub(crate) fn bytes(&self) -> usize {
        let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
        let headers = self.headers.iter();
        let headers = headers.map(|header| 1 + header.key.len() + length(header.value.as_deref()));
        length(self.key) + length(self.value) + headers.sum::<usize>()
    }

    /// Adds the properties with these names to the variables of an expression that has these uses.
    pub(crate) fn add_to(
        &self,
        context: &mut Context<'_, '_>,
        names: &[&'static str],
        uses: &[FieldUse],
    ) {
        for name in names {
            context.add_variable_from_value(*name, self.value_of(name, uses));
        }
    }

    /// Replaces `message` by one in which the values at these paths are unknown.
    pub(crate) fn hide_in(
        &self,
        context: &mut Context<'_, '_>,
        paths: &[&[Step]],
        uses: &[FieldUse],
    ) {
        let mut message = self.message(uses);
        for path in paths {
            make_unknown(&mut message, path);
        }
        context.add_variable_from_value(MESSAGE, from_json(message));
    }

    fn value_of(&self, name: &str, uses: &[FieldUse]) -> Value {
        match name {
            HEADERS => self.header_map(),
            KEY if self.key_format == KeyFormat::Json => from_json(self.json_key(uses)),
            KEY => text_or_null(self.key),
            MESSAGE => from_json(self.message(uses)),
            MESSAGE_TYPE => self
                .value_type
                .map_or(Value::Null, |value_type| text(value_type.name)),
            OFFSET => number(self.offset),
            PARTITION => Value::Int(self.partition.into()),
            PUBLISH_TIME => text(&self.publish_time.to_rfc_3339().unwrap_or_default()),
            TOPIC => text(self.topic),
            _ => Value::Null,
        }
    }

    /// Whether a branch has a wrapper depends on the other branches, which a compatible version of the schema can change. So only
    /// an expression that looks for the wrapper sees it.
    fn message(&self, uses: &[FieldUse]) -> Json {
        let mut json = json_or_null(self.value);
        if let Some(ValueType { name, is_wrapped }) = self.value_type
            && is_wrapped
            && !uses.iter().any(|used| used.can_read_wrapper(name))
            && let Some(branch) = json.get_mut(name)
        {
            json = branch.take();
        }
        replace_by_numbers(
            &mut json,
            uses.iter().filter(|used| used.field.is_in_message()),
        );
        json
    }

    fn json_key(&self, uses: &[FieldUse]) -> Json {
        let mut json = json_or_null(self.key);
        replace_by_numbers(&mut json, uses.iter().filter(|used| used.field.is_in_key()));
        json
    }

    /// Of several headers with the same name, the last one with text counts. Without one, `has` still finds the header.
    fn header_map(&self) -> Value {
        let mut headers = HashMap::new();
        for header in self.headers {
            let name = Key::from(header.key.as_str());
            match text_or_null(header.value.as_deref()) {
                Value::Null => drop(headers.entry(name).or_insert(Value::Null)),
                value => drop(headers.insert(name, value)),
            }
        }
        map(headers)
    }
}

fn text(value: &str) -> Value {
    Value::String(Arc::new(value.to_owned()))
}

fn text_or_null(bytes: Option<&[u8]>) -> Value {
    let value = bytes.and_then(|bytes| std::str::from_utf8(bytes).ok());
    value.map_or(Value::Null, text)
}

fn json_or_null(bytes: Option<&[u8]>) -> Json {
    serde_json::from_slice(bytes.unwrap_or_default()).unwrap_or(Json::Null)
}

fn number(value: u64) -> Value {
    i64::try_from(value).map_or(Value::UInt(value), Value::Int)
}

fn map(entries: HashMap<Key, Value>) -> Value {
    let map = Arc::new(entries);
    Value::Map(Map { map })
}

fn from_json(json: Json) -> Value {
    match json {
        Json::Null => Value::Null,
        Json::Bool(value) => Value::Bool(value),
        Json::Number(value) => match (value.as_i64(), value.as_u64()) {
            (Some(value), _) => Value::Int(value),
            (None, Some(value)) => Value::UInt(value),
            (None, None) => Value::Float(value.as_f64().unwrap_or(f64::NAN)),
        },
        Json::String(value) => Value::String(Arc::new(value)),
        Json::Array(values) => Value::List(Arc::new(values.into_iter().map(from_json).collect())),
        Json::Object(entries) => {
            let entries = entries.into_iter();
            let entries = entries.map(|(key, value)| (Key::from(key), from_json(value)));
            map(entries.collect())
        }
    }
}
