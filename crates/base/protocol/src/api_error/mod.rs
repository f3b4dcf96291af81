//! Errors between nodes and clients.
//!
//! An [`ApiError`] is sent either as a gRPC status with an `ErrorDetail` among its details, or as an
//! `ErrorDetail` within a response. A status without details was not created by a Flotilla service: the
//! transport failed, and the outcome of the call is unknown.

mod missing_majority;
mod reason;
pub(crate) mod rich_status;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_config::QuotaKind;
use flotilla_types::{ErrorCode, LeaderEpoch, NodeId, Offset};
use prost::Message;
use tonic::{Code, Status};

pub use self::missing_majority::{MissingMajority, ReadMode};
pub use self::reason::ErrorReason;
use crate::v1;

/// Why a request was refused or failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    pub code: ErrorCode,
    /// Human-readable description. Programs must not depend on its wording.
    pub message: String,
    pub facts: ErrorFacts,
    refused_records: Arc<[RefusedRecord]>,
    missing_majority: Option<Arc<MissingMajority>>,
    exceeded_quota: Option<QuotaKind>,
    /// 0 if unknown, as on the wire.
    retry_after_ms: u32,
    reason: Option<ErrorReason>,
}

/// A record of a request with several that a node refuses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusedRecord {
    /// In the request, from 0.
    pub position: u32,
    /// The reason, for people.
    pub message: String,
}

/// Additional data that a client needs to continue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ErrorFacts {
    #[default]
    None,
    /// With `NotLeader`.
    Leader(LeaderHint),
    /// With `OffsetOutOfRange`, `UnknownProducer`, and the `VersionConflict` of a conditional append.
    Offsets(OffsetRange),
}

/// The leader of a partition, as far as the responding node knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderHint {
    pub node: NodeId,
    /// Address of the node's client port, `host:port`.
    pub client_address: String,
    /// Of two hints, the one with the higher epoch is newer.
    pub leader_epoch: LeaderEpoch,
}

/// The offsets that can be read: from `log_start` (inclusive) to `high_watermark` (exclusive).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OffsetRange {
    pub log_start: Offset,
    pub high_watermark: Offset,
}

