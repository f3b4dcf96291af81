//! The messages of a schema as a flat table, for reading and writing payloads and for comparing schemas.
//!
//! It has the messages of the file and those that they refer to, and nothing else of the imports.

mod build;
mod well_known;

use std::collections::HashMap;

pub(crate) use self::well_known::WellKnown;
use crate::wire::{Raw, WireType};

#[derive(Debug)]
pub(crate) struct Table {
    pub(crate) package: String,
    /// The messages at the top level of the file, by message index.
    pub(crate) top_level: Vec<MessageId>,
    messages: Vec<Message>,
    enums: Vec<Enum>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct MessageId(usize);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EnumId(usize);

#[derive(Debug)]
pub(crate) struct Message {
    pub(crate) full_name: String,
    /// The full name without the package.
    pub(crate) local_name: String,
    /// Sorted by number. They include the known extensions.
    pub(crate) fields: Vec<Field>,
    /// The index of each field, by its name and by its name in JSON.
    pub(crate) field_indexes: HashMap<String, usize>,
    /// The indexes of the required fields, sorted.
    pub(crate) required: Vec<usize>,
    pub(crate) oneofs: Vec<String>,
    /// By message index.
    pub(crate) nested: Vec<MessageId>,
    pub(crate) is_map_entry: bool,
    /// Whether the text declares it with `map<…>` or as a group, and not as a message.
    pub(crate) is_implicit: bool,
    pub(crate) well_known: Option<WellKnown>,
}

#[derive(Debug)]
pub(crate) struct Field {
    /// An extension has its full name in square brackets.
    pub(crate) name: String,
    pub(crate) number: u32,
    pub(crate) kind: Kind,
    pub(crate) label: Label,
    pub(crate) is_packed: bool,
    pub(crate) is_extension: bool,
    /// The default value that a proto2 field declares.
    pub(crate) default: Option<Scalar>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Label {
    /// A proto3 field without a label. Unless it is a message, its zero value is the same as no value.
    Implicit,
    Optional,
    Required,
    Repeated,
    /// A member of the oneof with this index.
    Oneof(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Double,
    Float,
    Int32,
    Int64,
    Uint32,
    Uint64,
    Sint32,
    Sint64,
    Fixed32,
    Fixed64,
    Sfixed32,
    Sfixed64,
    Bool,
    String,
    Bytes,
    Enum(EnumId),
    Message(MessageId),
    Group(MessageId),
    /// A repeated field whose message has a key and a value.
    Map(MessageId),
}

/// A value as it is on the wire.
#[derive(Debug)]
pub(crate) enum Scalar {
    Bits(u64),
    Bytes(Vec<u8>),
}

#[derive(Debug)]
pub(crate) struct Enum {
    pub(crate) full_name: String,
    /// The first name of each number.
    pub(crate) names: HashMap<i32, String>,
    pub(crate) numbers: HashMap<String, i32>,
}

impl Table {
    pub(crate) fn message(&self, id: MessageId) -> &Message {
        &self.messages[id.0]
    }

    pub(crate) fn enumeration(&self, id: EnumId) -> &Enum {
        &self.enums[id.0]
    }

    /// The key and the value of a map. The checks of declarations have made sure that an entry has both.
    pub(crate) fn map_fields(&self, entry: MessageId) -> (&Field, &Field) {
        let fields = &self.message(entry).fields;
        (&fields[0], &fields[1])
    }

    /// The type as a `.proto` file has it.
    pub(crate) fn kind_name(&self, kind: Kind) -> String {
        match kind {
            Kind::Enum(id) => self.enumeration(id).full_name.clone(),
            Kind::Message(id) => self.message(id).full_name.clone(),
            Kind::Group(id) => format!("group {}", self.message(id).full_name),
            Kind::Map(entry) => {
                let (key, value) = self.map_fields(entry);
                format!(
                    "map<{}, {}>",
                    self.kind_name(key.kind),
                    self.kind_name(value.kind)
                )
            }
            scalar => format!("{scalar:?}").to_lowercase(),
        }
    }

    /// Whether this table has all messages, fields and enum values of the other one, with the same names and types.
    pub(crate) fn includes(&self, other: &Self) -> bool {
        let messages = self.messages.iter();
        let messages: HashMap<_, _> = messages.map(|own| (&own.full_name, own)).collect();
        let enums: HashMap<_, _> = self.enums.iter().map(|own| (&own.full_name, own)).collect();
        let has_field = |message: &Message, field: &Field| {
            message.field(field.number).is_some_and(|(_, own)| {
                own.name == field.name
                    && own.label == field.label
                    && self.kind_name(own.kind) == other.kind_name(field.kind)
            })
        };
        let has_message = |message: &Message| {
            messages.get(&message.full_name).is_some_and(|own| {
                own.required.len() == message.required.len()
                    && message.fields.iter().all(|field| has_field(own, field))
            })
        };
        let has_enum = |enumeration: &Enum| {
            enums.get(&enumeration.full_name).is_some_and(|own| {
                let mut names = enumeration.names.iter();
                names.all(|(number, name)| own.names.get(number) == Some(name))
            })
        };
        let top_level = |table: &Self| -> Vec<String> {
            let ids = table.top_level.iter();
            ids.map(|id| table.message(*id).full_name.clone()).collect()
        };
        top_level(self).starts_with(&top_level(other))
            && other.messages.iter().all(has_message)
            && other.enums.iter().all(has_enum)
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        // A string in a map, with the overhead of both allocations.
        let entry_bytes = |name: &String| name.len() + 64;
        let mut bytes = 0;
        for message in &self.messages {
            bytes += size_of::<Message>() + 2 * entry_bytes(&message.full_name);
            bytes += message.oneofs.iter().map(entry_bytes).sum::<usize>();
            for field in &message.fields {
                let default = field.default.as_ref();
                bytes += size_of::<Field>() + 3 * entry_bytes(&field.name);
                bytes += default.map_or(0, |default| default.raw().bytes().len());
            }
        }
        for enumeration in &self.enums {
            bytes += size_of::<Enum>() + entry_bytes(&enumeration.full_name);
            bytes += 2 * enumeration.numbers.keys().map(entry_bytes).sum::<usize>();
        }
        bytes
    }
}

impl Message {
    /// The field with a number, and its index.
    #[inline]
    pub(crate) fn field(&self, number: u32) -> Option<(usize, &Field)> {
        // Most messages number their fields from 1 without gaps.
        let guess = (number as usize).wrapping_sub(1);
        let index = match self.fields.get(guess) {
            Some(field) if field.number == number => guess,
            _ => self
                .fields
                .binary_search_by_key(&number, |field| field.number)
                .ok()?,
        };
        Some((index, &self.fields[index]))
    }

    pub(crate) fn full_name_of(&self, field: &Field) -> String {
        format!("{}.{}", self.full_name, field.name)
    }
}

impl Field {
    /// Whether the JSON has this field even if a payload does not.
    pub(crate) fn is_always_shown(&self) -> bool {
        match self.label {
            Label::Repeated => !self.is_extension,
            Label::Oneof(_) => false,
            _ => !self.has_presence() || self.default.is_some(),
        }
    }

    /// Whether a zero value differs from no value.
    pub(crate) fn has_presence(&self) -> bool {
        self.label != Label::Implicit || matches!(self.kind, Kind::Message(_))
    }
}

impl Kind {
    #[inline]
    pub(crate) fn wire_type(self) -> WireType {
        match self {
            Self::Int32
            | Self::Int64
            | Self::Uint32
            | Self::Uint64
            | Self::Sint32
            | Self::Sint64
            | Self::Bool
            | Self::Enum(_) => WireType::Varint,
            Self::Double | Self::Fixed64 | Self::Sfixed64 => WireType::Fixed64,
            Self::Float | Self::Fixed32 | Self::Sfixed32 => WireType::Fixed32,
            Self::String | Self::Bytes | Self::Message(_) | Self::Map(_) => WireType::Delimited,
            Self::Group(_) => WireType::GroupStart,
        }
    }

    /// Whether a repeated field of this kind can be packed.
    pub(crate) fn is_numeric(self) -> bool {
        !matches!(self.wire_type(), WireType::Delimited | WireType::GroupStart)
    }
}

impl Scalar {
    pub(crate) fn raw(&self) -> Raw<'_> {
        match self {
            Self::Bits(bits) => Raw::Bits(*bits),
            Self::Bytes(bytes) => Raw::Bytes(bytes),
        }
    }
}

impl Enum {
    /// Whether this is the enum whose only value is `null` in JSON.
    pub(crate) fn is_null(&self) -> bool {
        self.full_name == "google.protobuf.NullValue"
    }
}
