//! Tells the creator of a connector that it could not register its Avro schemas.

use flotilla_cdc_config::{ConnectorSettings, Properties, PropertyMessage, TopicPatterns};
use flotilla_protocol::group_names;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::{SubjectName, WorkName};

use crate::core::node::Node;
use crate::core::origin::Origin;

/// A topic that validates its records takes new versions only with `alter`. That is no error: the topic may be another one than
/// the connector will write to, or its subject may have the schema already.
pub(super) fn missing_right(
    node: &Node,
    origin: &Origin,
    name: &WorkName,
    properties: &Properties,
) -> Option<PropertyMessage> {
    let settings = ConnectorSettings::outline(name.as_str(), properties)?;
    let converters = settings.chain.as_ref()?.converters;
    let patterns = TopicPatterns::of(&settings);
    let state = node.state();
    for topic in state
        .topics()
        .filter(|topic| patterns.matches(topic.name.as_str()))
    {
        for (property, converter, subject) in [
            (
                "key.converter",
                converters.key,
                SubjectName::of_keys(&topic.name),
            ),
            (
                "value.converter",
                converters.value,
                SubjectName::of_values(&topic.name),
            ),
        ] {
            let escaped = group_names::escape(subject.as_str());
            if converter.avro().is_some()
                && state.topic_validating_with(&subject).is_some()
                && node.sees(origin, Resource::Topic(topic.name.as_str()))
                && !node.may(
                    origin.caller(),
                    AccessAction::Alter,
                    Resource::Subject(&escaped),
                )
            {
                let owner = origin.caller();
                let topic = &topic.name;
                return Some(PropertyMessage {
                    property: property.to_owned(),
                    message: format!(
                        "topic {topic} validates its records, so the connector stops at a new schema for it: grant \
                         `{owner} alter topic:{topic}`"
                    ),
                });
            }
        }
    }
    None
}
