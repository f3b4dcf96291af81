//! How the metadata stores subscriptions and connectors, as far as several services read it.

use flotilla_cdc_config::Generation;
use flotilla_config::{DeliveryMode, DeliveryOptions};
use flotilla_state::metadata::{MetadataState, Work, WorkId, WorkKind};

/// Keys of a subscription that are not part of its configuration. Their values never change.
pub(crate) const TOPIC: &str = "topic";
pub(crate) const START: &str = "start";
/// Keys of a connector that are not properties. Whether it is paused:
pub(crate) const PAUSED: &str = "flotilla.paused";
/// The following ones need format level 2. A stopped connector is also paused.
pub(crate) const STOPPED: &str = "flotilla.stopped";
/// A deleted connector stays as a paused one while its replication slot exists.
pub(crate) const DELETED: &str = "flotilla.deleted";
const GENERATION: &str = "flotilla.generation";

pub(crate) fn is_property(key: &str) -> bool {
    ![PAUSED, STOPPED, DELETED, GENERATION].contains(&key)
}

pub(crate) fn is_deleted(work: &Work) -> bool {
    work.config.contains_key(DELETED)
}

pub(crate) fn generation_of(work: &Work) -> Generation {
    let number = work.config.get(GENERATION);
    Generation::from_number(number.and_then(|text| text.parse().ok()).unwrap_or(0))
}

/// The earlier release would take it for a property, so its own connectors have no entry.
pub(crate) fn generation_entry(generation: Generation) -> Option<(String, String)> {
    let entry = (GENERATION.to_owned(), generation.number().to_string());
    (generation != Generation::Earlier).then_some(entry)
}

/// Whether a request of a subscription delivers dead letters, and does not only count them.
pub(crate) fn is_redrive(request: &str) -> bool {
    request.starts_with("redrive ") && !request.starts_with("redrive counted=")
}

pub(crate) fn topic_of(subscription: &Work) -> &str {
    subscription.config.get(TOPIC).map_or("", String::as_str)
}

pub(crate) fn is_queue(subscription: &Work) -> bool {
    let mode = subscription.config.get(DeliveryOptions::MODE_KEY);
    mode.is_some_and(|mode| mode == DeliveryMode::Pull.as_str())
}

pub(crate) fn share_group_of(subscription: &Work) -> Option<&str> {
    let group = subscription.config.get(DeliveryOptions::SHARE_GROUP_KEY);
    group.map(String::as_str)
}

/// The queues from which the members of a share group receive.
pub(crate) fn queues_of<'a>(
    state: &'a MetadataState,
    group: &'a str,
) -> impl Iterator<Item = (&'a WorkId, &'a Work)> {
    let subscriptions = state.work().of_kind(WorkKind::Subscription);
    subscriptions.filter(move |(_, work)| share_group_of(work) == Some(group))
}

/// How the name of a queue begins that a member of a share group creates. It leaves room for a number.
pub(crate) fn implicit_queue_name(group: &str, topic: &str) -> String {
    let mut name = format!("{group}.{topic}");
    name.truncate(name.floor_char_boundary(190));
    name
}

/// Whether the queue is named like those that members of a share group create.
pub(crate) fn is_implicit_queue(id: &WorkId, work: &Work) -> bool {
    let group = share_group_of(work).filter(|_| id.kind == WorkKind::Subscription);
    group.is_some_and(|group| {
        id.name
            .as_str()
            .starts_with(&implicit_queue_name(group, topic_of(work)))
    })
}
