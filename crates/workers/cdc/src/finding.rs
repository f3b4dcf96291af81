//! The results of the doctor's checks.

use flotilla_client::admin::{ConnectorFinding, FindingLevel};

pub(crate) fn error(message: impl Into<String>, sql: impl Into<String>) -> ConnectorFinding {
    finding(FindingLevel::Error, message, sql)
}

pub(crate) fn warning(message: impl Into<String>, sql: impl Into<String>) -> ConnectorFinding {
    finding(FindingLevel::Warning, message, sql)
}

pub(crate) fn ok(message: impl Into<String>) -> ConnectorFinding {
    finding(FindingLevel::Ok, message, "")
}

pub(crate) fn finding(
    level: FindingLevel,
    message: impl Into<String>,
    sql: impl Into<String>,
) -> ConnectorFinding {
    ConnectorFinding {
        level,
        message: message.into(),
        sql: sql.into(),
    }
}
