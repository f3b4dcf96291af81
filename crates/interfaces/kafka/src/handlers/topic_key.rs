//! A topic as a request refers to it: by name, or in later versions by id.

use flotilla_client::{Client, ClientError, TopicName};

use super::Call;
use super::acl_checks;
use crate::codec::apis::VersionedField;
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
pub(super) use crate::session::topic_ids::TopicKey;

impl TopicKey {
    /// Reads a list of topics, each with a list of partitions. Topics have a name unless they have `topic_id`.
    pub(super) fn read_all<T>(
        request: &mut Reader,
        topic_id: VersionedField,
        mut partition: impl FnMut(&mut Reader) -> Read<T>,
    ) -> Read<Option<Partitions<T>>> {
        request.nullable_array(|request| {
            let key = if topic_id.is_present() {
                Self::Id(request.uuid()?)
            } else {
                Self::Name(request.string()?)
            };
            let partitions = request.array(&mut partition)?;
            request.end()?;
            Ok((key, partitions))
        })
    }

    pub(super) fn write_all<T>(
        response: &mut Writer,
        topics: Partitions<T>,
        mut partition: impl FnMut(&mut Writer, T),
    ) {
        response.array(topics, |response, (key, partitions)| {
            match key {
                Self::Name(name) => response.string(&name),
                Self::Id(id) => response.uuid(id),
            }
            response.array(partitions, &mut partition);
            response.end();
        });
    }

    /// `translate` gives the error for a failed look-up.
    pub(super) async fn name(
        &self,
        call: &Call,
        client: &Client,
        translate: fn(&ClientError) -> KafkaError,
    ) -> Result<TopicName, KafkaError> {
        match self {
            Self::Name(name) => {
                TopicName::parse(name).map_err(|_| KafkaError::UNKNOWN_TOPIC_OR_PARTITION)
            }
            Self::Id(id) => {
                let name = acl_checks::topic_name(call, client, *id).await;
                name.map_err(|error| translate(&error))?
                    .ok_or(KafkaError::UNKNOWN_TOPIC_ID)
            }
        }
    }
}

/// Something for each partition of several topics.
pub(super) type Partitions<T> = Vec<(TopicKey, Vec<T>)>;
