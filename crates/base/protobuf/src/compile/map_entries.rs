//! The two ways to declare the entry of a map: with `map<…>`, or as a message with `option map_entry = true`.
//!
//! Confluent's serializer for Java writes the second form. For message indexes it counts only that form.

use prost_types::field_descriptor_proto::Type;
use prost_types::{DescriptorProto, UninterpretedOption};

use crate::full_name::join;

/// The checks of declarations run before options are interpreted, and must know these messages.
pub(super) fn mark_explicit(message: &mut DescriptorProto) {
    if let Some(options) = &mut message.options
        && options.uninterpreted_option.iter().any(is_entry_option)
    {
        options.map_entry = Some(true);
    }
}

/// Returns the full names of the messages that `map<…>` and groups declare. Explicit entries lose the text of their
/// option, which the resolver would take for a duplicate of the mark.
pub(super) fn find_implicit(scope: &str, messages: &mut [DescriptorProto]) -> Vec<String> {
    let mut implicit = Vec::new();
    for message in messages {
        let name = join(scope, message.name());
        implicit.extend(find_implicit(&name, &mut message.nested_type));
        let groups = message
            .field
            .iter()
            .filter(|field| field.r#type() == Type::Group);
        implicit.extend(groups.map(|group| join(&name, group.type_name())));
        if let Some(options) = &mut message.options {
            let texts = &mut options.uninterpreted_option;
            if texts.iter().any(is_entry_option) {
                texts.retain(|option| !is_entry_option(option));
            } else if options.map_entry() {
                implicit.push(name);
            }
        }
    }
    implicit
}

fn is_entry_option(option: &UninterpretedOption) -> bool {
    let [name] = option.name.as_slice() else {
        return false;
    };
    !name.is_extension && name.name_part == "map_entry" && option.identifier_value() == "true"
}
