//! The requests of an import. None of them changes the source. Each has one version, which Kafka 2.8 to 4.4 serve.

use bytes::BufMut;

use super::wire::Encoding::{self, Classic, Flexible};
use super::wire::Writer;
use crate::partition::Partition;

/// In a filter for ACLs.
const ANY: i8 = 1;
const TOPIC_RESOURCE: i8 = 2;
const NO_REPLICA: i32 = -1;
/// With this id, a broker also counts the records above its high watermark.
const DEBUGGING_REPLICA: i32 = -2;
const READ_UNCOMMITTED: i8 = 0;
const READ_COMMITTED: i8 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Api {
    pub(super) name: &'static str,
    pub(super) key: i16,
    pub(super) version: i16,
    pub(super) encoding: Encoding,
}

pub(super) struct Request {
    pub(super) api: Api,
    pub(super) body: Writer,
}

/// An offset that each partition has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bound {
    Start,
    /// The first offset of the oldest open transaction, or else the end.
    Stable,
    /// The high watermark.
    End,
    /// The end of the log of the leader, with the records that are not replicated yet.
    Written,
}

/// Where to read a partition.
#[derive(Clone, Debug)]
pub(crate) struct FetchPosition {
    pub(crate) partition: Partition,
    pub(crate) offset: u64,
    /// A leader with another epoch refuses the fetch.
    pub(crate) leader_epoch: i32,
}

impl Request {
    const fn new(name: &'static str, key: i16, version: i16, encoding: Encoding) -> Self {
        Self {
            api: Api {
                name,
                key,
                version,
                encoding,
            },
            body: Writer::new(encoding),
        }
    }

    pub(super) const fn api_versions() -> Self {
        Self::new("ApiVersions", 18, 0, Classic)
    }

    pub(super) fn sasl_handshake(mechanism: &str) -> Self {
        let mut request = Self::new("SaslHandshake", 17, 1, Classic);
        request.body.string(mechanism);
        request
    }

    pub(super) fn sasl_authenticate(message: &str) -> Self {
        let mut request = Self::new("SaslAuthenticate", 36, 1, Classic);
        request.body.count(message.len());
        request.body.bytes.put_slice(message.as_bytes());
        request
    }

    /// `None` asks for all topics.
    pub(super) fn metadata(topics: Option<&[String]>) -> Self {
        let mut request = Self::new("Metadata", 3, 10, Flexible);
        let body = &mut request.body;
        match topics {
            None => body.null_list(),
            Some(topics) => body.count(topics.len()),
        };
        for topic in topics.unwrap_or_default() {
            body.bytes.put_u128(0);
            body.string(topic).end();
        }
        let (creates_topics, lists_operations) = (0, 0);
        body.i8(creates_topics)
            .i8(lists_operations)
            .i8(lists_operations)
            .end();
        request
    }

    /// Only leaders serve this version. It waits for no records, and opens no session.
    pub(super) fn fetch(positions: &[FetchPosition], bytes_max: usize) -> Self {
        let mut request = Self::new("Fetch", 1, 10, Classic);
        let body = &mut request.body;
        let (wait_ms, bytes_min) = (0, 0);
        body.i32(NO_REPLICA)
            .i32(wait_ms)
            .i32(bytes_min)
            .i32(bytes_max as i32);
        let (session_id, session_epoch) = (0, -1);
        body.i8(READ_COMMITTED).i32(session_id).i32(session_epoch);
        let topics = positions.chunk_by(|one, next| one.partition.topic == next.partition.topic);
        body.count(topics.clone().count());
        for topic in topics {
            body.string(&topic[0].partition.topic).count(topic.len());
            for position in topic {
                let follower_start = -1;
                body.i32(position.partition.index as i32)
                    .i32(position.leader_epoch);
                body.i64(position.offset as i64).i64(follower_start);
                body.i32((bytes_max / 2) as i32);
            }
        }
        let forgotten_topics = 0;
        body.count(forgotten_topics);
        request
    }

    pub(super) fn list_offsets(partitions: &[Partition], bound: Bound) -> Self {
        let (replica, isolation, timestamp) = match bound {
            Bound::Start => (NO_REPLICA, READ_UNCOMMITTED, -2),
            Bound::Stable => (NO_REPLICA, READ_COMMITTED, -1),
            Bound::End => (NO_REPLICA, READ_UNCOMMITTED, -1),
            Bound::Written => (DEBUGGING_REPLICA, READ_UNCOMMITTED, -1),
        };
        let mut request = Self::new("ListOffsets", 2, 2, Classic);
        let body = &mut request.body;
        let mut sorted = partitions.to_vec();
        sorted.sort();
        let topics = sorted.chunk_by(|one, next| one.topic == next.topic);
        body.i32(replica)
            .i8(isolation)
            .count(topics.clone().count());
        for topic in topics {
            body.string(&topic[0].topic).count(topic.len());
            for partition in topic {
                body.i32(partition.index as i32).i64(timestamp);
            }
        }
        request
    }

    pub(super) fn describe_configs(topics: &[String]) -> Self {
        let mut request = Self::new("DescribeConfigs", 32, 1, Classic);
        request.body.count(topics.len());
        for topic in topics {
            request.body.i8(TOPIC_RESOURCE).string(topic).null_list();
        }
        let lists_synonyms = 0;
        request.body.i8(lists_synonyms);
        request
    }

    pub(super) fn describe_log_dirs() -> Self {
        let mut request = Self::new("DescribeLogDirs", 35, 1, Classic);
        request.body.null_list();
        request
    }

    pub(super) fn list_groups() -> Self {
        let mut request = Self::new("ListGroups", 16, 4, Flexible);
        let wanted_states = 0;
        request.body.count(wanted_states).end();
        request
    }

    pub(super) fn offset_fetch(group: &str) -> Self {
        let mut request = Self::new("OffsetFetch", 9, 7, Flexible);
        let requires_stable = 1;
        request
            .body
            .string(group)
            .null_list()
            .i8(requires_stable)
            .end();
        request
    }

    pub(super) fn describe_acls() -> Self {
        let mut request = Self::new("DescribeAcls", 29, 1, Classic);
        request.body.i8(ANY).null_string().i8(ANY);
        request.body.null_string().null_string().i8(ANY).i8(ANY);
        request
    }

    pub(super) fn describe_quotas() -> Self {
        let mut request = Self::new("DescribeClientQuotas", 48, 0, Classic);
        let (filters, is_strict) = (0, 0);
        request.body.count(filters).i8(is_strict);
        request
    }

    pub(super) fn describe_users() -> Self {
        let mut request = Self::new("DescribeUserScramCredentials", 50, 0, Flexible);
        // No names mean all users. With null in their place, Kafka sends no response to a caller that it refuses.
        request.body.count(0).end();
        request
    }
}
