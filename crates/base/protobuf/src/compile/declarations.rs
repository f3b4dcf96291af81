//! The checks that must pass before the resolver sees a file: it takes these rules for granted, and its time and
//! memory grow with the product of some counts.

use std::collections::HashSet;

use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
    ServiceDescriptorProto,
};

use crate::error::ParseError;
use crate::limits::{
    PROTOBUF_DECLARATIONS_MAX, PROTOBUF_EXTENSIONS_MAX, PROTOBUF_NAME_BYTES_MAX,
    PROTOBUF_NAMES_BYTES_MAX, PROTOBUF_RANGES_MAX, PROTOBUF_SCHEMA_DEPTH_MAX,
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Text,
    Descriptor,
}

/// Counts over a schema and all its imports.
#[derive(Clone, Default)]
pub(super) struct Declarations {
    count: usize,
    extension_count: usize,
    names_bytes: usize,
    /// Whether the current file has options that are still text.
    has_uninterpreted_options: bool,
}

/// The types of options have the same field, and no trait for it.
macro_rules! note_options {
    ($declarations:expr, $declaration:expr) => {
        if let Some(options) = &$declaration.options {
            $declarations.has_uninterpreted_options |= !options.uninterpreted_option.is_empty();
        }
    };
}

impl Declarations {
    pub(super) fn check(
        &mut self,
        file: &FileDescriptorProto,
        origin: Origin,
    ) -> Result<(), ParseError> {
        self.has_uninterpreted_options = false;
        note_options!(self, file);
        let mut package = String::new();
        for part in file.package().split_terminator('.') {
            package = self.declare(&package, part)?;
        }
        self.extensions(&package, &file.extension)?;
        check_groups(&file.extension, &file.message_type)?;
        for message in &file.message_type {
            self.message(&package, message, 1)?;
        }
        for enumeration in &file.enum_type {
            self.enumeration(&package, enumeration)?;
        }
        for service in &file.service {
            self.service(&package, service)?;
        }
        // Their nesting has not been checked.
        if origin == Origin::Descriptor && self.has_uninterpreted_options {
            let rule = "a descriptor cannot have uninterpreted options; send the text of the file";
            return Err(invalid(file.name(), rule));
        }
        Ok(())
    }

    fn message(
        &mut self,
        scope: &str,
        message: &DescriptorProto,
        depth: usize,
    ) -> Result<(), ParseError> {
        check_limit(depth, PROTOBUF_SCHEMA_DEPTH_MAX + 1, "levels of nesting")?;
        let name = self.declare(scope, message.name())?;
        note_options!(self, message);
        let is_map_entry = message
            .options
            .as_ref()
            .is_some_and(|options| options.map_entry());
        if is_map_entry && !has_key_and_value(message) {
            let rule = "a map entry has only the fields key = 1, of an integer type, bool or string, and value = 2";
            return Err(invalid(&name, rule));
        }
        let mut ranges = Vec::new();
        for range in &message.reserved_range {
            ranges.push((range.start().into(), range.end().into()));
        }
        for range in &message.extension_range {
            note_options!(self, range);
            ranges.push((range.start().into(), range.end().into()));
        }
        check_ranges(&name, ranges)?;
        for field in &message.field {
            self.field(&name, field)?;
        }
        for oneof in &message.oneof_decl {
            self.declare(&name, oneof.name())?;
            note_options!(self, oneof);
        }
        self.extensions(&name, &message.extension)?;
        check_groups(
            message.field.iter().chain(&message.extension),
            &message.nested_type,
        )?;
        for nested in &message.nested_type {
            self.message(&name, nested, depth + 1)?;
        }
        for enumeration in &message.enum_type {
            self.enumeration(&name, enumeration)?;
        }
        Ok(())
    }

    fn extensions(
        &mut self,
        scope: &str,
        extensions: &[FieldDescriptorProto],
    ) -> Result<(), ParseError> {
        self.extension_count += extensions.len();
        check_limit(self.extension_count, PROTOBUF_EXTENSIONS_MAX, "extensions")?;
        for extension in extensions {
            self.field(scope, extension)?;
            if extension.extendee.is_none() {
                return Err(invalid(
                    extension.name(),
                    "an extension names the message that it extends",
                ));
            }
        }
        Ok(())
    }

