//! What more partitions mean for the subscriptions that keep an order.

use flotilla_config::DeliveryOrder;
use flotilla_protocol::limits::KEY_MOVE_MS_MAX;
use flotilla_state::metadata::{MetadataState, ReplicaCommand, WorkKind};
use flotilla_types::TopicName;

use crate::api::stored_work::topic_of;
use crate::api::subscriptions::read_work;

/// They name no subscription, because the caller may not be allowed to describe it.
pub(super) fn order_warnings(state: &MetadataState, name: &TopicName, total: u32) -> Vec<String> {
    let topic = state.topic_named(name);
    if topic.is_none_or(|topic| topic.partition_count() >= total) {
        return Vec::new();
    }
    let is_ordered_by = |order: DeliveryOrder| {
        state
            .work()
            .of_kind(WorkKind::Subscription)
            .any(|(_, work)| {
                topic_of(work) == name.as_str()
                    && read_work(work).is_ok_and(|(_, settings)| settings.config.ordering == order)
            })
    };
    let mut warnings = Vec::new();
    if is_ordered_by(DeliveryOrder::Key) {
        let risk = if state.format_level() < ReplicaCommand::ANNOUNCEMENT_LEVEL {
            "keys that move lose their order, because not all nodes are upgraded. Finish the upgrade first".to_owned()
        } else {
            format!(
                "a key that moves keeps its order only if its producers notice the new partitions within {} minutes \
                 (Kafka's metadata.max.age.ms), and have no unacknowledged record of it at that moment. Flotilla's own \
                 publishers ensure this. To be sure of Kafka's producers, stop them for the change",
                KEY_MOVE_MS_MAX / 60_000
            )
        };
        warnings.push(format!(
            "topic {name} has a subscription with ordering=key: {risk}"
        ));
    }
    if is_ordered_by(DeliveryOrder::Partition) {
        warnings.push(format!(
            "topic {name} has a subscription with ordering=partition: each partition keeps its order, but a key that moves \
             can overtake its earlier messages. Set ordering=key if the order of keys matters"
        ));
    }
    warnings
}
