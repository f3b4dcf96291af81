//! The outcome of a produce request.

use flotilla_protocol::{ApiError, v1};
use flotilla_raft::Appended;
use flotilla_types::{ErrorCode, LeaderEpoch, Offset, PartitionIndex, Timestamp};
use tokio::sync::OwnedSemaphorePermit;

/// The position of a stored batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stored {
    pub(crate) base_offset: Offset,
    pub(crate) end_offset: Offset,
    pub(crate) leader_epoch: LeaderEpoch,
    /// Whether an earlier request had already stored it.
    pub(crate) duplicate: bool,
    /// The position of each record. Empty unless a record had a message id.
    pub(crate) records: Vec<RecordPlace>,
    /// The timestamp that the leader has given the records.
    pub(crate) append_time: Option<Timestamp>,
    /// `None` if the leader runs an earlier release.
    pub(crate) log_start: Option<Offset>,
}

/// The position of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RecordPlace {
    pub(crate) offset: Offset,
    /// Whether the record was already stored.
    pub(crate) duplicate: bool,
}

impl From<Appended> for Stored {
    fn from(appended: Appended) -> Self {
        Self {
            base_offset: appended.base_offset,
            end_offset: appended.end_offset,
            leader_epoch: appended.term.to_leader_epoch(),
            duplicate: appended.duplicate,
            records: Vec::new(),
            append_time: None,
            log_start: None,
        }
    }
}

/// The outcome of one attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Stored(Stored),
    /// Definitely not stored. Another attempt may find a leader that accepts the batch.
    Elsewhere(ApiError),
    Failed(ApiError),
}

impl Outcome {
    /// Whether the batch may be in the log. In that case, earlier batches must not be retried, because they
    /// would be appended after it.
    pub(crate) fn may_be_stored(&self) -> bool {
        match self {
            Self::Stored(_) => true,
            Self::Elsewhere(_) => false,
            Self::Failed(error) => !error.code.is_definite(),
        }
    }

    /// Converts the response of another node.
    pub(crate) fn read(response: v1::ProduceResponse) -> Self {
        let Some(error) = response.error else {
            return Self::Stored(Stored {
                base_offset: Offset::new(response.base_offset),
                end_offset: Offset::new(response.end_offset),
                leader_epoch: LeaderEpoch::new(response.leader_epoch),
                duplicate: response.duplicate,
                records: response
                    .records
                    .into_iter()
                    .map(RecordPlace::read)
                    .collect(),
                append_time: response.append_time_ms.map(Timestamp::from_millis),
                log_start: response.log_start_offset.map(Offset::new),
            });
        };
        let error = ApiError::from(error);
        match error.code {
            _ if error.missing_majority().is_some() => Self::Failed(error),
            ErrorCode::NotLeader | ErrorCode::LeaderNotAvailable | ErrorCode::ShuttingDown => {
                Self::Elsewhere(error)
            }
            _ => Self::Failed(error),
        }
    }

    pub(crate) fn into_result(self) -> Result<Stored, ApiError> {
        match self {
            Self::Stored(stored) => Ok(stored),
            Self::Elsewhere(error) | Self::Failed(error) => Err(error),
        }
    }
}

/// The response to the client.
#[derive(Debug)]
pub(crate) struct Response {
    pub(crate) correlation_id: u64,
    /// `None` if no partition was chosen.
    pub(crate) partition: Option<PartitionIndex>,
    pub(crate) result: Result<Stored, ApiError>,
    /// The slot of the request on its stream. It is released when the response is sent, so there is always
    /// space for the response, and a client that does not read responses blocks only itself.
    pub(crate) _slot: Option<OwnedSemaphorePermit>,
}

impl Response {
    /// Converts to a message on a stream.
    pub(crate) fn into_message(self) -> v1::ProduceResponse {
        let partition = self.partition.map_or(0, PartitionIndex::get);
        match self.result {
            Ok(stored) => stored_message(self.correlation_id, partition, stored),
            Err(error) => v1::ProduceResponse {
                correlation_id: self.correlation_id,
                partition,
                error: Some(error.into()),
                ..v1::ProduceResponse::default()
            },
        }
    }

    /// Converts to the result of a unary call.
    pub(crate) fn into_response(self) -> Result<v1::ProduceResponse, ApiError> {
        let partition = self.partition.map_or(0, PartitionIndex::get);
        let stored = self.result?;
        Ok(stored_message(self.correlation_id, partition, stored))
    }
}

impl RecordPlace {
    fn read(message: v1::RecordPlace) -> Self {
        Self {
            offset: Offset::new(message.offset),
            duplicate: message.duplicate,
        }
    }

    fn into_message(self) -> v1::RecordPlace {
        v1::RecordPlace {
            offset: self.offset.get(),
            duplicate: self.duplicate,
        }
    }
}

pub(super) fn not_checked_in_time() -> ApiError {
    ApiError::new(
        ErrorCode::Overloaded,
        "the node could not check the records in time, and has stored none: retry later, or send \
         smaller requests",
    )
}

pub(super) fn timed_out() -> ApiError {
    ApiError::new(
        ErrorCode::Timeout,
        "a majority did not confirm the batch in time: it may still be stored",
    )
}

fn stored_message(correlation_id: u64, partition: u32, stored: Stored) -> v1::ProduceResponse {
    let records = stored.records.into_iter();
    v1::ProduceResponse {
        correlation_id,
        partition,
        base_offset: stored.base_offset.get(),
        end_offset: stored.end_offset.get(),
        leader_epoch: stored.leader_epoch.get(),
        duplicate: stored.duplicate,
        error: None,
        records: records.map(RecordPlace::into_message).collect(),
        append_time_ms: stored.append_time.map(Timestamp::as_millis),
        log_start_offset: stored.log_start.map(Offset::get),
        throttle_ms: 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored() -> Stored {
        let place = |offset, duplicate| RecordPlace {
            offset: Offset::new(offset),
            duplicate,
        };
        Stored {
            base_offset: Offset::new(5),
            end_offset: Offset::new(6),
            leader_epoch: LeaderEpoch::new(2),
            duplicate: true,
            records: vec![place(3, true), place(5, false)],
            append_time: Some(Timestamp::from_millis(7)),
            log_start: Some(Offset::new(2)),
        }
    }

    fn respond(result: Result<Stored, ApiError>) -> Response {
        Response {
            correlation_id: 9,
            partition: Some(PartitionIndex::new(3)),
            result,
            _slot: None,
        }
    }

    #[test]
    fn produce_response_round_trips() {
        let message = respond(Ok(stored())).into_message();
        assert_eq!((message.correlation_id, message.partition), (9, 3));
        assert_eq!(Outcome::read(message), Outcome::Stored(stored()));
        for code in ErrorCode::ALL {
            let error = ApiError::new(*code, "no");
            let outcome = Outcome::read(respond(Err(error.clone())).into_message());
            assert_eq!(outcome.into_result(), Err(error));
        }
    }

    #[test]
    fn only_definite_failures_are_tried_elsewhere() {
        for code in ErrorCode::ALL {
            let error = ApiError::new(*code, "no");
            let outcome = Outcome::read(respond(Err(error)).into_message());
            if matches!(outcome, Outcome::Elsewhere(_)) {
                assert!(code.is_definite() && code.is_retryable());
            }
            assert_eq!(outcome.may_be_stored(), !code.is_definite());
        }
        assert!(Outcome::Stored(stored()).may_be_stored());
    }
}
