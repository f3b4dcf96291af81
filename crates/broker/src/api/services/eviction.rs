//! Chooses the type of service that makes room for a new one in a full coordinator.

use flotilla_protocol::services::{dead_letter_topic, inbox_topic};
use flotilla_state::groups::services::Services;
use flotilla_state::limits::{COORDINATOR_INSTANCES_MAX, COORDINATOR_SERVICES_MAX};
use flotilla_state::metadata::MetadataState;
use flotilla_types::ServiceType;

pub(super) enum Eviction {
    Unnecessary,
    Impossible,
    Of(ServiceType),
}

/// Chooses the type that has been without instances for longest. A type with topics stays, because they may have messages.
pub(super) fn plan_eviction(services: &Services, metadata: &MetadataState) -> Eviction {
    if services.instance_count() >= COORDINATOR_INSTANCES_MAX {
        return Eviction::Impossible;
    }
    if services.services().len() < COORDINATOR_SERVICES_MAX {
        return Eviction::Unnecessary;
    }
    let has_topics = |service: &ServiceType| {
        let topics = [inbox_topic(service), dead_letter_topic(service)];
        topics
            .iter()
            .any(|topic| metadata.topic_named(topic).is_some())
    };
    let mut stopped: Vec<_> = services
        .services()
        .filter(|(_, service)| service.instances.is_empty())
        .collect();
    stopped.sort_by_key(|(_, service)| service.revision);
    stopped
        .into_iter()
        .filter_map(|(name, _)| ServiceType::parse(name).ok())
        .find(|service| !has_topics(service))
        .map_or(Eviction::Impossible, Eviction::Of)
}
