//! The beginning and the end of a connector, with the options that Kafka Connect has for them.

use std::collections::BTreeMap;

use flotilla_protocol::{ApiError, v1};
use flotilla_types::{ErrorCode, WorkName};
use tokio::time::Instant;

use super::{
    ConnectorActivity, ConnectorDescription, ConnectorOffset, REPLY_TIMEOUT, read_response,
};
use crate::ClientError;
use crate::administration::Admin;
use crate::core::Repeat;

/// A connector to create.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NewConnector {
    pub name: WorkName,
    pub properties: BTreeMap<String, String>,
    pub activity: ConnectorActivity,
    /// See [`Admin::set_connector_offset`]. If it is refused, the connector is not created.
    pub offset: Option<ConnectorOffset>,
    /// Only checks the properties.
    pub dry_run: bool,
}

impl NewConnector {
    pub fn new(name: WorkName, properties: BTreeMap<String, String>) -> Self {
        Self {
            name,
            properties,
            activity: ConnectorActivity::Running,
            offset: None,
            dry_run: false,
        }
    }
}

impl Admin {
    /// Creates a connector that can be paused from the start, or continue at an offset.
    pub async fn create_connector_with(
        &self,
        new: NewConnector,
    ) -> Result<ConnectorDescription, ClientError> {
        let name = &new.name;
        let request = v1::CreateConnectorRequest {
            name: name.to_string(),
            properties: new.properties,
            dry_run: new.dry_run,
            paused: new.activity != ConnectorActivity::Running,
            stopped: new.activity == ConnectorActivity::Stopped,
            offset: new.offset.as_ref().map(ConnectorOffset::to_message),
        };
        let is_paused = request.paused;
        let response = if new.offset.is_some() {
            let deadline = Instant::now() + 2 * REPLY_TIMEOUT;
            (self.core.call_until(deadline, Repeat::IfDefinite, request)).await?
        } else {
            self.core.call(Repeat::IfDefinite, request).await?
        };
        let mut created = read_response(response.connector)?;
        if new.dry_run {
            return Ok(created);
        }
        // A node of an earlier release has ignored the options.
        let lacks_offset = new.offset.is_some() && !response.is_offset_set;
        if (is_paused || lacks_offset) && !created.is_paused {
            created = self.stop_connector(name).await?;
        }
        if lacks_offset {
            let message = format!(
                "connector {name} was created and paused without its offset, because a node runs an earlier release: \
                 upgrade all nodes, then set the offset"
            );
            return Err(ApiError::new(ErrorCode::Internal, message).into());
        }
        Ok(created)
    }

    /// Pauses a connector, so that Kafka Connect's interface shows it as `STOPPED`.
    pub async fn stop_connector(
        &self,
        name: &WorkName,
    ) -> Result<ConnectorDescription, ClientError> {
        self.send_change(v1::AlterConnectorRequest {
            name: name.to_string(),
            paused: Some(true),
            stopped: true,
            ..v1::AlterConnectorRequest::default()
        })
        .await
    }

    /// Like [`Self::delete_connector`], but it also works while the database is down: a node drops the slot later.
    pub async fn delete_connector_now(&self, name: &WorkName) -> Result<String, ClientError> {
        self.send_deletion(v1::DeleteConnectorRequest {
            name: name.to_string(),
            force: false,
            drop_later: true,
        })
        .await
    }

    /// Drops the replication slot that a deleted connector has left. With `force`, forgets it if it cannot be dropped. Returns
    /// what was done in the database.
    pub async fn drop_kept_slot(
        &self,
        name: &WorkName,
        force: bool,
    ) -> Result<String, ClientError> {
        let name = name.to_string();
        let request = v1::DropKeptSlotRequest { name, force };
        let deadline = Instant::now() + 2 * REPLY_TIMEOUT;
        let response = self.core.call_until(deadline, Repeat::IfDefinite, request);
        Ok(response.await?.detail)
    }
}
