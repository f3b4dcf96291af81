//! The exit codes of all client commands. A code never changes its meaning.

use std::process::ExitCode;

use flotilla_types::ErrorCode;

/// The result of a command, for scripts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// The command was completed.
    Done,
    /// The command failed.
    Failed,
    /// This program or the cluster refused the arguments as invalid.
    Usage,
    /// No node responds, or the cluster cannot process the request at the moment.
    Unavailable,
    /// The named object does not exist.
    NotFound,
    /// The object already exists, or the request conflicts with a newer change.
    Conflict,
    /// A part was completed and another part failed. stderr has the failures.
    Partial,
    /// The caller is not authenticated or not authorized.
    Denied,
    /// `diff --exit-code` or a `verify` command found differences.
    Different,
    /// A signal ended the command before it was completed.
    Interrupted,
}

impl Exit {
    /// The table as `--help` shows it.
    pub const HELP: &'static str = "\
Exit codes:
  0    success
  1    failure
  2    invalid arguments
  3    no node responds, or the cluster cannot process the request now
  4    not found
  5    already exists, or conflicts with a newer change
  6    partly completed
  7    not authenticated or not authorized
  9    `diff --exit-code` or a `verify` command found differences
  130  interrupted";

    pub const ALL: [Self; 10] = [
        Self::Done,
        Self::Failed,
        Self::Usage,
        Self::Unavailable,
        Self::NotFound,
        Self::Conflict,
        Self::Partial,
        Self::Denied,
        Self::Different,
        Self::Interrupted,
    ];

    pub const fn code(self) -> u8 {
        match self {
            Self::Done => 0,
            Self::Failed => 1,
            Self::Usage => 2,
            Self::Unavailable => 3,
            Self::NotFound => 4,
            Self::Conflict => 5,
            Self::Partial => 6,
            Self::Denied => 7,
            Self::Different => 9,
            Self::Interrupted => 130,
        }
    }

    pub(crate) const fn of(code: ErrorCode) -> Self {
        match code {
            ErrorCode::BatchMalformed
            | ErrorCode::BatchTooLarge
            | ErrorCode::ChecksumMismatch
            | ErrorCode::ClusterMismatch
            | ErrorCode::CorruptData
            | ErrorCode::Internal
            | ErrorCode::OffsetOutOfRange
            | ErrorCode::OutOfOrderSequence
            | ErrorCode::RecordInvalid
            | ErrorCode::StaleGeneration
            | ErrorCode::StaleToken
            | ErrorCode::UnknownMember
            | ErrorCode::UnknownProducer => Self::Failed,
            ErrorCode::ConfigInvalid
            | ErrorCode::InvalidArgument
            | ErrorCode::InvalidGroupId
            | ErrorCode::InvalidJobName
            | ErrorCode::InvalidTopicName
            | ErrorCode::SchemaInvalid
            | ErrorCode::UnknownCodec => Self::Usage,
            ErrorCode::CoordinatorFull
            | ErrorCode::DiskFull
            | ErrorCode::GroupFull
            | ErrorCode::IdentityUnavailable
            | ErrorCode::LeaderNotAvailable
            | ErrorCode::NotEnoughNodes
            | ErrorCode::NotLeader
            | ErrorCode::Overloaded
            | ErrorCode::ResultUnknown
            | ErrorCode::ShuttingDown
            | ErrorCode::Timeout => Self::Unavailable,
            ErrorCode::UnknownConnector
            | ErrorCode::UnknownGroup
            | ErrorCode::UnknownKey
            | ErrorCode::UnknownInstance
            | ErrorCode::UnknownNode
            | ErrorCode::UnknownPartition
            | ErrorCode::UnknownSchema
            | ErrorCode::UnknownScheduledMessage
            | ErrorCode::UnknownService
            | ErrorCode::UnknownSubscription
            | ErrorCode::UnknownTopic => Self::NotFound,
            ErrorCode::ConnectorExists
            | ErrorCode::GroupNotEmpty
            | ErrorCode::JobHeld
            | ErrorCode::InstanceExists
            | ErrorCode::KeyExists
            | ErrorCode::ProducerFenced
            | ErrorCode::SchemaIncompatible
            | ErrorCode::SchemaRequired
            | ErrorCode::SubscriptionExists
            | ErrorCode::TopicExists
            | ErrorCode::TopicProtected
            | ErrorCode::VersionConflict => Self::Conflict,
            ErrorCode::PermissionDenied | ErrorCode::Unauthenticated => Self::Denied,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.code())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_lists_every_code_and_no_other() {
        let listed: Vec<u8> = Exit::HELP
            .lines()
            .skip(1)
            .map(|line| line.split_whitespace().next().unwrap().parse().unwrap())
            .collect();
        assert_eq!(listed, Exit::ALL.map(Exit::code));
    }

    #[test]
    fn error_codes_map_to_distinct_exit_codes() {
        assert_eq!(Exit::of(ErrorCode::UnknownTopic).code(), 4);
        assert_eq!(Exit::of(ErrorCode::TopicExists).code(), 5);
        assert_eq!(Exit::of(ErrorCode::Timeout).code(), 3);
        assert_eq!(Exit::of(ErrorCode::ConfigInvalid).code(), 2);
    }
}
