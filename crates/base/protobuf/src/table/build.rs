//! From resolved descriptors to the table.

use std::collections::{HashMap, HashSet};

use prost_reflect::{
    Cardinality, EnumDescriptor, ExtensionDescriptor, FieldDescriptor, FileDescriptor,
    Kind as DescriptorKind, MessageDescriptor, Syntax, Value,
};

use super::{Enum, EnumId, Field, Kind, Label, Message, MessageId, Scalar, Table, WellKnown};
use crate::wire::zigzag;

impl Table {
    pub(crate) fn new(file: &FileDescriptor, implicit_messages: &HashSet<String>) -> Self {
        let mut builder = Builder::default();
        let top_level = file
            .messages()
            .map(|message| builder.message_id(&message))
            .collect();
        let mut messages = Vec::new();
        // Each message can add others to the list.
        while let Some(descriptor) = builder.descriptors.get(messages.len()).cloned() {
            let is_implicit = implicit_messages.contains(descriptor.full_name());
            messages.push(builder.message(&descriptor, is_implicit));
        }
        let mut table = Self {
            package: file.package_name().to_owned(),
            top_level,
            messages,
            enums: builder.enums,
        };
        for index in 0..table.messages.len() {
            table.messages[index].well_known = WellKnown::of(&table, &table.messages[index]);
        }
        table
    }
}

#[derive(Default)]
struct Builder {
    /// By id.
    descriptors: Vec<MessageDescriptor>,
    message_ids: HashMap<String, MessageId>,
    enums: Vec<Enum>,
    enum_ids: HashMap<String, EnumId>,
}

impl Builder {
    fn message(&mut self, message: &MessageDescriptor, is_implicit: bool) -> Message {
        let oneofs: Vec<_> = message
            .oneofs()
            .map(|oneof| oneof.name().to_owned())
            .collect();
        let mut fields: Vec<_> = message.fields().map(|field| self.field(&field)).collect();
        fields.extend(
            message
                .extensions()
                .map(|extension| self.extension(&extension)),
        );
        fields.sort_by_key(|field| field.number);
        // Two files can extend a message with the same number.
        fields.dedup_by_key(|field| field.number);
        let mut field_indexes = HashMap::new();
        let mut required = Vec::new();
        for (index, field) in fields.iter().enumerate() {
            field_indexes.insert(field.name.clone(), index);
            if let Some(descriptor) = message.get_field(field.number) {
                field_indexes
                    .entry(descriptor.json_name().to_owned())
                    .or_insert(index);
            }
            if field.label == Label::Required {
                required.push(index);
            }
        }
        let full_name = message.full_name();
        let local_name = full_name[message.package_name().len()..].trim_start_matches('.');
        Message {
            full_name: full_name.to_owned(),
            local_name: local_name.to_owned(),
            fields,
            field_indexes,
            required,
            oneofs,
            nested: message
                .child_messages()
                .map(|nested| self.message_id(&nested))
                .collect(),
            is_map_entry: message.is_map_entry(),
            is_implicit,
            well_known: None,
        }
    }

    fn field(&mut self, field: &FieldDescriptor) -> Field {
        let proto = field.field_descriptor_proto();
        let label = match (field.cardinality(), proto.oneof_index) {
            (Cardinality::Repeated, _) => Label::Repeated,
            (Cardinality::Required, _) => Label::Required,
            _ if proto.proto3_optional() => Label::Optional,
            (_, Some(index)) => Label::Oneof(index as usize),
            _ if field.parent_file().syntax() == Syntax::Proto2 => Label::Optional,
            _ => Label::Implicit,
        };
        let kind = match self.kind(&field.kind()) {
            Kind::Message(id) if field.is_group() => Kind::Group(id),
            Kind::Message(id) if field.is_map() => Kind::Map(id),
            kind => kind,
        };
        let default = if proto.default_value.is_some() {
            scalar(kind, Value::default_value_for_field(field))
        } else {
            None
        };
        Field {
            name: field.name().to_owned(),
            number: field.number(),
            kind,
            label,
            is_packed: field.is_packed(),
            is_extension: false,
            default,
        }
    }

