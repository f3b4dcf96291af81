//! Properties that are not supported, and without which events would be wrong.

use crate::property::{Property, PropertyGroup, PropertyKind, Support};

/// Values other than the default are refused, for the reason.
const fn refused(name: &'static str, default: &'static str, reason: &'static str) -> Property {
    Property::new(PropertyGroup::Other, PropertyKind::String, name, reason)
        .or(default)
        .unimportant(Support::Refused)
}

pub(super) const PROPERTIES: &[Property] = &[
    refused(
        "converters",
        "",
        "Values cannot be converted by classes in Java. Choose their form with `decimal.handling.mode` and the like.",
    ),
    refused(
        "post.processors",
        "",
        "Events cannot be changed by classes in Java.",
    ),
    refused(
        "topic.naming.strategy",
        "io.debezium.schema.SchemaTopicNamingStrategy",
        "Set `topic.name.template` to name the topics.",
    ),
];
