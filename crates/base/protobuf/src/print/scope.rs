//! The messages of a file or of a message, in the order that their message indexes depend on.
//!
//! A map or a group declares a message too, which takes an index. So the messages that come before it in the
//! descriptor must come before it in the text.

use std::collections::{HashSet, VecDeque};

use prost_reflect::{
    Cardinality, DescriptorPool, ExtensionDescriptor, FieldDescriptor, FileDescriptor, Kind,
    MessageDescriptor,
};
use prost_types::FieldDescriptorProto;
use prost_types::field_descriptor_proto::Type;

use super::names::map_entry_name;
use crate::full_name::join;

pub(super) struct Scope {
    pub(super) name: String,
    pub(super) has_groups: bool,
    pool: DescriptorPool,
    /// The messages that are not printed yet.
    pending: VecDeque<MessageDescriptor>,
    /// The full names of the messages that a field declares.
    declared_by_fields: HashSet<String>,
}

impl Scope {
    pub(super) fn of_file(file: &FileDescriptor) -> Self {
        let mut scope = Self::new(file.package_name(), file.parent_pool(), file.messages());
        scope.add_groups(file.extensions());
        scope
    }

    /// `explicit_entries` are the entries of maps that are printed as messages.
    pub(super) fn of_message(
        message: &MessageDescriptor,
        explicit_entries: &HashSet<String>,
    ) -> Self {
        let mut scope = Self::new(
            message.full_name(),
            message.parent_pool(),
            message.child_messages(),
        );
        for field in message.fields() {
            let entry =
                map_entry(&field).filter(|entry| !explicit_entries.contains(entry.full_name()));
            let declared = entry.or_else(|| scope.group(field.field_descriptor_proto()));
            let name = declared.map(|message| message.full_name().to_owned());
            scope.declared_by_fields.extend(name);
            scope.has_groups |= field.is_group();
        }
        scope.add_groups(message.child_extensions());
        scope
    }

    fn new(
        name: &str,
        pool: &DescriptorPool,
        messages: impl Iterator<Item = MessageDescriptor>,
    ) -> Self {
        Self {
            name: name.to_owned(),
            has_groups: false,
            pool: pool.clone(),
            pending: messages.collect(),
            declared_by_fields: HashSet::new(),
        }
    }

    fn add_groups(&mut self, extensions: impl Iterator<Item = ExtensionDescriptor>) {
        for extension in extensions {
            let group = self.group(extension.field_descriptor_proto());
            let name = group.map(|group| group.full_name().to_owned());
            self.declared_by_fields.extend(name);
            self.has_groups |= extension.is_group();
        }
    }

    /// The message of a field, if the field is a group.
    pub(super) fn group(&self, field: &FieldDescriptorProto) -> Option<MessageDescriptor> {
        if field.r#type() != Type::Group {
            return None;
        }
        let name = field.type_name().rsplit('.').next()?;
        self.pool.get_message_by_name(&join(&self.name, name))
    }

    /// The messages to print before a field that declares a message.
    pub(super) fn take_until_field(&mut self) -> Vec<MessageDescriptor> {
        let mut messages = Vec::new();
        while let Some(message) = self.pending.pop_front() {
            if self.declared_by_fields.contains(message.full_name()) {
                break;
            }
            messages.push(message);
        }
        messages
    }

    pub(super) fn take_rest(&mut self) -> Vec<MessageDescriptor> {
        let rest = self.pending.drain(..);
        rest.filter(|message| !self.declared_by_fields.contains(message.full_name()))
            .collect()
    }
}

/// The entries of maps to print as messages, because `map<…>` would change the index of a later message for Java.
/// `implicit` has the entries that already have that form.
pub(super) fn explicit_entries(
    message: &MessageDescriptor,
    implicit: &HashSet<String>,
) -> HashSet<String> {
    let mut entries = HashSet::new();
    let mut is_needed = false;
    for nested in message.child_messages() {
        if !nested.is_map_entry() {
            is_needed |= !entries.is_empty();
        } else if !implicit.contains(nested.full_name()) {
            entries.insert(nested.full_name().to_owned());
        }
    }
    if is_needed { entries } else { HashSet::new() }
}

/// The message of a field, if `map<…>` declares exactly that message.
pub(super) fn map_entry(field: &FieldDescriptor) -> Option<MessageDescriptor> {
    let Kind::Message(entry) = field.kind() else {
        return None;
    };
    let declared_name = join(
        field.parent_message().full_name(),
        &map_entry_name(field.name()),
    );
    let is_map = entry.is_map_entry()
        && field.cardinality() == Cardinality::Repeated
        && entry.full_name() == declared_name;
    is_map.then_some(entry)
}