impl ApiError {
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            facts: ErrorFacts::None,
            refused_records: Arc::default(),
            missing_majority: None,
            exceeded_quota: None,
            retry_after_ms: 0,
            reason: None,
        }
    }

    #[must_use]
    pub fn with_reason(mut self, reason: ErrorReason) -> Self {
        self.reason = Some(reason);
        self
    }

    /// The exact cause, if the code is only the nearest one.
    pub fn reason(&self) -> Option<ErrorReason> {
        self.reason
    }

    /// Whether a client sends the request again by itself, if that is safe. A caller can retry every retryable error later.
    pub fn is_retried_automatically(&self) -> bool {
        // A retry would add to the calls that wait.
        self.code.is_retryable() && self.reason != Some(ErrorReason::TooManyReceivers)
    }

    #[must_use]
    pub fn with_refused_records(mut self, refused: Vec<RefusedRecord>) -> Self {
        self.refused_records = refused.into();
        self
    }

    /// The records that a request was refused for, in ascending order of their positions. Empty if the node did
    /// not name them, as nodes of the first release. A status does not have them.
    pub fn refused_records(&self) -> &Arc<[RefusedRecord]> {
        &self.refused_records
    }

    #[must_use]
    pub fn with_missing_majority(mut self, missing: MissingMajority) -> Self {
        self.missing_majority = Some(Arc::new(missing));
        self
    }

    /// Set if the request needs a majority that the node has not reached for some seconds. Unlike an election, this does not
    /// end until the missing nodes are back.
    pub fn missing_majority(&self) -> Option<&MissingMajority> {
        self.missing_majority.as_deref()
    }

    #[must_use]
    pub fn with_exceeded_quota(mut self, kind: QuotaKind, retry_after: Option<Duration>) -> Self {
        let millis = retry_after.map_or(0, |delay| delay.as_millis().max(1));
        self.exceeded_quota = Some(kind);
        self.retry_after_ms = u32::try_from(millis).unwrap_or(u32::MAX);
        self
    }

    /// Set if a quota is the reason for the error.
    pub fn exceeded_quota(&self) -> Option<QuotaKind> {
        self.exceeded_quota
    }

    /// The time after which the request is likely to be accepted, if the node knows it.
    pub fn retry_after(&self) -> Option<Duration> {
        (self.retry_after_ms > 0).then(|| Duration::from_millis(self.retry_after_ms.into()))
    }

    #[must_use]
    pub fn with_leader(mut self, leader: LeaderHint) -> Self {
        self.facts = ErrorFacts::Leader(leader);
        self
    }

    #[must_use]
    pub fn with_offsets(mut self, offsets: OffsetRange) -> Self {
        self.facts = ErrorFacts::Offsets(offsets);
        self
    }

    /// The current leader, if the error contains it.
    pub fn leader(&self) -> Option<&LeaderHint> {
        match &self.facts {
            ErrorFacts::Leader(leader) => Some(leader),
            ErrorFacts::None | ErrorFacts::Offsets(_) => None,
        }
    }

    /// The offsets that can be read, if the error contains them.
    pub fn offsets(&self) -> Option<OffsetRange> {
        match &self.facts {
            ErrorFacts::Offsets(offsets) => Some(*offsets),
            ErrorFacts::None | ErrorFacts::Leader(_) => None,
        }
    }

    /// Converts the status of a failed call.
    pub fn from_status(status: &Status) -> Self {
        if status.details().is_empty() {
            return Self::from_bare_status(status);
        }
        match rich_status::read(status) {
            Some(detail) => detail.into(),
            None => Self::from_bare_status(status),
        }
    }

    /// Converts to a status with a different gRPC code than the usual one for this error.
    pub fn into_status(self, code: Code) -> Status {
        rich_status::write(code, self.code, self.into())
    }

    /// Converts a status that was not created by a Flotilla service. The request was definitely not applied
    /// only if the code shows that it was refused before it reached a service.
    fn from_bare_status(status: &Status) -> Self {
        let code = match status.code() {
            Code::InvalidArgument | Code::OutOfRange | Code::Unimplemented => {
                ErrorCode::InvalidArgument
            }
            Code::DeadlineExceeded => ErrorCode::Timeout,
            Code::Ok
            | Code::Cancelled
            | Code::Unknown
            | Code::NotFound
            | Code::AlreadyExists
            | Code::PermissionDenied
            | Code::ResourceExhausted
            | Code::FailedPrecondition
            | Code::Aborted
            | Code::Internal
            | Code::Unavailable
            | Code::DataLoss
            | Code::Unauthenticated => ErrorCode::ResultUnknown,
        };
        Self::new(code, status.message())
    }
}

/// Converts a status to the form with an `ErrorDetail` alone.
pub fn with_bare_detail(status: &Status) -> Status {
    let detail = v1::ErrorDetail::from(ApiError::from_status(status));
    let detail = Bytes::from(detail.encode_to_vec());
    Status::with_details(status.code(), status.message(), detail)
}

impl From<ApiError> for Status {
    fn from(error: ApiError) -> Self {
        let (_, code) = on_the_wire(error.code);
        error.into_status(code)
    }
}

impl From<Status> for ApiError {
    fn from(status: Status) -> Self {
        Self::from_status(&status)
    }
}

impl From<ApiError> for v1::ErrorDetail {
    fn from(error: ApiError) -> Self {
        let (code, _) = on_the_wire(error.code);
        let missing = error.missing_majority.iter().flat_map(|it| &it.nodes);
        let missing_node_ids = missing.map(|node| node.get()).collect();
        let (leader, offsets) = match error.facts {
            ErrorFacts::None => (None, None),
            ErrorFacts::Leader(leader) => (Some(leader.into()), None),
            ErrorFacts::Offsets(offsets) => (None, Some(offsets.into())),
        };
        Self {
            code: code.into(),
            message: error.message,
            definite: error.code.is_definite(),
            retryable: error.code.is_retryable(),
            leader,
            offsets,
            missing_node_ids,
            exceeded_quota: error.exceeded_quota.map(|kind| kind.to_string()),
            retry_after_ms: error.retry_after_ms,
            reason: error.reason.map(|reason| reason.as_str().to_owned()),
            refused_records: error
                .refused_records
                .iter()
                .cloned()
                .map(Into::into)
                .collect(),
        }
    }
}

