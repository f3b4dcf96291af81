//! The statements that declare fields.

use prost_reflect::{
    DynamicMessage, ExtensionDescriptor, FieldDescriptor, Kind, MessageDescriptor, OneofDescriptor,
    Value,
};
use prost_types::FieldDescriptorProto;

use super::scope::{Scope, map_entry};

pub(super) struct Member {
    pub(super) block: Option<Block>,
    pub(super) fields: Vec<Field>,
}

pub(super) enum Block {
    Oneof(OneofDescriptor),
    Extend(MessageDescriptor),
}

/// What a field and an extension have in common.
pub(super) struct Field {
    pub(super) proto: FieldDescriptorProto,
    pub(super) kind: Kind,
    pub(super) options: DynamicMessage,
    pub(super) default: Value,
    pub(super) map_entry: Option<MessageDescriptor>,
}

impl Member {
    /// The fields outside of oneofs, in the order of their declarations.
    pub(super) fn plain_fields(message: &MessageDescriptor) -> Vec<Self> {
        let declared = message.descriptor_proto().field.iter();
        let declared = declared.filter_map(|field| message.get_field_by_name(field.name()));
        let fields = declared.map(|field| Field::new(&field));
        let member = |field| Self {
            block: None,
            fields: vec![field],
        };
        fields
            .filter(|field| !field.is_in_oneof())
            .map(member)
            .collect()
    }

    /// The oneofs, without those that stand for `optional` in proto3.
    pub(super) fn oneofs(message: &MessageDescriptor) -> Vec<Self> {
        let mut members = Vec::new();
        for oneof in message.oneofs() {
            let fields = oneof.fields().map(|field| Field::new(&field));
            let fields: Vec<_> = fields.filter(Field::is_in_oneof).collect();
            if !fields.is_empty() {
                let block = Some(Block::Oneof(oneof));
                members.push(Self { block, fields });
            }
        }
        members
    }

    /// One block for adjacent extensions of the same message. Each group has its own.
    pub(super) fn extend_blocks(mut extensions: Vec<ExtensionDescriptor>) -> Vec<Self> {
        extensions.sort_by_key(ExtensionDescriptor::is_group);
        let blocks = extensions.chunk_by(|left, right| {
            !right.is_group() && left.containing_message() == right.containing_message()
        });
        let member = |block: &[ExtensionDescriptor]| Self {
            block: Some(Block::Extend(block[0].containing_message())),
            fields: block.iter().map(Field::of_extension).collect(),
        };
        blocks.map(member).collect()
    }

    pub(super) fn lowest_number(&self) -> Option<i32> {
        self.fields.iter().map(|field| field.proto.number()).min()
    }

    /// The index of each message that a map or a group among the fields declares.
    pub(super) fn message_indexes(&self, scope: &Scope) -> Vec<i32> {
        let fields = self.fields.iter();
        let messages = fields.filter_map(|field| {
            field
                .map_entry
                .clone()
                .or_else(|| scope.group(&field.proto))
        });
        messages
            .filter_map(|message| message.path().last().copied())
            .collect()
    }
}

impl Field {
    fn new(field: &FieldDescriptor) -> Self {
        Self {
            proto: field.field_descriptor_proto().clone(),
            kind: field.kind(),
            options: field.options(),
            default: Value::default_value_for_field(field),
            map_entry: map_entry(field),
        }
    }

    fn of_extension(extension: &ExtensionDescriptor) -> Self {
        Self {
            proto: extension.field_descriptor_proto().clone(),
            kind: extension.kind(),
            options: extension.options(),
            default: Value::default_value_for_extension(extension),
            map_entry: None,
        }
    }

    pub(super) fn is_in_oneof(&self) -> bool {
        self.proto.oneof_index.is_some() && !self.proto.proto3_optional()
    }
}
