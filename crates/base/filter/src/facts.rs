//! The properties of a message that an expression can use.

use std::collections::HashMap;
use std::sync::Arc;

use cel::objects::{Key, Map};
use cel::{Context, Value};
use flotilla_batch::Header;
use flotilla_types::Timestamp;
use serde_json::Value as Json;

pub(crate) const HEADERS: &str = "headers";
pub(crate) const KEY: &str = "key";
pub(crate) const MESSAGE: &str = "message";
pub(crate) const OFFSET: &str = "offset";
pub(crate) const PARTITION: &str = "partition";
pub(crate) const PUBLISH_TIME: &str = "publish_time";
pub(crate) const TOPIC: &str = "topic";
pub(crate) const NAMES: [&str; 7] = [
    HEADERS,
    KEY,
    MESSAGE,
    OFFSET,
    PARTITION,
    PUBLISH_TIME,
    TOPIC,
];

/// A message.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    pub topic: &'a str,
    pub partition: u32,
    pub offset: u64,
    /// Expressions see it as text in the format of RFC 3339.
    pub publish_time: Timestamp,
    pub key: Option<&'a [u8]>,
    pub headers: &'a [Header],
    pub value: Option<&'a [u8]>,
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

    /// Adds the properties with these names to the variables of an expression.
    pub(crate) fn add_to(&self, context: &mut Context<'_, '_>, names: &[&'static str]) {
        for name in names {
            context.add_variable_from_value(*name, self.value_of(name));
        }
    }

    /// Like [`add_to`](Self::add_to), for a key that is JSON. Expressions see its structure.
    pub(crate) fn add_with_json_key(&self, context: &mut Context<'_, '_>, names: &[&'static str]) {
        self.add_to(context, names);
        if names.contains(&KEY) {
            context.add_variable_from_value(KEY, json_or_null(self.key));
        }
    }

    fn value_of(&self, name: &str) -> Value {
        match name {
            HEADERS => self.header_map(),
            KEY => text_or_null(self.key),
            MESSAGE => json_or_null(self.value),
            OFFSET => number(self.offset),
            PARTITION => Value::Int(self.partition.into()),
            PUBLISH_TIME => text(&self.publish_time.to_rfc_3339().unwrap_or_default()),
            TOPIC => text(self.topic),
            _ => Value::Null,
        }
    }

    /// Headers whose value is not text are omitted. Of several headers with the same name, the last one counts.
    fn header_map(&self) -> Value {
        let headers = self.headers.iter().filter_map(|header| {
            let value = std::str::from_utf8(header.value.as_deref()?).ok()?;
            Some((Key::from(header.key.as_str()), text(value)))
        });
        map(headers.collect())
    }
}

fn text(value: &str) -> Value {
    Value::String(Arc::new(value.to_owned()))
}

fn text_or_null(bytes: Option<&[u8]>) -> Value {
    let value = bytes.and_then(|bytes| std::str::from_utf8(bytes).ok());
    value.map_or(Value::Null, text)
}

fn json_or_null(bytes: Option<&[u8]>) -> Value {
    let json = serde_json::from_slice(bytes.unwrap_or_default());
    json.map_or(Value::Null, from_json)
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
