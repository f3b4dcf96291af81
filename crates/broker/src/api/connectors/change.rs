//! Creates, changes and deletes connectors.

use std::sync::Arc;

use flotilla_cdc_config::Properties;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::metadata::{MetadataCommand, MetadataState, WorkCommand};
use flotilla_types::{ErrorCode, WorkName};
use tokio::time::Instant;

use super::messages::{Config, check};
use super::secrets::seal;
use super::{questions, topics, work_id};
use crate::node::Node;
use crate::origin::Origin;
use crate::work::CHANGE_LIMIT;

impl Node {
    pub(super) async fn create_connector(
        &self,
        name: &WorkName,
        properties: Properties,
        origin: &Origin,
    ) -> Result<(), ApiError> {
        check(name, &properties)?;
        let keys = self.config.secret_keys.as_ref();
        let config = Config {
            properties: seal(keys, name, properties, &Properties::new())?,
            is_paused: false,
        };
        let create = WorkCommand::Create {
            id: work_id(name.clone()),
            config: config.into_entries(),
            creator: origin.caller().to_string(),
            now: self.now(),
        };
        let replication_factor = self.default_replication_factor();
        let topics = |state: &MetadataState| topics::to_create(state, name, replication_factor);
        let proposed = self.change_with_topics(&create, topics).await?;
        self.see(&proposed).await;
        tracing::info!(connector = %name, by = %origin.caller(), "connector created");
        Ok(())
    }

    pub(super) async fn alter_connector(
        &self,
        request: v1::AlterConnectorRequest,
        name: &WorkName,
    ) -> Result<(), ApiError> {
        self.catch_up().await?;
        let state = self.state();
        let id = work_id(name.clone());
        let work = state.work().get(&id).ok_or_else(|| unknown(name))?;
        let present = Config::read(work);
        let mut properties = if request.replace {
            Properties::new()
        } else {
            present.properties.clone()
        };
        for key in &request.reset {
            properties.remove(key);
        }
        properties.extend(request.set);
        check(name, &properties)?;
        let keys = self.config.secret_keys.as_ref();
        let config = Config {
            properties: seal(keys, name, properties, &present.properties)?,
            is_paused: request.paused.unwrap_or(present.is_paused),
        };
        if config == present {
            // Programs repeat the same configuration. The capture must not start again each time.
            return Ok(());
        }
        let command = MetadataCommand::Work(WorkCommand::Configure {
            id,
            version: work.version,
            config: config.into_entries(),
        });
        let proposed = self
            .propose(&command, Instant::now() + CHANGE_LIMIT)
            .await?;
        self.see(&proposed).await;
        tracing::info!(connector = %name, "connector altered");
        Ok(())
    }

    pub(super) async fn delete_connector(
        self: &Arc<Self>,
        name: &WorkName,
        force: bool,
    ) -> Result<String, ApiError> {
        self.catch_up().await?;
        if self.state().work().get(&work_id(name.clone())).is_none() {
            return Err(unknown(name));
        }
        let detail = match self.drop_slot(name).await {
            Err(error) if force => {
                format!("the replication slot may be left: {}", error.message)
            }
            dropped => dropped?,
        };
        let topics = |state: &MetadataState| Ok(topics::to_delete(state, name));
        let id = work_id(name.clone());
        let proposed = self
            .change_with_topics(&WorkCommand::Delete { id }, topics)
            .await?;
        self.see(&proposed).await;
        Ok(detail)
    }

    /// Drops the replication slot of a connector that will be deleted. Returns what happened.
    pub(crate) async fn drop_slot(self: &Arc<Self>, name: &WorkName) -> Result<String, ApiError> {
        questions::drop_slot(self, name).await.map_err(|error| {
            let message = format!(
                "connector {name} is not deleted, because its replication slot could not be dropped: {}. Delete it \
                 with force to leave the slot in the database",
                error.message
            );
            ApiError::new(error.code, message)
        })
    }
}

pub(super) fn unknown(name: &WorkName) -> ApiError {
    ApiError::new(
        ErrorCode::UnknownConnector,
        format!("there is no connector {name}"),
    )
}