    fn field(&mut self, scope: &str, field: &FieldDescriptorProto) -> Result<(), ParseError> {
        let name = self.declare(scope, field.name())?;
        note_options!(self, field);
        if field.r#type.is_none() && field.type_name().is_empty() {
            return Err(invalid(&name, "a field needs a type"));
        }
        check_name_length(field.type_name().trim_start_matches('.'))
    }

    fn enumeration(
        &mut self,
        scope: &str,
        enumeration: &EnumDescriptorProto,
    ) -> Result<(), ParseError> {
        let name = self.declare(scope, enumeration.name())?;
        note_options!(self, enumeration);
        if enumeration.value.is_empty() {
            return Err(invalid(&name, "an enum needs at least one value"));
        }
        for value in &enumeration.value {
            self.declare(scope, value.name())?;
            note_options!(self, value);
        }
        let ranges = enumeration.reserved_range.iter();
        let ranges = ranges.map(|range| (range.start().into(), i64::from(range.end()) + 1));
        check_ranges(&name, ranges.collect())
    }

    fn service(&mut self, scope: &str, service: &ServiceDescriptorProto) -> Result<(), ParseError> {
        let name = self.declare(scope, service.name())?;
        note_options!(self, service);
        for method in &service.method {
            self.declare(&name, method.name())?;
            note_options!(self, method);
        }
        Ok(())
    }

    /// Returns the full name.
    fn declare(&mut self, scope: &str, name: &str) -> Result<String, ParseError> {
        self.count += 1;
        check_limit(self.count, PROTOBUF_DECLARATIONS_MAX, "declarations")?;
        let full_name = if scope.is_empty() {
            name.to_owned()
        } else {
            format!("{scope}.{name}")
        };
        check_name_length(&full_name)?;
        self.names_bytes += full_name.len();
        check_limit(
            self.names_bytes,
            PROTOBUF_NAMES_BYTES_MAX,
            "bytes in all its full names",
        )?;
        let is_word = name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        if !is_word || name.bytes().next().is_none_or(|byte| byte.is_ascii_digit()) {
            let rule =
                "a name has letters, digits and underscores, and does not start with a digit";
            return Err(invalid(&full_name, rule));
        }
        Ok(full_name)
    }
}

fn has_key_and_value(entry: &DescriptorProto) -> bool {
    let [key, value] = entry.field.as_slice() else {
        return false;
    };
    let is_plain = |field: &FieldDescriptorProto, name, number| {
        field.name() == name
            && field.number() == number
            && field.label() == Label::Optional
            && field.r#type() != Type::Group
    };
    is_plain(key, "key", 1)
        && is_plain(value, "value", 2)
        && key.type_name().is_empty()
        && !matches!(key.r#type(), Type::Double | Type::Float | Type::Bytes)
        && entry.extension_range.is_empty()
}

/// The text of a group declares its field and its message together.
fn check_groups<'a>(
    fields: impl IntoIterator<Item = &'a FieldDescriptorProto>,
    messages: &[DescriptorProto],
) -> Result<(), ParseError> {
    let names: HashSet<_> = messages.iter().map(DescriptorProto::name).collect();
    for field in fields {
        let name = field.type_name().rsplit('.').next().unwrap_or_default();
        let has_message = names.contains(name) && name.to_ascii_lowercase() == field.name();
        if field.r#type() == Type::Group && !has_message {
            return Err(invalid(
                field.name(),
                "a group needs a message of the same name beside it",
            ));
        }
    }
    Ok(())
}

/// Each range is a start and an exclusive end.
fn check_ranges(name: &str, mut ranges: Vec<(i64, i64)>) -> Result<(), ParseError> {
    check_limit(
        ranges.len(),
        PROTOBUF_RANGES_MAX,
        "ranges in one message or enum",
    )?;
    ranges.sort_unstable();
    if ranges.iter().any(|(start, end)| start >= end) {
        return Err(invalid(name, "a range cannot end before its start"));
    }
    if ranges.windows(2).any(|pair| pair[0].1 > pair[1].0) {
        return Err(invalid(
            name,
            "reserved ranges and extension ranges cannot overlap",
        ));
    }
    Ok(())
}

fn check_name_length(name: &str) -> Result<(), ParseError> {
    check_limit(name.len(), PROTOBUF_NAME_BYTES_MAX, "bytes in a full name")
}

pub(super) fn check_limit(count: usize, max: usize, unit: &'static str) -> Result<(), ParseError> {
    if count > max {
        return Err(ParseError::Limit { max, unit });
    }
    Ok(())
}

fn invalid(name: &str, rule: &'static str) -> ParseError {
    ParseError::Declaration {
        name: name.to_owned(),
        rule,
    }
}
