//! Connectors as tables and as JSON.

use flotilla_api_json::{ConnectorBody, DiagnosisBody, connector_phase, finding_level};
use flotilla_client::WorkName;
use flotilla_client::admin::{
    ConnectorDescription, ConnectorFinding, ConnectorState, TableCopy, Verification, WorkOwner,
};
use serde_json::json;

use crate::Output;
use crate::error::CommandError;
use crate::output::{OutputFormat, Table, one_line, or_dash};

pub(super) fn list(
    connectors: &[ConnectorDescription],
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    if format == OutputFormat::Json {
        let connectors: Vec<_> = connectors.iter().map(ConnectorBody::for_cli).collect();
        return output.json(&json!({ "connectors": connectors }));
    }
    let mut table = Table::new([
        "CONNECTOR",
        "STATE",
        "NODE",
        "LAG SECONDS",
        "LAG BYTES",
        "DETAIL",
    ]);
    for connector in connectors {
        let state = connector.state.as_ref();
        table.row([
            connector.name.to_string(),
            connector_phase(connector).to_owned(),
            or_dash(state.map(|state| state.node)),
            or_dash(state.map(|state| format!("{:.1}", state.lag.as_secs_f64()))),
            or_dash(state.map(|state| state.lag_bytes)),
            state.map(|state| state.detail.clone()).unwrap_or_default(),
        ]);
    }
    output.line(table)
}

pub(super) fn connector(
    connector: &ConnectorDescription,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    status(connector, None, format, output)
}

/// With the latest verification.
pub(super) fn status(
    connector: &ConnectorDescription,
    verification: Option<&Verification>,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    warnings(connector, output);
    if format == OutputFormat::Json {
        return output.json(&ConnectorBody::for_cli(connector).with_verification(verification));
    }
    output.line(format_args!(
        "connector {}: {}",
        connector.name,
        connector_phase(connector)
    ))?;
    output.line(format_args!(
        "owner: {}",
        WorkOwner::name_of(&connector.creator)
    ))?;
    if let Some(verification) = verification {
        output.line(super::verify::summary(verification))?;
    }
    if let Some(state) = &connector.state {
        if !state.detail.is_empty() {
            output.line(one_line(&state.detail))?;
        }
        output.line("")?;
        output.line(state_table(state))?;
        if !state.copies.is_empty() {
            output.line("")?;
            output.line(copies_table(&state.copies))?;
        }
    }
    output.line("")?;
    let mut config = Table::new(["PROPERTY", "VALUE"]);
    for (key, value) in &connector.properties {
        config.row([key.clone(), value.clone()]);
    }
    output.line(config)
}

/// Properties that have no effect, on stderr.
pub(super) fn warnings(connector: &ConnectorDescription, output: &mut Output) {
    for (property, message) in &connector.warnings {
        output.note(one_line(&format!("warning: {property}: {message}")));
    }
}

pub(super) fn done(
    name: &WorkName,
    done: &str,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    output.result("connector", name.as_str(), done, format)
}

pub(super) fn findings(
    findings: &[ConnectorFinding],
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    if format == OutputFormat::Json {
        return output.json(&json!(DiagnosisBody::new(findings)));
    }
    for finding in findings {
        output.line(format_args!(
            "{:<8} {}",
            finding_level(finding.level),
            one_line(&finding.message)
        ))?;
        for line in finding.sql.lines() {
            output.line(format_args!("         {line}"))?;
        }
    }
    Ok(())
}

fn state_table(state: &ConnectorState) -> Table<2> {
    let mut table = Table::new(["STATE", "VALUE"]);
    let counts = &state.counts;
    for (name, value) in [
        ("node", state.node.to_string()),
        ("slot", state.slot.clone()),
        ("publication", state.publication.clone()),
        ("confirmed LSN", state.confirmed_lsn.clone()),
        (
            "lag",
            format!(
                "{:.1} s, {} bytes",
                state.lag.as_secs_f64(),
                state.lag_bytes
            ),
        ),
        (
            "log kept by the database",
            format!("{} bytes", state.retained_bytes),
        ),
        (
            "changes",
            format!(
                "{} inserts, {} updates, {} deletes, {} truncates",
                counts.inserts, counts.updates, counts.deletes, counts.truncates
            ),
        ),
        ("copied rows", counts.copied_rows.to_string()),
        ("dead letters", counts.dead_lettered.to_string()),
    ] {
        table.row([name.to_owned(), value]);
    }
    table
}

fn copies_table(copies: &[TableCopy]) -> Table<4> {
    let mut table = Table::new(["TABLE TO COPY", "ROWS", "OF ABOUT", "DONE IN SECONDS"]);
    for copy in copies {
        table.row([
            copy.table.clone(),
            copy.rows.to_string(),
            copy.rows_estimated.to_string(),
            or_dash(copy.done_in.map(|left| left.as_secs())),
        ]);
    }
    table
}
