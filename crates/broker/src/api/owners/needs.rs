//! The rights that a subscription or a connector needs.

use std::collections::BTreeSet;
use std::fmt;

use flotilla_cdc_config::{OnError, PlaceholderSource, Properties, TopicPatterns, placeholders};
use flotilla_config::{SubscriptionSecret, SubscriptionSettings};
use flotilla_protocol::{dead_letter_topic, progress_topic, schedule_dead_letter_topic};
use flotilla_secrets::{connector_place, file_secret_name, is_sealed, variable_secret_name};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{MetadataState, Work, WorkId, WorkKind};
use flotilla_types::WorkName;

use crate::api::stored_work::{
    START, TOPIC, generation_of, is_implicit_queue, is_property, is_redrive, share_group_of,
};
use crate::core::node::Node;

/// In the order in which missing rights are reported.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Need {
    /// Consuming the topic of a subscription.
    Source(String),
    /// Consuming in the group whose members a queue serves.
    ShareGroup(String),
    Secret(String),
    /// A file that no rule can name. Only administrators may use it.
    UnnamedFile(String),
    /// Publishing to any topic that begins with one of these.
    Targets(Vec<String>),
    DeadLetters(AccessAction, String),
    /// For the dead-letter topic that a subscription creates. It needs no rule, but none may deny it.
    OwnDeadLetters(AccessAction, String),
    /// The same for the queue that a share consumer creates. Kafka has no such topic, so its ACLs do not deny it.
    ImplicitDeadLetters(AccessAction, String),
    /// Naming the connector as the user of a schema, which keeps the subject from being deleted.
    Schemas(String),
}

impl Need {
    /// The action and the resource, if the need is for a single one.
    pub(super) fn access(&self) -> Option<(AccessAction, Resource<'_>)> {
        match self {
            Self::Source(topic) => Some((AccessAction::Consume, Resource::Topic(topic))),
            Self::ShareGroup(group) => Some((AccessAction::Consume, Resource::Group(group))),
            Self::Secret(name) => Some((AccessAction::Use, Resource::Secret(name))),
            Self::DeadLetters(action, topic)
            | Self::OwnDeadLetters(action, topic)
            | Self::ImplicitDeadLetters(action, topic) => Some((*action, Resource::Topic(topic))),
            Self::Schemas(connector) => {
                Some((AccessAction::Describe, Resource::Connector(connector)))
            }
            Self::UnnamedFile(_) | Self::Targets(_) => None,
        }
    }

    /// The action and the resource of a rule that gives the right.
    pub(super) fn rule(&self) -> Option<String> {
        match self {
            Self::Targets(prefixes) => Some(format!("publish topic:{}*", prefixes.first()?)),
            // In a rule, such a name would be invalid, or a pattern that allows more.
            Self::Secret(name) if name.contains(['*', '{', ' ']) => None,
            _ => (self.access()).map(|(action, resource)| format!("{action} {resource}")),
        }
    }

    pub(super) fn is_secret(&self) -> bool {
        matches!(self, Self::Secret(_) | Self::UnnamedFile(_))
    }
}

/// Follows "is not allowed to".
impl fmt::Display for Need {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Source(topic) => write!(f, "consume topic:{topic}"),
            Self::ShareGroup(group) => write!(f, "consume group:{group}"),
            Self::Secret(name) => write!(f, "use secret:{name}"),
            Self::UnnamedFile(path) => write!(
                f,
                "use the file {path:?}, whose path contains `..` or is outside secrets.directory"
            ),
            Self::Targets(prefixes) => write!(
                f,
                "publish to the connector's topics, topic:{}*",
                prefixes.join("* or topic:")
            ),
            Self::Schemas(connector) => write!(
                f,
                "describe connector:{connector}, which is needed to register its schemas"
            ),
            Self::DeadLetters(action, topic)
            | Self::OwnDeadLetters(action, topic)
            | Self::ImplicitDeadLetters(action, topic) => {
                write!(f, "{action} topic:{topic}, the dead-letter topic")
            }
        }
    }
}

/// `work` can be a draft that is not in `state` yet.
pub(super) fn needs(
    node: &Node,
    state: &MetadataState,
    id: &WorkId,
    work: &Work,
) -> BTreeSet<Need> {
    match id.kind {
        WorkKind::Subscription => subscription_needs(node, state, id, work),
        WorkKind::Connector => connector_needs(node, &id.name, work),
    }
}

