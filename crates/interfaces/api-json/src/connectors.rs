//! Connectors, and the results of their checks.

use std::collections::BTreeMap;

use flotilla_client::admin::{
    ConnectorDescription, ConnectorFinding, ConnectorState, FindingLevel, TableCopy, Verification,
    WorkOwner,
};
use serde::Serialize;
use utoipa::ToSchema;

use crate::verifications::VerificationBody;

/// A connector with its configuration and its state.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Connector, title = "ConnectorBody")]
pub struct ConnectorBody {
    name: String,
    /// `unassigned`, `starting`, `copying`, `streaming`, `paused`, `failing` or `stopped`.
    state: &'static str,
    /// More about the state, such as the reason why the node cannot capture. It can be empty.
    detail: String,
    /// Node that captures the changes. This field and the following ones are null while no node captures.
    node: Option<u64>,
    /// Time since the commit of the oldest change that is not stored.
    lag_seconds: Option<f64>,
    /// Size of the database's log that contains changes that are not stored.
    lag_bytes: Option<u64>,
    /// Size of the log that the database keeps for the connector.
    retained_wal_bytes: Option<u64>,
    /// All changes up to this position of the database's log are stored.
    #[schema(example = "16/B374D848")]
    confirmed_lsn: Option<String>,
    slot: Option<String>,
    publication: Option<String>,
    changes: Option<ChangesBody>,
    /// Tables that are being copied or wait for it. Only the first 100 are listed.
    copies: Vec<TableCopyBody>,
    /// Properties with their values. Secrets are replaced by `********`.
    config: BTreeMap<String, String>,
    /// Properties that are unknown or have no effect.
    warnings: Vec<PropertyWarningBody>,
    /// The principal with whose rights the records are written.
    creator: String,
    /// The same principal, or `administrators`.
    owner: String,
    created_at: Option<String>,
    /// Numbers of the requests that are not carried out yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required = true, value_type = Vec<u64>)]
    open_requests: Option<Vec<u64>>,
    /// The latest verification that has ended, without its tables. Only the description of a single connector has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_verification: Option<VerificationBody>,
}

/// Numbers of changes since the node took over the connector.
#[derive(Debug, Serialize, ToSchema)]
struct ChangesBody {
    inserts: u64,
    updates: u64,
    deletes: u64,
    truncates: u64,
    copied_rows: u64,
    dead_lettered: u64,
    transactions: u64,
}

/// The progress of the copy of one table.
#[derive(Debug, Serialize, ToSchema)]
struct TableCopyBody {
    #[schema(example = "public.orders")]
    table: String,
    rows: u64,
    /// Number of rows according to the statistics of the database.
    rows_estimated: u64,
    /// Estimated time until all rows are copied.
    done_in_seconds: Option<f64>,
}

#[derive(Debug, Serialize, ToSchema)]
struct PropertyWarningBody {
    property: String,
    message: String,
}

/// The result of the checks of a connector and its database.
#[derive(Debug, Serialize, ToSchema)]
pub struct DiagnosisBody {
    findings: Vec<FindingBody>,
}

#[derive(Debug, Serialize, ToSchema)]
struct FindingBody {
    /// `ok`, `warning` or `error`.
    level: &'static str,
    message: String,
    /// SQL that solves the problem. It can be empty.
    sql: String,
}

impl ConnectorBody {
    #[must_use]
    pub fn with_verification(mut self, last: Option<&Verification>) -> Self {
        self.last_verification = last.map(Into::into);
        self
    }

    /// The command line prints no `open_requests`.
    pub fn for_cli(connector: &ConnectorDescription) -> Self {
        Self {
            open_requests: None,
            ..Self::from(connector)
        }
    }
}

impl From<&ConnectorDescription> for ConnectorBody {
    fn from(connector: &ConnectorDescription) -> Self {
        let state = connector.state.as_ref();
        let copies = state.map_or(&[][..], |state| &state.copies);
        let warnings = connector.warnings.iter();
        Self {
            name: connector.name.to_string(),
            state: connector_phase(connector),
            detail: state.map_or_else(String::new, |state| state.detail.clone()),
            node: state.map(|state| state.node.get()),
            lag_seconds: state.map(|state| state.lag.as_secs_f64()),
            lag_bytes: state.map(|state| state.lag_bytes),
            retained_wal_bytes: state.map(|state| state.retained_bytes),
            confirmed_lsn: state.map(|state| state.confirmed_lsn.clone()),
            slot: state.map(|state| state.slot.clone()),
            publication: state.map(|state| state.publication.clone()),
            changes: state.map(ChangesBody::from),
            copies: copies.iter().map(TableCopyBody::from).collect(),
            config: connector.properties.clone(),
            warnings: warnings
                .map(|(property, message)| PropertyWarningBody {
                    property: property.clone(),
                    message: message.clone(),
                })
                .collect(),
            creator: connector.creator.clone(),
            owner: WorkOwner::name_of(&connector.creator).to_owned(),
            created_at: connector.created_at.to_rfc_3339(),
            open_requests: Some(connector.requests.keys().copied().collect()),
            last_verification: None,
        }
    }
}

impl From<&ConnectorState> for ChangesBody {
    fn from(state: &ConnectorState) -> Self {
        let counts = &state.counts;
        Self {
            inserts: counts.inserts,
            updates: counts.updates,
            deletes: counts.deletes,
            truncates: counts.truncates,
            copied_rows: counts.copied_rows,
            dead_lettered: counts.dead_lettered,
            transactions: counts.transactions,
        }
    }
}

impl From<&TableCopy> for TableCopyBody {
    fn from(copy: &TableCopy) -> Self {
        Self {
            table: copy.table.clone(),
            rows: copy.rows,
            rows_estimated: copy.rows_estimated,
            done_in_seconds: copy.done_in.map(|left| left.as_secs_f64()),
        }
    }
}

impl DiagnosisBody {
    pub fn new(findings: &[ConnectorFinding]) -> Self {
        let findings = findings.iter().map(|finding| FindingBody {
            level: finding_level(finding.level),
            message: finding.message.clone(),
            sql: finding.sql.clone(),
        });
        Self {
            findings: findings.collect(),
        }
    }
}

/// The value of `state`.
pub fn connector_phase(connector: &ConnectorDescription) -> &'static str {
    match &connector.state {
        Some(state) => state.phase.as_str(),
        None if connector.is_paused => "paused",
        None => "unassigned",
    }
}

/// The value of `level`.
pub const fn finding_level(level: FindingLevel) -> &'static str {
    match level {
        FindingLevel::Ok => "ok",
        FindingLevel::Warning => "warning",
        FindingLevel::Error => "error",
    }
}
