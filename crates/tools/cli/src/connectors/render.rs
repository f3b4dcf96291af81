//! Connectors as tables and as JSON.

use std::collections::BTreeMap;

use flotilla_client::WorkName;
use flotilla_client::admin::{
    ConnectorDescription, ConnectorFinding, ConnectorState, FindingLevel, TableCopy,
};
use serde::Serialize;
use serde_json::json;

use crate::Output;
use crate::failure::Failure;
use crate::output::{OutputFormat, Table, or_dash};

#[derive(Serialize)]
struct ConnectorJson<'a> {
    name: &'a str,
    state: &'a str,
    detail: &'a str,
    node: Option<u64>,
    lag_seconds: Option<f64>,
    lag_bytes: Option<u64>,
    retained_wal_bytes: Option<u64>,
    confirmed_lsn: Option<&'a str>,
    slot: Option<&'a str>,
    publication: Option<&'a str>,
    changes: Option<ChangesJson>,
    copies: Vec<CopyJson<'a>>,
    config: &'a BTreeMap<String, String>,
    warnings: Vec<WarningJson<'a>>,
    creator: &'a str,
    created_at: Option<String>,
}

#[derive(Serialize)]
struct ChangesJson {
    inserts: u64,
    updates: u64,
    deletes: u64,
    truncates: u64,
    copied_rows: u64,
    dead_lettered: u64,
    transactions: u64,
}

#[derive(Serialize)]
struct CopyJson<'a> {
    table: &'a str,
    rows: u64,
    rows_estimated: u64,
    done_in_seconds: Option<f64>,
}

#[derive(Serialize)]
struct WarningJson<'a> {
    property: &'a str,
    message: &'a str,
}

pub(super) fn list(
    connectors: &[ConnectorDescription],
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), Failure> {
    if format == OutputFormat::Json {
        let connectors: Vec<_> = connectors.iter().map(connector_json).collect();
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
            phase(connector).to_owned(),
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
) -> Result<(), Failure> {
    warnings(connector, output);
    if format == OutputFormat::Json {
        return output.json(&connector_json(connector));
    }
    output.line(format_args!(
        "connector {}: {}",
        connector.name,
        phase(connector)
    ))?;
    if let Some(state) = &connector.state {
        if !state.detail.is_empty() {
            output.line(&state.detail)?;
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
        output.note(format_args!("warning: {property}: {message}"));
    }
}

pub(super) fn done(
    name: &WorkName,
    done: &str,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), Failure> {
    output.result(("connector", name.as_str()), done, format)
}

pub(super) fn findings(
    findings: &[ConnectorFinding],
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), Failure> {
    if format == OutputFormat::Json {
        let findings = findings.iter().map(|finding| {
            json!({ "level": level(finding.level), "message": finding.message, "sql": finding.sql })
        });
        return output.json(&json!({ "findings": findings.collect::<Vec<_>>() }));
    }
    for finding in findings {
        output.line(format_args!(
            "{:<8} {}",
            level(finding.level),
            finding.message
        ))?;
        for line in finding.sql.lines() {
            output.line(format_args!("         {line}"))?;
        }
    }
    Ok(())
}

const fn level(level: FindingLevel) -> &'static str {
    match level {
        FindingLevel::Ok => "ok",
        FindingLevel::Warning => "warning",
        FindingLevel::Error => "error",
    }
}

fn phase(connector: &ConnectorDescription) -> &'static str {
    match &connector.state {
        Some(state) => state.phase.as_str(),
        None if connector.is_paused => "paused",
        None => "unassigned",
    }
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

fn connector_json(connector: &ConnectorDescription) -> ConnectorJson<'_> {
    let state = connector.state.as_ref();
    let warnings = connector.warnings.iter();
    let copies = state.map(|state| state.copies.iter()).into_iter().flatten();
    ConnectorJson {
        name: connector.name.as_str(),
        state: phase(connector),
        detail: state.map(|state| state.detail.as_str()).unwrap_or_default(),
        node: state.map(|state| state.node.get()),
        lag_seconds: state.map(|state| state.lag.as_secs_f64()),
        lag_bytes: state.map(|state| state.lag_bytes),
        retained_wal_bytes: state.map(|state| state.retained_bytes),
        confirmed_lsn: state.map(|state| state.confirmed_lsn.as_str()),
        slot: state.map(|state| state.slot.as_str()),
        publication: state.map(|state| state.publication.as_str()),
        changes: state.map(|state| ChangesJson {
            inserts: state.counts.inserts,
            updates: state.counts.updates,
            deletes: state.counts.deletes,
            truncates: state.counts.truncates,
            copied_rows: state.counts.copied_rows,
            dead_lettered: state.counts.dead_lettered,
            transactions: state.counts.transactions,
        }),
        copies: copies
            .map(|copy| CopyJson {
                table: &copy.table,
                rows: copy.rows,
                rows_estimated: copy.rows_estimated,
                done_in_seconds: copy.done_in.map(|left| left.as_secs_f64()),
            })
            .collect(),
        config: &connector.properties,
        warnings: warnings
            .map(|(property, message)| WarningJson { property, message })
            .collect(),
        creator: &connector.creator,
        created_at: connector.created_at.to_rfc_3339(),
    }
}
