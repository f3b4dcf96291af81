//! Connectors: create, change, list, copy again and diagnose.

mod details;
mod lifecycle;
mod offsets;
mod state;

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_protocol::v1::connector_request::{AcceptGaps, CopyAgain, Kind, Restart};
use flotilla_protocol::v1::diagnose_connector_response::Level;
use flotilla_protocol::{ApiError, v1};
use flotilla_types::{Timestamp, WorkName};

pub use self::details::{ConnectorActivity, ConnectorDetails, KeptSlot};
pub use self::lifecycle::NewConnector;
pub use self::offsets::{ConnectorOffset, OffsetChange, PartialTransaction};
pub use self::state::{ChangeCounts, ConnectorPhase, ConnectorState, TableCopy};
use super::Admin;
use super::owners::{Owned, WorkOwner, without_owners};
use crate::ClientError;
use crate::core::{Call, Repeat};

/// Time for the node that captures to ask its database.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);

type OwnedConnector = Owned<ConnectorDescription, ConnectorDetails>;

/// The configuration and the state of a connector, which writes the changes of PostgreSQL tables to topics.
#[derive(Clone, Debug, PartialEq)]
pub struct ConnectorDescription {
    pub name: WorkName,
    /// With the names of Debezium's connector for PostgreSQL. Secrets are hidden.
    pub properties: BTreeMap<String, String>,
    pub is_paused: bool,
    /// Version of the configuration.
    pub version: u64,
    /// The principal with whose rights records are written: the owner. See [`WorkOwner::name_of`].
    pub creator: String,
    pub created_at: Timestamp,
    /// Pending requests, by number.
    pub requests: BTreeMap<u64, ConnectorRequest>,
    /// `None` while no node captures changes.
    pub state: Option<ConnectorState>,
    /// Properties that are unknown or ignored, each with a message.
    pub warnings: Vec<(String, String)>,
}

/// A request to the node that captures the changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConnectorRequest {
    /// Copy the rows of these tables again, named as in `public.orders`, or those of all tables.
    CopyAgain { tables: Vec<String> },
    /// Connect to the database again.
    Restart,
}

/// Changes of a connector's configuration, which are made together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConnectorChange {
    pub set: BTreeMap<String, String>,
    pub reset: Vec<String>,
    /// Removes all properties that are not in `set`.
    pub replaces: bool,
    pub paused: Option<bool>,
}

/// All connectors at one version.
#[derive(Clone, Debug, PartialEq)]
pub struct ConnectorsView {
    /// The `known_version` for the next call of [`Admin::watch_connectors`].
    pub version: u64,
    pub connectors: Vec<ConnectorDescription>,
}

/// What a diagnosis has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectorFinding {
    pub level: FindingLevel,
    pub message: String,
    /// SQL that solves the problem. Can be empty.
    pub sql: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FindingLevel {
    Ok,
    Warning,
    Error,
}

impl Admin {
    /// Creates a connector. With `dry_run`, only checks its properties.
    pub async fn create_connector(
        &self,
        name: &WorkName,
        properties: BTreeMap<String, String>,
        dry_run: bool,
    ) -> Result<ConnectorDescription, ClientError> {
        let mut new = NewConnector::new(name.clone(), properties);
        new.dry_run = dry_run;
        self.create_connector_with(new).await
    }

    pub async fn alter_connector(
        &self,
        name: &WorkName,
        change: ConnectorChange,
    ) -> Result<ConnectorDescription, ClientError> {
        let request = v1::AlterConnectorRequest {
            name: name.to_string(),
            set: change.set,
            reset: change.reset,
            replace: change.replaces,
            paused: change.paused,
            stopped: false,
        };
        self.send_change(request).await
    }

    async fn send_change(
        &self,
        request: v1::AlterConnectorRequest,
    ) -> Result<ConnectorDescription, ClientError> {
        let response = self.core.call(Repeat::Always, request).await?;
        read_response(response.connector)
    }

