//! The topics, consumer groups and record headers with which services exchange messages.

use flotilla_types::{
    GroupId, InstanceId, MessageId, PartitionIndex, ServiceType, TopicName, partition_of_key,
};

pub const TYPE_HEADER: &str = "message-type";
pub const FROM_HEADER: &str = "service-from";
pub const INSTANCE_HEADER: &str = "service-instance";
pub const CORRELATION_HEADER: &str = "correlation-id";
pub const DEADLINE_HEADER: &str = "deadline-ms";

/// The value of [`INSTANCE_HEADER`] in a message for all instances.
pub const ALL_INSTANCES: &str = "*";
/// The partition of an inbox that every instance reads.
pub const INSTANCES_PARTITION: PartitionIndex = PartitionIndex::new(0);

/// The error that an instance of the Rust library reports until all services of its process have started. Nodes recognise it.
pub const STARTING: &str = "it is starting";
/// The error that an instance of the Rust library reports while it finishes its messages. Nodes recognise it.
pub const STOPPING: &str = "it is stopping";

/// Requests with the same number go to the same partition of an inbox.
pub fn request_slot(id: &str) -> u32 {
    partition_of_key(id.as_bytes(), REQUEST_SLOTS).get()
}

const REQUEST_SLOTS: u32 = 64;
const INBOX: &str = "_flotilla.service.";
const DEAD_LETTERS: &str = "_flotilla.service-errors.";
const INSTANCE: &str = "_flotilla.instance.";

const FITS: &str = "invariant: names of topics and groups can be 49 bytes longer than a type";

/// Topic with the messages and requests for a service.
pub fn inbox_topic(service: &ServiceType) -> TopicName {
    TopicName::parse(&format!("{INBOX}{service}")).expect(FITS)
}

/// Topic with the messages that a service could not handle.
pub fn dead_letter_topic(service: &ServiceType) -> TopicName {
    TopicName::parse(&format!("{DEAD_LETTERS}{service}")).expect(FITS)
}

/// Topic with the replies of all services.
pub fn replies_topic() -> TopicName {
    TopicName::parse("_flotilla.service-replies").expect(FITS)
}

/// Topic with the counts of the traffic between services.
pub fn traffic_topic() -> TopicName {
    TopicName::parse("_flotilla.service-traffic").expect(FITS)
}

/// The consumer group in which the instances of a service share its inbox.
pub fn inbox_group(service: &ServiceType) -> GroupId {
    GroupId::parse(&format!("{INBOX}{service}")).expect(FITS)
}

/// The group with the position of one instance. Its id is hashed, because both names together could be too long.
pub fn instance_group(service: &ServiceType, instance: &InstanceId) -> GroupId {
    let hash = MessageId::of(instance.as_str()).expect("invariant: an instance id is a message id");
    let hash = u128::from_be_bytes(hash.to_bytes()) as u64;
    GroupId::parse(&format!("{INSTANCE}{hash:016x}.{service}")).expect(FITS)
}

/// The type of the service whose inbox this topic is.
pub fn service_of_inbox(topic: &str) -> Option<&str> {
    topic.strip_prefix(INBOX)
}

/// The type of the service whose dead letters this topic has.
pub fn service_of_dead_letters(topic: &str) -> Option<&str> {
    topic.strip_prefix(DEAD_LETTERS)
}

/// The type of the service that this consumer group belongs to.
pub fn service_of_group(group: &str) -> Option<&str> {
    let of_instance = || Some(group.strip_prefix(INSTANCE)?.split_once('.')?.1);
    group.strip_prefix(INBOX).or_else(of_instance)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_and_group_names_map_back_to_their_service() {
        for name in ["auth", "a.b", "errors.auth", &"x".repeat(200)] {
            let service = ServiceType::parse(name).unwrap();
            let instance = InstanceId::parse(&"y".repeat(200)).unwrap();
            let (inbox, dead_letters) = (inbox_topic(&service), dead_letter_topic(&service));
            assert_eq!(service_of_inbox(inbox.as_str()), Some(name));
            assert_eq!(service_of_inbox(dead_letters.as_str()), None);
            assert_eq!(service_of_dead_letters(dead_letters.as_str()), Some(name));
            for group in [inbox_group(&service), instance_group(&service, &instance)] {
                assert_eq!(service_of_group(group.as_str()), Some(name));
            }
        }
        for shared in [replies_topic(), traffic_topic()] {
            assert_eq!(service_of_inbox(shared.as_str()), None);
            assert_eq!(service_of_dead_letters(shared.as_str()), None);
        }
    }
}
