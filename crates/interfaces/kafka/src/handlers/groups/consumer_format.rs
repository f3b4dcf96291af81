//! The subscriptions and assignments that the consumers of a classic group exchange. They are read only to describe the
//! group, so bytes in another format count as empty. All versions begin with the same fields.

use bytes::Bytes;
use flotilla_client::kafka_groups::TopicPartitions;

use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;

pub(super) fn read_subscription(metadata: &Bytes) -> Vec<String> {
    read(metadata, Reader::string)
}

pub(super) fn read_assignment(assignment: &Bytes) -> Vec<TopicPartitions> {
    read(assignment, |reader| {
        Ok(TopicPartitions {
            topic: reader.string()?,
            topic_id: 0,
            partitions: reader.array(Reader::u32)?,
        })
    })
}

pub(super) fn subscription(topics: &[String]) -> Bytes {
    write(topics, |writer, topic| writer.string(topic))
}

pub(super) fn assignment(topics: &[TopicPartitions]) -> Bytes {
    write(topics, |writer, topic| {
        writer.string(&topic.topic);
        writer.indexes(&topic.partitions);
    })
}

fn read<T>(bytes: &Bytes, item: impl FnMut(&mut Reader) -> Read<T>) -> Vec<T> {
    let mut reader = Reader::new(bytes.clone());
    reader
        .i16()
        .and_then(|_version| reader.array(item))
        .unwrap_or_default()
}

fn write<T>(items: &[T], item: impl FnMut(&mut Writer, &T)) -> Bytes {
    let mut writer = Writer::default();
    let (version, user_data) = (0, Vec::new());
    writer.i16(version);
    writer.array(items, item);
    writer.bytes(user_data);
    writer.into_bytes()
}