    fn extension(&mut self, extension: &ExtensionDescriptor) -> Field {
        let kind = match self.kind(&extension.kind()) {
            Kind::Message(id) if extension.is_group() => Kind::Group(id),
            kind => kind,
        };
        let label = match extension.cardinality() {
            Cardinality::Repeated => Label::Repeated,
            Cardinality::Optional | Cardinality::Required => Label::Optional,
        };
        Field {
            name: format!("[{}]", extension.full_name()),
            number: extension.number(),
            kind,
            label,
            is_packed: extension.is_packed(),
            is_extension: true,
            default: None,
        }
    }

    fn kind(&mut self, kind: &DescriptorKind) -> Kind {
        match kind {
            DescriptorKind::Double => Kind::Double,
            DescriptorKind::Float => Kind::Float,
            DescriptorKind::Int32 => Kind::Int32,
            DescriptorKind::Int64 => Kind::Int64,
            DescriptorKind::Uint32 => Kind::Uint32,
            DescriptorKind::Uint64 => Kind::Uint64,
            DescriptorKind::Sint32 => Kind::Sint32,
            DescriptorKind::Sint64 => Kind::Sint64,
            DescriptorKind::Fixed32 => Kind::Fixed32,
            DescriptorKind::Fixed64 => Kind::Fixed64,
            DescriptorKind::Sfixed32 => Kind::Sfixed32,
            DescriptorKind::Sfixed64 => Kind::Sfixed64,
            DescriptorKind::Bool => Kind::Bool,
            DescriptorKind::String => Kind::String,
            DescriptorKind::Bytes => Kind::Bytes,
            DescriptorKind::Message(message) => Kind::Message(self.message_id(message)),
            DescriptorKind::Enum(enumeration) => Kind::Enum(self.enum_id(enumeration)),
        }
    }

    fn message_id(&mut self, message: &MessageDescriptor) -> MessageId {
        let entry = self.message_ids.entry(message.full_name().to_owned());
        *entry.or_insert_with(|| {
            self.descriptors.push(message.clone());
            MessageId(self.descriptors.len() - 1)
        })
    }

    fn enum_id(&mut self, enumeration: &EnumDescriptor) -> EnumId {
        let entry = self.enum_ids.entry(enumeration.full_name().to_owned());
        *entry.or_insert_with(|| {
            let mut names = HashMap::new();
            let mut numbers = HashMap::new();
            for value in &enumeration.enum_descriptor_proto().value {
                names
                    .entry(value.number())
                    .or_insert_with(|| value.name().to_owned());
                numbers.insert(value.name().to_owned(), value.number());
            }
            self.enums.push(Enum {
                full_name: enumeration.full_name().to_owned(),
                names,
                numbers,
            });
            EnumId(self.enums.len() - 1)
        })
    }
}

fn scalar(kind: Kind, value: Value) -> Option<Scalar> {
    let signed = |value: i64| match kind {
        Kind::Sint32 | Kind::Sint64 => Scalar::Bits(zigzag(value)),
        _ => Scalar::Bits(value as u64),
    };
    Some(match value {
        Value::Bool(value) => Scalar::Bits(value.into()),
        Value::I32(value) | Value::EnumNumber(value) => signed(value.into()),
        Value::I64(value) => signed(value),
        Value::U32(value) => Scalar::Bits(value.into()),
        Value::U64(value) => Scalar::Bits(value),
        Value::F32(value) => Scalar::Bits(value.to_bits().into()),
        Value::F64(value) => Scalar::Bits(value.to_bits()),
        Value::String(text) => Scalar::Bytes(text.into_bytes()),
        Value::Bytes(bytes) => Scalar::Bytes(bytes.to_vec()),
        Value::Message(_) | Value::List(_) | Value::Map(_) => return None,
    })
}