    /// Drops the replication slot of a connector and deletes it. With `force`, also deletes it if the slot cannot be
    /// dropped. Returns what was done in the database. The topics are kept, and with `slot.drop.on.stop=false` the slot too.
    pub async fn delete_connector(
        &self,
        name: &WorkName,
        force: bool,
    ) -> Result<String, ClientError> {
        let request = v1::DeleteConnectorRequest {
            name: name.to_string(),
            force,
            drop_later: false,
        };
        self.send_deletion(request).await
    }

    async fn send_deletion(
        &self,
        request: v1::DeleteConnectorRequest,
    ) -> Result<String, ClientError> {
        let deadline = tokio::time::Instant::now() + 2 * REPLY_TIMEOUT;
        let response = self.core.call_until(deadline, Repeat::IfDefinite, request);
        Ok(response.await?.detail)
    }

    /// Lists all connectors with their last reported state, sorted by name.
    pub async fn list_connectors(&self) -> Result<Vec<ConnectorDescription>, ClientError> {
        self.find_connectors(Vec::new(), false)
            .await
            .map(without_owners)
    }

    pub async fn describe_connector(
        &self,
        name: &WorkName,
    ) -> Result<ConnectorDescription, ClientError> {
        Ok(self.describe_connector_details(name).await?.0)
    }

    /// Sends a request to the node that captures the changes. Returns the number of the request, which is listed until
    /// it is handled.
    pub async fn request_connector(
        &self,
        name: &WorkName,
        request: &ConnectorRequest,
    ) -> Result<u64, ClientError> {
        self.request_of_kind(name, write_request(request)).await
    }

    /// Takes the topics of these tables as they are, although they may lack changes. Without tables, it applies to all that have
    /// a gap. Returns the number of the request, which [`ConnectorDetails::accepted_gaps`] lists until it is handled.
    pub async fn accept_connector_gaps(
        &self,
        name: &WorkName,
        tables: Vec<String>,
    ) -> Result<u64, ClientError> {
        let kind = Kind::AcceptGaps(AcceptGaps { tables });
        self.request_of_kind(name, kind).await
    }

    async fn request_of_kind(&self, name: &WorkName, kind: Kind) -> Result<u64, ClientError> {
        let request = v1::RequestConnectorRequest {
            name: name.to_string(),
            request: Some(v1::ConnectorRequest { kind: Some(kind) }),
        };
        Ok(self.core.call(Repeat::IfDefinite, request).await?.number)
    }

    /// Removes a request that was handled. Called by the node that captures the changes.
    pub async fn finish_connector_request(
        &self,
        name: &WorkName,
        number: u64,
    ) -> Result<(), ClientError> {
        let request = v1::FinishConnectorRequestRequest {
            name: name.to_string(),
            number,
        };
        self.core.call(Repeat::Always, request).await.map(drop)
    }

    /// Waits until the configuration or the requests of a connector change. Returns all connectors without their state.
    /// Returns immediately if `known_version` is not the current version, and after `wait` at the latest. Only nodes may
    /// ask for the encrypted secrets.
    pub async fn watch_connectors(
        &self,
        known_version: u64,
        wait: Duration,
        sealed_secrets: bool,
    ) -> Result<ConnectorsView, ClientError> {
        let watching = self.watch_owned_connectors(known_version, wait, sealed_secrets);
        let (version, all) = watching.await?;
        Ok(ConnectorsView {
            version,
            connectors: without_owners(all),
        })
    }

    /// Like [`Self::watch_connectors`], with the owners. Nodes are also told when the rights of an owner change.
    pub(crate) async fn watch_owned_connectors(
        &self,
        known_version: u64,
        wait: Duration,
        sealed_secrets: bool,
    ) -> Result<(u64, Vec<OwnedConnector>), ClientError> {
        let call = Call::per_attempt(|timeout| {
            // Leaves time for the response.
            let wait = wait.min(timeout / 2);
            v1::WatchConnectorsRequest {
                known_version,
                max_wait_ms: wait.as_millis() as u32,
                sealed_secrets,
            }
        });
        let response = self.core.call(Repeat::ReadOnly, call).await?;
        let connectors = response.connectors.into_iter().map(read_owned);
        Ok((response.version, connectors.collect::<Result<_, _>>()?))
    }

