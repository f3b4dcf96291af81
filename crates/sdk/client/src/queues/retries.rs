//! The messages of a queue that wait for a backoff or a delay.

use std::fmt;
use std::str::FromStr;

use flotilla_protocol::v1;
use flotilla_types::{Offset, PartitionIndex, Timestamp};

use crate::ClientError;

const REDRIVEN: &str = "redriven/";

/// Names a waiting message. As text, it is `PARTITION/OFFSET` or `redriven/PARTITION/OFFSET`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RetryPosition {
    pub partition: PartitionIndex,
    pub offset: Offset,
    /// The message is a redriven dead letter, and this is its position in the dead-letter topic.
    pub is_redriven: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WaitingRetry {
    pub position: RetryPosition,
    /// The attempts that the message has used.
    pub attempts: u32,
    pub due_at: Timestamp,
    pub first_attempt_at: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RetryPage {
    /// By partition and offset, with redriven dead letters last.
    pub retries: Vec<WaitingRetry>,
    /// The `after` of the next page. `None` on the last one.
    pub next: Option<RetryPosition>,
    /// Of all pages.
    pub total: u64,
}

impl RetryPosition {
    pub(super) fn to_message(self) -> v1::RetryPosition {
        v1::RetryPosition {
            partition: self.partition.get(),
            offset: self.offset.get(),
            redriven: self.is_redriven,
        }
    }

    fn read(position: v1::RetryPosition) -> Self {
        Self {
            partition: PartitionIndex::new(position.partition),
            offset: Offset::new(position.offset),
            is_redriven: position.redriven,
        }
    }
}

impl fmt::Display for RetryPosition {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let prefix = if self.is_redriven { REDRIVEN } else { "" };
        write!(formatter, "{prefix}{}/{}", self.partition, self.offset)
    }
}

impl FromStr for RetryPosition {
    type Err = ClientError;

    fn from_str(text: &str) -> Result<Self, ClientError> {
        let invalid = || {
            ClientError::invalid(
                "a position is PARTITION/OFFSET or redriven/PARTITION/OFFSET, such as 3/17",
            )
        };
        let redriven = text.strip_prefix(REDRIVEN);
        let (partition, offset) = redriven
            .unwrap_or(text)
            .split_once('/')
            .ok_or_else(invalid)?;
        Ok(Self {
            partition: PartitionIndex::new(partition.parse().map_err(|_| invalid())?),
            offset: Offset::new(offset.parse().map_err(|_| invalid())?),
            is_redriven: redriven.is_some(),
        })
    }
}

impl RetryPage {
    pub(super) fn read(response: v1::ListRetriesResponse) -> Self {
        let retries = response.retries.into_iter().map(|retry| WaitingRetry {
            position: RetryPosition::read(retry.position.unwrap_or_default()),
            attempts: retry.attempts,
            due_at: Timestamp::from_millis(retry.due_at_ms),
            first_attempt_at: Timestamp::from_millis(retry.first_attempt_at_ms),
        });
        Self {
            retries: retries.collect(),
            next: response.next.map(RetryPosition::read),
            total: response.total,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_round_trip_as_text() {
        for text in ["3/17", "redriven/0/0"] {
            assert_eq!(text.parse::<RetryPosition>().unwrap().to_string(), text);
        }
        for text in ["", "3", "3/-1", "jobs/3/17", "redriven/3", "4294967296/1"] {
            assert!(text.parse::<RetryPosition>().is_err(), "{text}");
        }
    }
}
