//! Warnings about properties that have no effect. Programs for Kafka Connect refuse unknown fields in bodies, but no headers.

use axum::http::HeaderMap;
use flotilla_client::admin::ConnectorDescription;

use crate::warning_headers;

/// Adds the warnings to a response, and logs them.
pub(super) fn report(connector: &ConnectorDescription, headers: &mut HeaderMap) {
    let warnings = connector.warnings.iter();
    let warnings: Vec<_> = warnings
        .map(|(property, message)| format!("{property}: {message}"))
        .collect();
    if warnings.is_empty() {
        return;
    }
    let text = warnings.join("; ");
    tracing::warn!(connector = %connector.name, warnings = text, "some properties have no effect");
    warning_headers::append(headers, &warnings);
}