    /// Checks the settings, the permissions and the tables of the database, from the node that captures the changes.
    pub async fn diagnose_connector(
        &self,
        name: &WorkName,
    ) -> Result<Vec<ConnectorFinding>, ClientError> {
        let request = v1::DiagnoseConnectorRequest {
            name: name.to_string(),
        };
        let deadline = tokio::time::Instant::now() + REPLY_TIMEOUT;
        let response = self
            .core
            .call_until(deadline, Repeat::IfDefinite, request)
            .await?;
        let findings = response.findings.into_iter();
        Ok(findings.map(ConnectorFinding::read).collect())
    }

    pub(crate) async fn find_connectors(
        &self,
        names: Vec<String>,
        with_deleted: bool,
    ) -> Result<Vec<OwnedConnector>, ClientError> {
        let request = v1::ListConnectorsRequest {
            names,
            with_deleted,
        };
        let response = self.core.call(Repeat::ReadOnly, request).await?;
        response.connectors.into_iter().map(read_owned).collect()
    }
}

impl ConnectorFinding {
    /// Encodes findings as the reply of the node that captures the changes.
    pub fn to_answer(findings: &[Self]) -> bytes::Bytes {
        let findings = findings
            .iter()
            .map(|finding| v1::diagnose_connector_response::Finding {
                level: match finding.level {
                    FindingLevel::Ok => Level::Ok,
                    FindingLevel::Warning => Level::Warning,
                    FindingLevel::Error => Level::Error,
                }
                .into(),
                message: finding.message.clone(),
                sql: finding.sql.clone(),
            });
        v1::DiagnoseConnectorResponse {
            findings: findings.collect(),
        }
        .to_bytes()
    }

    fn read(finding: v1::diagnose_connector_response::Finding) -> Self {
        Self {
            level: match finding.level() {
                Level::Ok => FindingLevel::Ok,
                Level::Unspecified | Level::Warning => FindingLevel::Warning,
                Level::Error => FindingLevel::Error,
            },
            message: finding.message,
            sql: finding.sql,
        }
    }
}

fn read_response(connector: Option<v1::Connector>) -> Result<ConnectorDescription, ClientError> {
    read_connector(connector.ok_or_else(|| ClientError::missing("the connector"))?)
}

pub(crate) fn read_owned(mut connector: v1::Connector) -> Result<OwnedConnector, ClientError> {
    Ok(Owned {
        owner: WorkOwner::read(connector.owner.take(), &connector.creator),
        details: ConnectorDetails::read(&connector),
        work: read_connector(connector)?,
    })
}

fn read_connector(connector: v1::Connector) -> Result<ConnectorDescription, ClientError> {
    let requests = connector.requests.into_iter();
    let warnings = connector.warnings.into_iter();
    Ok(ConnectorDescription {
        name: WorkName::parse(&connector.name).map_err(ApiError::from)?,
        properties: connector.properties,
        is_paused: connector.paused,
        version: connector.version,
        creator: connector.creator,
        created_at: Timestamp::from_millis(connector.created_at_ms),
        requests: requests
            .filter_map(|(number, request)| Some((number, read_request(request)?)))
            .collect(),
        state: connector.state.map(ConnectorState::read),
        warnings: warnings
            .map(|warning| (warning.property, warning.message))
            .collect(),
    })
}

fn write_request(request: &ConnectorRequest) -> Kind {
    match request {
        ConnectorRequest::CopyAgain { tables } => Kind::CopyAgain(CopyAgain {
            tables: tables.clone(),
        }),
        ConnectorRequest::Restart => Kind::Restart(Restart {}),
    }
}

/// `None` for the kinds that [`ConnectorRequest`] does not have.
fn read_request(request: v1::ConnectorRequest) -> Option<ConnectorRequest> {
    Some(match request.kind? {
        Kind::CopyAgain(copy) => ConnectorRequest::CopyAgain {
            tables: copy.tables,
        },
        Kind::Restart(_) => ConnectorRequest::Restart,
        Kind::AcceptGaps(_) => return None,
    })
}
