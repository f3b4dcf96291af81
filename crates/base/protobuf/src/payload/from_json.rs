//! Encodes a JSON document as a message. Fields are written in the order of their numbers.

use std::collections::{BTreeMap, HashSet};

use flotilla_json::{Node, NodeKind, unquoted};

use super::decimal::Decimal;
use super::scalars;
use super::time::Time;
use crate::error::EncodeError;
use crate::limits::{PROTOBUF_GROUP_DEPTH_MAX, PROTOBUF_PAYLOAD_DEPTH_MAX};
use crate::table::{Field, Kind, Label, Message, MessageId, Scalar, Table, WellKnown};
use crate::wire::{Raw, WireType, write_field, write_value};

/// An error shows this many characters of a name from the document.
const SHOWN_NAME_CHARS_MAX: usize = 100;
/// Other tools write `@type` and the fields of the packed message.
const ANY_FORM: &str = "a google.protobuf.Any as {\"type_url\": \"type.googleapis.com/NAME\", \"value\": \"the encoded message in \
                        base64\"}; the form with \"@type\" is not supported";

pub(crate) fn from_json(table: &Table, id: MessageId, json: &[u8]) -> Result<Vec<u8>, EncodeError> {
    let json = str::from_utf8(json).map_err(|_| EncodeError::NotUtf8)?;
    let document = Node::parse(json).map_err(EncodeError::NotJson)?;
    let mut encoder = Encoder {
        table,
        path: Vec::new(),
    };
    encoder.message(table.message(id), &document, Depth::default())
}

enum Step<'a> {
    /// As it is written, with quotes.
    Name(&'a str),
    Index(usize),
}

/// The nesting that validation limits.
#[derive(Clone, Copy, Default)]
struct Depth {
    messages: usize,
    groups: usize,
}

impl Depth {
    fn enter(self, kind: Kind) -> Result<Self, EncodeError> {
        let messages = self.messages + 1;
        let groups = if matches!(kind, Kind::Group(_)) {
            self.groups + 1
        } else {
            0
        };
        if messages > PROTOBUF_PAYLOAD_DEPTH_MAX || groups > PROTOBUF_GROUP_DEPTH_MAX {
            return Err(EncodeError::TooDeep);
        }
        Ok(Self { messages, groups })
    }
}

struct Encoder<'a> {
    table: &'a Table,
    path: Vec<Step<'a>>,
}

impl<'a> Encoder<'a> {
    fn message(
        &mut self,
        message: &Message,
        node: &Node<'a>,
        depth: Depth,
    ) -> Result<Vec<u8>, EncodeError> {
        let mut out = Vec::new();
        match (message.well_known, &node.kind) {
            (Some(WellKnown::Wrapper), _) => {
                self.field(&mut out, &message.fields[0], node, depth)?
            }
            (Some(WellKnown::Value), kind) => {
                self.field(&mut out, &message.fields[value_member(kind)], node, depth)?;
            }
            (_, NodeKind::Object(members)) => self.object(&mut out, message, members, depth)?,
            (Some(WellKnown::Timestamp), _) => {
                let time = Time::parse_timestamp(&node.unquoted());
                let expected = "a timestamp such as \"2025-01-31T12:00:00Z\"";
                write_time(&mut out, time.ok_or_else(|| self.mismatch(expected))?);
            }
            (Some(WellKnown::Duration), _) => {
                let time = Time::parse_duration(&node.unquoted());
                let expected = "a duration such as \"1.5s\"";
                write_time(&mut out, time.ok_or_else(|| self.mismatch(expected))?);
            }
            (Some(WellKnown::Decimal), _) => {
                let decimal = Decimal::parse(&node.unquoted());
                let decimal =
                    decimal.ok_or_else(|| self.mismatch("a decimal such as \"12.50\""))?;
                write_field(&mut out, 1, WireType::Delimited, Raw::Bytes(&decimal.value));
                write_integer(&mut out, 2, decimal.precision as i64);
                write_integer(&mut out, 3, decimal.scale.into());
            }
            (None, _) => return Err(self.mismatch("an object")),
        }
        Ok(out)
    }

    fn object(
        &mut self,
        out: &mut Vec<u8>,
        message: &Message,
        members: &[(&'a str, Node<'a>)],
        depth: Depth,
    ) -> Result<(), EncodeError> {
        let mut by_field = BTreeMap::new();
        for (name, node) in members {
            self.path.push(Step::Name(name));
            let Some(&index) = message.field_indexes.get(&unquoted(name)) else {
                if message.full_name == "google.protobuf.Any" {
                    self.path.pop();
                    return Err(self.mismatch(ANY_FORM));
                }
                return Err(EncodeError::UnknownField {
                    path: self.path(),
                    message: message.full_name.clone(),
                });
            };
            if by_field.insert(index, (*name, node)).is_some() {
                return Err(EncodeError::Duplicate { path: self.path() });
            }
            self.path.pop();
        }
        by_field.retain(|index, (_, node)| {
            let field = &message.fields[*index];
            let takes_null =
                field.label != Label::Repeated && WellKnown::takes_null(self.table, field.kind);
            node.kind != NodeKind::Null || takes_null
        });
        if let Some(missing) = message
            .required
            .iter()
            .find(|index| !by_field.contains_key(index))
        {
            return Err(EncodeError::MissingField {
                path: self.path(),
                field: message.fields[*missing].name.clone(),
            });
        }
        let mut oneofs = HashSet::new();
        for (index, (name, node)) in by_field {
            let field = &message.fields[index];
            self.path.push(Step::Name(name));
            if let Label::Oneof(oneof) = field.label
                && !oneofs.insert(oneof)
            {
                return Err(EncodeError::OneofConflict {
                    path: self.path(),
                    oneof: message.oneofs[oneof].clone(),
                });
            }
            self.field(out, field, node, depth)?;
            self.path.pop();
        }
        Ok(())
    }