impl From<v1::ErrorDetail> for ApiError {
    fn from(detail: v1::ErrorDetail) -> Self {
        let code = read_code(&detail);
        let facts = match (detail.leader, detail.offsets) {
            (Some(leader), _) => ErrorFacts::Leader(leader.into()),
            (None, Some(offsets)) => ErrorFacts::Offsets(offsets.into()),
            (None, None) => ErrorFacts::None,
        };
        let missing = detail.missing_node_ids.into_iter().map(NodeId::new);
        Self {
            code,
            missing_majority: MissingMajority::of(missing).map(Arc::new),
            exceeded_quota: (detail.exceeded_quota).and_then(|key| QuotaKind::parse(&key).ok()),
            retry_after_ms: detail.retry_after_ms,
            reason: detail.reason.as_deref().and_then(ErrorReason::parse),
            message: detail.message,
            facts,
            refused_records: detail.refused_records.into_iter().map(Into::into).collect(),
        }
    }
}

impl From<RefusedRecord> for v1::RefusedRecord {
    fn from(RefusedRecord { position, message }: RefusedRecord) -> Self {
        Self { position, message }
    }
}

impl From<v1::RefusedRecord> for RefusedRecord {
    fn from(v1::RefusedRecord { position, message }: v1::RefusedRecord) -> Self {
        Self { position, message }
    }
}

/// An unknown code of a newer node is converted to a known code that has the same two flags.
fn read_code(detail: &v1::ErrorDetail) -> ErrorCode {
    let known = ErrorCode::ALL
        .iter()
        .copied()
        .find(|code| i32::from(on_the_wire(*code).0) == detail.code);
    known.unwrap_or(match (detail.definite, detail.retryable) {
        (true, true) => ErrorCode::Overloaded,
        (true, false) => ErrorCode::InvalidArgument,
        (false, true) => ErrorCode::ResultUnknown,
        (false, false) => ErrorCode::Internal,
    })
}

impl From<LeaderHint> for v1::LeaderHint {
    fn from(leader: LeaderHint) -> Self {
        Self {
            node_id: leader.node.get(),
            client_address: leader.client_address,
            leader_epoch: leader.leader_epoch.get(),
        }
    }
}

impl From<v1::LeaderHint> for LeaderHint {
    fn from(leader: v1::LeaderHint) -> Self {
        Self {
            node: NodeId::new(leader.node_id),
            client_address: leader.client_address,
            leader_epoch: LeaderEpoch::new(leader.leader_epoch),
        }
    }
}

impl From<OffsetRange> for v1::OffsetRange {
    fn from(range: OffsetRange) -> Self {
        Self {
            log_start: range.log_start.get(),
            high_watermark: range.high_watermark.get(),
        }
    }
}

impl From<v1::OffsetRange> for OffsetRange {
    fn from(range: v1::OffsetRange) -> Self {
        Self {
            log_start: Offset::new(range.log_start),
            high_watermark: Offset::new(range.high_watermark),
        }
    }
}

