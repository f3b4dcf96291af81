//! What has become of the messages of a subscription, and the trial of its filter.

use flotilla_client::admin::{FilterFailure, MessageTotals};
use flotilla_selection::Trial;
use serde::Serialize;
use utoipa::ToSchema;

/// The finished messages of the topic. The numbers hold when another node takes over. Redrives do not count.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct MessageTotalsBody {
    delivered: u64,
    /// The filter was false.
    filtered: u64,
    /// The filter has failed, and the message was skipped.
    undecided: u64,
    dead_lettered: u64,
}

/// A message for which the filter was neither true nor false.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct FilterFailureBody {
    partition: u32,
    offset: u64,
    /// Whether the position is in the dead-letter topic.
    redriven: bool,
    at: Option<String>,
    /// Shown only to callers that may consume the topic.
    error: String,
}

/// The results of a filter for recent records, and how it fits the live schemas of the topic.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct FilterTrialBody {
    selected: u64,
    filtered: u64,
    /// Records for which the filter fails.
    undecided: u64,
    /// Records that cannot be decoded, or that exceed the budget of the filter.
    unreadable: u64,
    /// Number of versions of schemas with which the filter was compared.
    schema_versions: usize,
    /// An example of a failure, what does not fit the schemas, and what could not be tried.
    warnings: Vec<String>,
}

impl From<MessageTotals> for MessageTotalsBody {
    fn from(totals: MessageTotals) -> Self {
        Self {
            delivered: totals.delivered,
            filtered: totals.filtered,
            undecided: totals.undecided,
            dead_lettered: totals.dead_lettered,
        }
    }
}

impl From<&FilterFailure> for FilterFailureBody {
    fn from(failure: &FilterFailure) -> Self {
        Self {
            partition: failure.partition.get(),
            offset: failure.offset.get(),
            redriven: failure.is_redriven,
            at: failure.at.to_rfc_3339(),
            error: failure.error.clone(),
        }
    }
}

impl From<&Trial> for FilterTrialBody {
    fn from(trial: &Trial) -> Self {
        Self {
            selected: trial.records.selected,
            filtered: trial.records.filtered,
            undecided: trial.records.undecided,
            unreadable: trial.records.unreadable,
            schema_versions: trial.version_count(),
            warnings: trial.warnings(),
        }
    }
}
