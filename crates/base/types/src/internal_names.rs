//! The names that the cluster reserves for its own topics, consumer groups and jobs.

/// The start of every reserved name.
pub const PREFIX: &str = "_flotilla.";

/// The topic of the audit log.
pub const AUDIT_TOPIC: &str = "_flotilla.audit";

/// In descriptions of the cluster, it replaces the topics that the caller may not describe. No such topic exists.
pub const HIDDEN_TOPIC: &str = "_flotilla.hidden";
