//! Records before, during and after their transformation.

use bytes::Bytes;

use crate::converters::AvroSchemas;

pub type Headers = Vec<(String, Option<Bytes>)>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record<T = Option<Bytes>> {
    pub topic: String,
    pub key: T,
    pub value: T,
    pub headers: Headers,
    pub timestamp_ms: Option<i64>,
    pub partition: Option<u32>,
    /// The parts that are Avro. They lack the id of their schema.
    pub avro: AvroSchemas,
}

impl<T> Record<T> {
    pub(crate) fn with_content<U>(self, key: U, value: U) -> Record<U> {
        Record {
            topic: self.topic,
            key,
            value,
            headers: self.headers,
            timestamp_ms: self.timestamp_ms,
            partition: self.partition,
            avro: self.avro,
        }
    }
}
