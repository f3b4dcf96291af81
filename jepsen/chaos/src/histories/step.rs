//! The steps of a history.

use std::fmt;

/// The name of the slot and of the publication.
pub(super) const NAME: &str = "history";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Statements of the application, which must succeed.
    Sql(String),
    /// A statement about the slot or the publication. The connector can have changed these, so it may fail.
    Try(String),
    /// Gives the connector a moment to catch up.
    Settle,
    Configure(&'static str, String),
    Pause,
    Resume,
    Restart,
    CopyAgain,
    DropSlot,
    Backup,
    /// Replaces the database with the latest backup, which has the slot.
    Restore,
    /// Continues on a new timeline. After a restore, this is a failover to a standby that is behind.
    Promote,
    CrashDatabase,
    KillNode,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sql(sql) | Self::Try(sql) => f.write_str(sql),
            Self::Configure(key, value) => write!(f, "-- set {key}={value}"),
            other => write!(f, "-- {other:?}"),
        }
    }
}