    fn field(
        &mut self,
        out: &mut Vec<u8>,
        field: &Field,
        node: &Node<'a>,
        depth: Depth,
    ) -> Result<(), EncodeError> {
        if let Kind::Map(entry) = field.kind {
            return self.map(out, field, entry, node, depth);
        }
        if field.label == Label::Repeated {
            return self.array(out, field, node, depth);
        }
        let value = self.value(field.kind, node, depth)?;
        let is_zero = matches!(value.raw(), Raw::Bits(0) | Raw::Bytes([]));
        if field.has_presence() || !is_zero {
            write_field(out, field.number, field.kind.wire_type(), value.raw());
        }
        Ok(())
    }

    fn array(
        &mut self,
        out: &mut Vec<u8>,
        field: &Field,
        node: &Node<'a>,
        depth: Depth,
    ) -> Result<(), EncodeError> {
        let NodeKind::Array(items) = &node.kind else {
            return Err(self.mismatch("an array"));
        };
        let wire_type = field.kind.wire_type();
        let mut packed = Vec::new();
        for (index, item) in items.iter().enumerate() {
            self.path.push(Step::Index(index));
            let value = self.value(field.kind, item, depth)?;
            if field.is_packed {
                write_value(&mut packed, wire_type, value.raw());
            } else {
                write_field(out, field.number, wire_type, value.raw());
            }
            self.path.pop();
        }
        if !packed.is_empty() {
            write_field(out, field.number, WireType::Delimited, Raw::Bytes(&packed));
        }
        Ok(())
    }

    fn map(
        &mut self,
        out: &mut Vec<u8>,
        field: &Field,
        entry: MessageId,
        node: &Node<'a>,
        depth: Depth,
    ) -> Result<(), EncodeError> {
        let NodeKind::Object(members) = &node.kind else {
            return Err(self.mismatch("an object"));
        };
        let (key_field, value_field) = self.table.map_fields(entry);
        let mut keys = HashSet::new();
        for (name, node) in members {
            self.path.push(Step::Name(name));
            let key = scalars::parse(key_field.kind, &unquoted(name));
            let key = key.ok_or_else(|| self.mismatch(scalars::expectation(key_field.kind)))?;
            let mut encoded = Vec::new();
            write_field(&mut encoded, 1, key_field.kind.wire_type(), key.raw());
            if !keys.insert(encoded.clone()) {
                return Err(EncodeError::Duplicate { path: self.path() });
            }
            let value = self.value(value_field.kind, node, depth.enter(field.kind)?)?;
            write_field(&mut encoded, 2, value_field.kind.wire_type(), value.raw());
            write_field(out, field.number, WireType::Delimited, Raw::Bytes(&encoded));
            self.path.pop();
        }
        Ok(())
    }

    fn value(&mut self, kind: Kind, node: &Node<'a>, depth: Depth) -> Result<Scalar, EncodeError> {
        match (kind, &node.kind) {
            (Kind::Message(id) | Kind::Group(id), _) => {
                let encoded = self.message(self.table.message(id), node, depth.enter(kind)?)?;
                Ok(Scalar::Bytes(encoded))
            }
            (Kind::Enum(id), NodeKind::Null) if self.table.enumeration(id).is_null() => {
                Ok(Scalar::Bits(0))
            }
            (Kind::Enum(id), NodeKind::Text) => {
                let enumeration = self.table.enumeration(id);
                match enumeration.numbers.get(&node.unquoted()) {
                    Some(number) => Ok(Scalar::Bits(i64::from(*number) as u64)),
                    None => {
                        scalars::read(kind, node).ok_or_else(|| EncodeError::UnknownEnumValue {
                            path: self.path(),
                            name: enumeration.full_name.clone(),
                        })
                    }
                }
            }
            _ => scalars::read(kind, node).ok_or_else(|| self.mismatch(scalars::expectation(kind))),
        }
    }

    fn mismatch(&self, expected: &'static str) -> EncodeError {
        EncodeError::Mismatch {
            path: self.path(),
            expected,
        }
    }

    fn path(&self) -> String {
        let mut path = String::from('$');
        for step in &self.path {
            match step {
                Step::Name(name) => {
                    path.push('.');
                    path.extend(name.trim_matches('"').chars().take(SHOWN_NAME_CHARS_MAX));
                }
                Step::Index(index) => path += &format!("[{index}]"),
            }
        }
        path
    }
}

/// The index of the field of `google.protobuf.Value` for a JSON value.
fn value_member(kind: &NodeKind<'_>) -> usize {
    match kind {
        NodeKind::Null => 0,
        NodeKind::Int32 | NodeKind::Int64 | NodeKind::Double => 1,
        NodeKind::Text => 2,
        NodeKind::Boolean => 3,
        NodeKind::Object(_) | NodeKind::Nested => 4,
        NodeKind::Array(_) => 5,
    }
}

fn write_time(out: &mut Vec<u8>, time: Time) {
    write_integer(out, 1, time.seconds);
    write_integer(out, 2, time.nanos.into());
}

fn write_integer(out: &mut Vec<u8>, number: u32, value: i64) {
    if value != 0 {
        write_field(out, number, WireType::Varint, Raw::Bits(value as u64));
    }
}
