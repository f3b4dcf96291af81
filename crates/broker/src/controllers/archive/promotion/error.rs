//! Why a promotion fails.

use flotilla_archive::ArchiveError;
use flotilla_protocol::{ApiError, ErrorReason};
use flotilla_types::{ErrorCode, NodeId};

/// A refusal names this many problems.
const PROBLEMS_MAX: usize = 8;

/// Why a standby does not continue the last point.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refusal {
    #[error(
        "the archive has no recovery point of a primary: give both clusters the same archive.url"
    )]
    Empty,
    #[error(
        "another cluster is taking the archive over: use that one. If it is lost, wait a minute, and add --take-over"
    )]
    Overtaken,
    #[error(
        "the archive does not end with the final point of that primary: the handover was canceled, or this standby follows another cluster"
    )]
    NoFinalPoint,
    #[error("{}. To go on all the same, add --accept-problems", shortened(.0, PROBLEMS_MAX).join("; "))]
    Problems(Vec<String>),
}

#[derive(Debug, thiserror::Error)]
pub(super) enum PromotionError {
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error("the archive cannot be read: {0}")]
    Archive(#[from] ArchiveError),
    #[error(
        "the metadata cannot be read: {0}, or restore a point before the number in its name with `flotilla restore --point`"
    )]
    Metadata(ArchiveError),
    #[error(
        "a partition or a coordinator of the standby has no majority: start node {0}, and repeat the command"
    )]
    NoMajority(NodeId),
    #[error("{}", .0.message)]
    Cluster(ApiError),
}

impl From<ApiError> for PromotionError {
    fn from(error: ApiError) -> Self {
        Self::Cluster(error)
    }
}

impl From<PromotionError> for ApiError {
    fn from(error: PromotionError) -> Self {
        match error {
            PromotionError::Cluster(error) if !error.code.is_retryable() => error,
            // A client that retries would begin the next promotion, while a handover keeps the primary closed.
            PromotionError::Cluster(_) | PromotionError::NoMajority(_) => {
                Self::new(ErrorCode::ConfigInvalid, error.to_string())
            }
            _ => Self::new(ErrorCode::ConfigInvalid, error.to_string())
                .with_reason(ErrorReason::ArchiveUnavailable),
        }
    }
}

/// Replaces the entries after the first `count_max` with their number.
pub(super) fn shortened(entries: &[String], count_max: usize) -> Vec<String> {
    let (named, rest) = entries.split_at(count_max.min(entries.len()));
    let rest = (!rest.is_empty()).then(|| format!("{} more", rest.len()));
    named.iter().cloned().chain(rest).collect()
}