fn subscription_needs(
    node: &Node,
    state: &MetadataState,
    id: &WorkId,
    work: &Work,
) -> BTreeSet<Need> {
    let name = &id.name;
    let mut needs = BTreeSet::new();
    needs.extend(work.config.get(TOPIC).cloned().map(Need::Source));
    needs.extend(share_group_of(work).map(|group| Need::ShareGroup(group.to_owned())));
    let entries = work
        .config
        .iter()
        .map(|(key, value)| (key.as_str(), value.as_str()));
    let entries = entries.filter(|(key, _)| ![TOPIC, START].contains(key));
    // A subscription that cannot be read is not delivered either.
    let mut config = SubscriptionSettings::parse_stored(entries).unwrap_or_default();
    for (_, secret) in config.secrets_mut() {
        needs.extend(match secret {
            SubscriptionSecret::File(path) => Some(file(node, path)),
            SubscriptionSecret::Variable(name) => Some(Need::Secret(name.clone())),
            SubscriptionSecret::Plain(_)
            | SubscriptionSecret::Sealed(_)
            | SubscriptionSecret::Hidden => None,
        });
    }
    let dead_letters = |action| Need::DeadLetters(action, dead_letter_topic(name).to_string());
    if has_foreign_dead_letters(state, name, work) {
        needs.extend([AccessAction::Publish, AccessAction::Consume].map(dead_letters));
    } else {
        let own = if is_implicit_queue(id, work) {
            Need::ImplicitDeadLetters
        } else {
            Need::OwnDeadLetters
        };
        let topic = dead_letter_topic(name);
        if state.topic_named(&topic).is_none() {
            needs.insert(own(AccessAction::Create, topic.to_string()));
        }
        needs.insert(own(AccessAction::Publish, topic.to_string()));
    }
    // Others can have written to the topic, even if the subscription has created it.
    if work.requests.values().any(|request| is_redrive(request)) {
        needs.insert(dead_letters(AccessAction::Consume));
    }
    needs
}

/// Whether the dead-letter topic is another one than the subscription has created.
fn has_foreign_dead_letters(state: &MetadataState, name: &WorkName, work: &Work) -> bool {
    let topic = dead_letter_topic(name);
    if topic == schedule_dead_letter_topic() {
        return true;
    }
    let Some(topic) = state.topic_named(&topic) else {
        return false;
    };
    // IDs increase, and the progress topic is created last. A topic with a greater ID has replaced the original one.
    let progress = state.topic_named(&progress_topic(name));
    let is_original = progress.is_some_and(|progress| topic.id < progress.id);
    let has_created = (work.owner.as_ref()).is_some_and(|owner| owner.has_created_dead_letters);
    !(has_created && is_original)
}

fn connector_needs(node: &Node, name: &WorkName, work: &Work) -> BTreeSet<Need> {
    let properties = decrypted_properties(node, name, work);
    let references = properties.values().flat_map(|value| placeholders(value));
    let mut needs: BTreeSet<_> = references
        .map(|placeholder| match placeholder.source {
            PlaceholderSource::Variable { name } => Need::Secret(variable_secret_name(&name)),
            PlaceholderSource::File { path, .. } => file(node, &path),
        })
        .collect();
    let Some(settings) = generation_of(work).outline(name.as_str(), &properties) else {
        return needs;
    };
    // The node that runs the connector checks the values that have placeholders.
    let is_known = |value: &&String| placeholders(value).is_empty();
    let database = &settings.database;
    let files = [&database.authorities, &database.certificate, &database.key];
    let files = files.into_iter().flatten().filter(is_known);
    needs.extend(files.map(|path| file(node, path)));
    needs.insert(Need::Targets(TopicPatterns::prefixes(&settings)));
    if settings.has_avro() {
        needs.insert(Need::Schemas(name.to_string()));
    }
    if let OnError::DeadLetter { topic } = &settings.on_error
        && is_known(&topic)
    {
        needs.insert(Need::DeadLetters(AccessAction::Publish, topic.clone()));
    }
    needs
}

/// The beginnings of the names of a connector's topics.
pub(super) fn target_prefixes(node: &Node, name: &WorkName, work: &Work) -> Vec<String> {
    let settings =
        generation_of(work).outline(name.as_str(), &decrypted_properties(node, name, work));
    settings
        .map(|settings| TopicPatterns::prefixes(&settings))
        .unwrap_or_default()
}

/// An encrypted value can refer to further secrets.
fn decrypted_properties(node: &Node, name: &WorkName, work: &Work) -> Properties {
    let mut properties = Properties::clone(&work.config);
    properties.retain(|key, _| is_property(key));
    let Some(keys) = &node.config.secret_keys else {
        return properties;
    };
    for (key, value) in properties.iter_mut().filter(|(_, value)| is_sealed(value)) {
        if let Ok(opened) = keys.open(&connector_place(name.as_str(), key), value) {
            *value = opened;
        }
    }
    properties
}

fn file(node: &Node, path: &str) -> Need {
    file_secret_name(path, &node.config.secrets_directory)
        .map_or_else(|| Need::UnnamedFile(path.to_owned()), Need::Secret)
}