/// The code in the proto, and the gRPC status for a call that fails with it.
fn on_the_wire(code: ErrorCode) -> (v1::ErrorCode, Code) {
    match code {
        ErrorCode::BatchMalformed => (v1::ErrorCode::BatchMalformed, Code::InvalidArgument),
        ErrorCode::BatchTooLarge => (v1::ErrorCode::BatchTooLarge, Code::InvalidArgument),
        ErrorCode::ChecksumMismatch => (v1::ErrorCode::ChecksumMismatch, Code::InvalidArgument),
        ErrorCode::ClusterMismatch => (v1::ErrorCode::ClusterMismatch, Code::FailedPrecondition),
        ErrorCode::ConfigInvalid => (v1::ErrorCode::ConfigInvalid, Code::InvalidArgument),
        ErrorCode::ConnectorExists => (v1::ErrorCode::ConnectorExists, Code::AlreadyExists),
        ErrorCode::CoordinatorFull => (v1::ErrorCode::CoordinatorFull, Code::ResourceExhausted),
        ErrorCode::CorruptData => (v1::ErrorCode::CorruptData, Code::DataLoss),
        ErrorCode::DiskFull => (v1::ErrorCode::DiskFull, Code::ResourceExhausted),
        ErrorCode::GroupFull => (v1::ErrorCode::GroupFull, Code::ResourceExhausted),
        ErrorCode::GroupNotEmpty => (v1::ErrorCode::GroupNotEmpty, Code::FailedPrecondition),
        ErrorCode::IdentityUnavailable => (v1::ErrorCode::IdentityUnavailable, Code::Unavailable),
        ErrorCode::InstanceExists => (v1::ErrorCode::InstanceExists, Code::AlreadyExists),
        ErrorCode::Internal => (v1::ErrorCode::Internal, Code::Internal),
        ErrorCode::InvalidArgument => (v1::ErrorCode::InvalidArgument, Code::InvalidArgument),
        ErrorCode::InvalidGroupId => (v1::ErrorCode::InvalidGroupId, Code::InvalidArgument),
        ErrorCode::InvalidJobName => (v1::ErrorCode::InvalidJobName, Code::InvalidArgument),
        ErrorCode::InvalidTopicName => (v1::ErrorCode::InvalidTopicName, Code::InvalidArgument),
        ErrorCode::JobHeld => (v1::ErrorCode::JobHeld, Code::FailedPrecondition),
        ErrorCode::KeyExists => (v1::ErrorCode::KeyExists, Code::AlreadyExists),
        ErrorCode::LeaderNotAvailable => (v1::ErrorCode::LeaderNotAvailable, Code::Unavailable),
        ErrorCode::NotEnoughNodes => (v1::ErrorCode::NotEnoughNodes, Code::FailedPrecondition),
        ErrorCode::NotLeader => (v1::ErrorCode::NotLeader, Code::FailedPrecondition),
        ErrorCode::OffsetOutOfRange => (v1::ErrorCode::OffsetOutOfRange, Code::OutOfRange),
        ErrorCode::OutOfOrderSequence => {
            (v1::ErrorCode::OutOfOrderSequence, Code::FailedPrecondition)
        }
        ErrorCode::Overloaded => (v1::ErrorCode::Overloaded, Code::ResourceExhausted),
        ErrorCode::PermissionDenied => (v1::ErrorCode::PermissionDenied, Code::PermissionDenied),
        ErrorCode::ProducerFenced => (v1::ErrorCode::ProducerFenced, Code::FailedPrecondition),
        ErrorCode::RecordInvalid => (v1::ErrorCode::RecordInvalid, Code::InvalidArgument),
        ErrorCode::ResultUnknown => (v1::ErrorCode::ResultUnknown, Code::Unknown),
        ErrorCode::SchemaIncompatible => {
            (v1::ErrorCode::SchemaIncompatible, Code::FailedPrecondition)
        }
        ErrorCode::SchemaInvalid => (v1::ErrorCode::SchemaInvalid, Code::InvalidArgument),
        ErrorCode::SchemaRequired => (v1::ErrorCode::SchemaRequired, Code::FailedPrecondition),
        ErrorCode::ShuttingDown => (v1::ErrorCode::ShuttingDown, Code::Unavailable),
        ErrorCode::StaleGeneration => (v1::ErrorCode::StaleGeneration, Code::FailedPrecondition),
        ErrorCode::StaleToken => (v1::ErrorCode::StaleToken, Code::FailedPrecondition),
        ErrorCode::SubscriptionExists => (v1::ErrorCode::SubscriptionExists, Code::AlreadyExists),
        ErrorCode::Timeout => (v1::ErrorCode::Timeout, Code::DeadlineExceeded),
        ErrorCode::TopicExists => (v1::ErrorCode::TopicExists, Code::AlreadyExists),
        ErrorCode::TopicProtected => (v1::ErrorCode::TopicProtected, Code::FailedPrecondition),
        ErrorCode::Unauthenticated => (v1::ErrorCode::Unauthenticated, Code::Unauthenticated),
        ErrorCode::UnknownCodec => (v1::ErrorCode::UnknownCodec, Code::InvalidArgument),
        ErrorCode::UnknownConnector => (v1::ErrorCode::UnknownConnector, Code::NotFound),
        ErrorCode::UnknownGroup => (v1::ErrorCode::UnknownGroup, Code::NotFound),
        ErrorCode::UnknownInstance => (v1::ErrorCode::UnknownInstance, Code::NotFound),
        ErrorCode::UnknownKey => (v1::ErrorCode::UnknownKey, Code::NotFound),
        ErrorCode::UnknownMember => (v1::ErrorCode::UnknownMember, Code::NotFound),
        ErrorCode::UnknownNode => (v1::ErrorCode::UnknownNode, Code::NotFound),
        ErrorCode::UnknownPartition => (v1::ErrorCode::UnknownPartition, Code::NotFound),
        ErrorCode::UnknownProducer => (v1::ErrorCode::UnknownProducer, Code::FailedPrecondition),
        ErrorCode::UnknownScheduledMessage => {
            (v1::ErrorCode::UnknownScheduledMessage, Code::NotFound)
        }
        ErrorCode::UnknownSchema => (v1::ErrorCode::UnknownSchema, Code::NotFound),
        ErrorCode::UnknownService => (v1::ErrorCode::UnknownService, Code::NotFound),
        ErrorCode::UnknownSubscription => (v1::ErrorCode::UnknownSubscription, Code::NotFound),
        ErrorCode::UnknownTopic => (v1::ErrorCode::UnknownTopic, Code::NotFound),
        ErrorCode::VersionConflict => (v1::ErrorCode::VersionConflict, Code::Aborted),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_proto_lists_exactly_our_error_codes() {
        for code in ErrorCode::ALL {
            let (wire, _) = on_the_wire(*code);
            assert_eq!(wire.as_str_name(), format!("ERROR_CODE_{code}"));
        }
        let listed = (0..).map_while(|number| v1::ErrorCode::try_from(number).ok());
        assert_eq!(listed.count(), ErrorCode::ALL.len() + 1, "and UNSPECIFIED");
    }

    #[test]
    fn every_error_round_trips_through_a_status() {
        let leader = LeaderHint {
            node: NodeId::new(3),
            client_address: "127.0.0.1:7400".to_owned(),
            leader_epoch: LeaderEpoch::new(7),
        };
        let offsets = OffsetRange {
            log_start: Offset::new(5),
            high_watermark: Offset::new(9),
        };
        for code in ErrorCode::ALL {
            for error in [
                ApiError::new(*code, "no"),
                ApiError::new(*code, "no").with_leader(leader.clone()),
                ApiError::new(*code, "no").with_offsets(offsets),
                ApiError::new(*code, "no")
                    .with_exceeded_quota(QuotaKind::ReadRate, Some(Duration::from_secs(3))),
            ] {
                let status = Status::from(error.clone());
                assert_ne!(status.code(), Code::Ok);
                assert_eq!(ApiError::from(status), error);
            }
        }
    }

    #[test]
    fn refused_records_are_listed_in_responses_but_not_in_trailers() {
        let refused = RefusedRecord {
            position: 7,
            message: "x".repeat(10_000),
        };
        let error = ApiError::new(ErrorCode::RecordInvalid, "no");
        let naming = error.clone().with_refused_records(vec![refused]);
        let detail = v1::ErrorDetail::from(naming.clone());
        assert_eq!(ApiError::from(detail), naming);
        assert_eq!(ApiError::from(Status::from(naming)), error);
    }

    #[test]
    fn a_transport_failure_leaves_the_outcome_unknown() {
        for status in [
            Status::unavailable("connection reset"),
            Status::internal("h2 protocol error"),
            Status::cancelled("stream gone"),
            Status::with_details(Code::Unknown, "garbage", Bytes::from_static(b"\xff\xff")),
        ] {
            let error = ApiError::from(status);
            assert_eq!(error.code, ErrorCode::ResultUnknown);
            assert!(!error.code.is_definite());
        }
    }

    #[test]
    fn unknown_code_keeps_its_definite_and_retryable_flags() {
        for (definite, retryable) in [(false, false), (false, true), (true, false), (true, true)] {
            let error = ApiError::from(v1::ErrorDetail {
                code: 9_999,
                definite,
                retryable,
                ..v1::ErrorDetail::default()
            });
            assert_eq!(error.code.is_definite(), definite);
            assert_eq!(error.code.is_retryable(), retryable);
        }
    }
}
