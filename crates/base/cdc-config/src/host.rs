//! The servers of a database.

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DatabaseHost {
    /// A host name, or an IP address without brackets.
    pub name: String,
    pub port: u16,
}

/// `database.targetServerType`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TargetServer {
    /// The primary, or else a standby.
    Any,
    Primary,
    Standby,
    PreferStandby,
    ReadOnly,
}
