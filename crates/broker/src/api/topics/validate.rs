//! Checks a change of a topic without making it.

use flotilla_protocol::v1::validate_topic_change_request::Change;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::metadata::MetadataCommand;
use flotilla_types::TopicName;

use super::order_warnings::order_warnings;
use super::service::TopicService;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::errors;
use crate::core::origin::Origin;

impl Call for v1::ValidateTopicChangeRequest {
    type Service = TopicService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        match &self.change {
            Some(Change::Create(request)) => request.access(),
            Some(Change::Alter(request)) => request.access(),
            Some(Change::AddPartitions(request)) => request.access(),
            None => Access::Anyone,
        }
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl TopicService {
    /// The command that creates the topic, if the metadata group would accept it now.
    pub(crate) async fn checked_creation(
        &self,
        request: v1::CreateTopicRequest,
    ) -> Result<MetadataCommand, ApiError> {
        let (command, _) = self.creation(request).await?;
        self.rehearse(&command)?;
        Ok(command)
    }
}

impl LocalCall for v1::ValidateTopicChangeRequest {
    async fn handle(
        self,
        service: &TopicService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let change = self.change;
        let change = change.ok_or_else(|| errors::invalid("the request has no change: set one"))?;
        service.node().catch_up().await?;
        let command = match change {
            Change::Create(request) => service.creation(request).await?.0,
            Change::Alter(request) => service.alteration(request).await?.0,
            Change::AddPartitions(request) => MetadataCommand::AddPartitions {
                name: TopicName::parse(&request.name)?,
                total: request.partitions,
            },
        };
        service.node().allow_topic_settings(&origin, &command)?;
        service.rehearse(&command)?;
        let warnings = match &command {
            MetadataCommand::AddPartitions { name, total } => {
                order_warnings(&service.node().state(), name, *total)
            }
            _ => Vec::new(),
        };
        Ok(v1::ValidateTopicChangeResponse { warnings })
    }
}
