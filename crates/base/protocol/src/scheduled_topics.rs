//! Names of the internal topics and of the jobs for scheduled messages.

use flotilla_types::{JobName, PartitionIndex, TopicName};
use prost::Message;

use crate::internal::v1::{ScheduleAnswer, ScheduleQuestion, WaitingMessage};

/// Topic in which scheduled messages wait.
pub fn scheduled_topic() -> TopicName {
    TopicName::parse("_flotilla.scheduled").expect("invariant: this is a topic name")
}

/// Topic with the progress of the jobs that publish the messages.
pub fn schedule_progress_topic() -> TopicName {
    TopicName::parse("_flotilla.schedule-progress").expect("invariant: this is a topic name")
}

/// Topic for scheduled messages that their topic has refused.
pub fn schedule_dead_letter_topic() -> TopicName {
    TopicName::parse("scheduled_errors").expect("invariant: this is a topic name")
}

/// The job that publishes the messages of one partition of the topic.
pub fn schedule_job(partition: PartitionIndex) -> JobName {
    JobName::parse(&format!("_flotilla.scheduled.{partition}"))
        .expect("invariant: this is a job name")
}

macro_rules! as_bytes {
    ($($message:ty),*) => {
        $(impl $message {
            pub fn to_bytes(&self) -> bytes::Bytes {
                self.encode_to_vec().into()
            }

            /// `None` if the bytes are not such a message.
            pub fn from_bytes(bytes: bytes::Bytes) -> Option<Self> {
                Self::decode(bytes).ok()
            }
        })*
    };
}

as_bytes!(ScheduleAnswer, ScheduleQuestion, WaitingMessage);
