//! A fetch request whose fields were parsed and validated.

use std::time::Duration;

use flotilla_local::{ReadIsolation, ReadTarget};
use flotilla_protocol::limits::{FETCH_BYTES_DEFAULT, PACKED_BATCH_BYTES_MAX};
use flotilla_protocol::{ApiError, OffsetSpec, v1};
use flotilla_raft::Isolation;
use flotilla_types::limits::FETCH_BYTES_MAX;
use flotilla_types::{ErrorCode, Offset, PartitionIndex, TopicId, TopicName};

use crate::limits::{FETCH_WAIT_MS_MAX, GRPC_RECEIVED_BYTES_DEFAULT};

/// Size at which a response is full, in bytes. The last batch may exceed it, so this leaves space for one batch
/// within the default message limit of gRPC clients.
const FULL_RESPONSE_BYTES: usize = GRPC_RECEIVED_BYTES_DEFAULT - PACKED_BATCH_BYTES_MAX;

/// Default maximum time between two responses of a stream that follows the log.
const FOLLOW_SILENCE: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
pub(crate) struct FetchOptions {
    pub(crate) name: TopicName,
    /// If `None`, any topic with this name.
    pub(crate) topic: Option<TopicId>,
    pub(crate) index: PartitionIndex,
    pub(crate) start: OffsetSpec,
    pub(crate) bytes_max: usize,
    /// How long to wait for records.
    pub(crate) wait: Duration,
    pub(crate) follow: bool,
    pub(crate) end_offset: Option<Offset>,
    pub(crate) records_max: Option<u64>,
    pub(crate) no_forward: bool,
    pub(crate) plain_records: bool,
    pub(crate) accepts_gaps: bool,
    pub(crate) accepts_transactional: bool,
    pub(crate) isolation: Isolation,
    /// The latest recovery from a lost majority before the client got its start offset.
    pub(crate) last_recovery: Option<u64>,
}

impl FetchOptions {
    pub(crate) fn read(request: &v1::FetchRequest) -> Result<Self, ApiError> {
        let bytes_max = match request.max_bytes as usize {
            0 => FETCH_BYTES_DEFAULT,
            bytes if bytes <= FETCH_BYTES_MAX => bytes.min(FULL_RESPONSE_BYTES),
            bytes => {
                return Err(invalid(format!(
                    "max_bytes is {bytes}, but must be at most {FETCH_BYTES_MAX}"
                )));
            }
        };
        let wait = match request.max_wait_ms {
            0 if request.follow => FOLLOW_SILENCE,
            millis if millis <= FETCH_WAIT_MS_MAX => Duration::from_millis(millis.into()),
            millis => {
                return Err(invalid(format!(
                    "max_wait_ms is {millis}, but must be at most {FETCH_WAIT_MS_MAX}"
                )));
            }
        };
        Ok(Self {
            name: TopicName::parse(&request.topic)?,
            topic: request.topic_id.map(TopicId::new),
            index: PartitionIndex::new(request.partition),
            start: OffsetSpec::parse(request.start)?,
            bytes_max,
            wait,
            follow: request.follow,
            end_offset: request.end_offset.map(Offset::new),
            records_max: request.max_records,
            no_forward: request.no_forward,
            plain_records: request.plain_records,
            // This node converts batches to plain records itself.
            accepts_gaps: request.accepts_gaps || request.plain_records,
            accepts_transactional: request.accepts_transactional || request.plain_records,
            isolation: read_isolation(request.isolation)?,
            last_recovery: request.last_recovery,
        })
    }

    /// For a reader of the local interface, which gets the size of each read from its caller.
    pub(crate) fn local(target: ReadTarget) -> Self {
        Self {
            name: target.topic,
            topic: target.topic_id,
            index: target.partition,
            start: OffsetSpec::Offset(target.start),
            bytes_max: FETCH_BYTES_DEFAULT,
            wait: Duration::ZERO,
            // Otherwise the node would first ask a majority for the end of the log.
            follow: true,
            end_offset: None,
            records_max: None,
            no_forward: true,
            plain_records: false,
            accepts_gaps: true,
            accepts_transactional: true,
            isolation: match target.isolation {
                ReadIsolation::Committed => Isolation::Committed,
                ReadIsolation::Uncommitted => Isolation::Uncommitted,
            },
            last_recovery: None,
        }
    }
}

pub(super) fn read_isolation(number: i32) -> Result<Isolation, ApiError> {
    match v1::IsolationLevel::try_from(number) {
        Ok(v1::IsolationLevel::Unspecified | v1::IsolationLevel::Committed) => {
            Ok(Isolation::Committed)
        }
        Ok(v1::IsolationLevel::Uncommitted) => Ok(Isolation::Uncommitted),
        Err(_) => Err(invalid(format!("isolation level {number} is unknown"))),
    }
}

pub(super) const fn isolation_message(isolation: Isolation) -> v1::IsolationLevel {
    match isolation {
        Isolation::Committed => v1::IsolationLevel::Committed,
        Isolation::Uncommitted => v1::IsolationLevel::Uncommitted,
    }
}

fn invalid(message: String) -> ApiError {
    ApiError::new(ErrorCode::InvalidArgument, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request() -> v1::FetchRequest {
        v1::FetchRequest {
            topic: "orders".to_owned(),
            start: Some(OffsetSpec::Earliest.into()),
            ..v1::FetchRequest::default()
        }
    }

    #[test]
    fn absent_fetch_fields_get_defaults() {
        let options = FetchOptions::read(&request()).unwrap();
        assert_eq!(options.bytes_max, FETCH_BYTES_DEFAULT);
        assert_eq!(options.wait, Duration::ZERO);
        let following = v1::FetchRequest {
            follow: true,
            ..request()
        };
        let options = FetchOptions::read(&following).unwrap();
        assert_eq!(options.wait, FOLLOW_SILENCE);
    }

    #[test]
    fn out_of_range_fetch_fields_are_refused() {
        let refused = [
            v1::FetchRequest {
                max_bytes: FETCH_BYTES_MAX as u32 + 1,
                ..request()
            },
            v1::FetchRequest {
                max_wait_ms: FETCH_WAIT_MS_MAX + 1,
                ..request()
            },
            v1::FetchRequest {
                isolation: 3,
                ..request()
            },
            v1::FetchRequest {
                start: None,
                ..request()
            },
        ];
        for request in refused {
            let error = FetchOptions::read(&request).unwrap_err();
            assert_eq!(error.code, ErrorCode::InvalidArgument);
        }
    }
}
