//! The `Connectors` service.

use std::sync::Arc;

use flotilla_protocol::v1::connectors_server::Connectors;
use flotilla_protocol::{ApiError, connector_progress_topic, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::WorkKind;
use flotilla_types::{ErrorCode, PrincipalKind, Timestamp, WorkName};
use tonic::{Request, Response, Status};

use super::change::unknown;
use super::{messages, questions, topics, work_id};
use crate::audit;
use crate::node::Node;
use crate::origin::Origin;

pub(crate) struct ConnectorService {
    node: Arc<Node>,
}

impl ConnectorService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { node }
    }

    /// Returns a connector from the metadata, without its state.
    fn find(&self, name: &WorkName) -> Result<v1::Connector, ApiError> {
        let (id, state) = (work_id(name.clone()), self.node.state());
        let work = state.work().get(&id).ok_or_else(|| unknown(name))?;
        Ok(messages::connector(&id, work, false))
    }

    /// Returns the connectors that the caller may see, without their state.
    fn list(&self, origin: &Origin, names: &[String], sealed: bool) -> Vec<v1::Connector> {
        let state = self.node.state();
        let listed = state.work().of_kind(WorkKind::Connector).filter(|(id, _)| {
            let name = id.name.as_str();
            let is_named = names.is_empty() || names.iter().any(|one| one == name);
            is_named && self.node.sees(origin, Resource::Job(name))
        });
        listed
            .map(|(id, work)| messages::connector(id, work, sealed))
            .collect()
    }

    /// What a connector would be after its creation.
    fn rehearse(
        &self,
        name: &WorkName,
        request: v1::CreateConnectorRequest,
        origin: &Origin,
    ) -> Result<v1::Connector, ApiError> {
        topics::refuse_existing(&self.node.state(), name)?;
        Ok(v1::Connector {
            name: name.to_string(),
            warnings: messages::check(name, &request.properties)?,
            properties: request.properties,
            creator: origin.caller().to_string(),
            created_at_ms: Timestamp::as_millis(self.node.now()),
            ..v1::Connector::default()
        })
    }
}

#[tonic::async_trait]
impl Connectors for ConnectorService {
    async fn create_connector(
        &self,
        request: Request<v1::CreateConnectorRequest>,
    ) -> Result<Response<v1::CreateConnectorResponse>, Status> {
        audit::note(&request);
        let job = Resource::Job(&request.get_ref().name);
        let origin = self.node.admit(&request, AccessAction::Create, job)?;
        let request = request.into_inner();
        let name = messages::read_name(&request.name)?;
        let connector = if request.dry_run {
            self.rehearse(&name, request, &origin)?
        } else {
            self.node
                .create_connector(&name, request.properties, &origin)
                .await?;
            self.find(&name)?
        };
        Ok(Response::new(v1::CreateConnectorResponse {
            connector: Some(connector),
        }))
    }

    async fn alter_connector(
        &self,
        request: Request<v1::AlterConnectorRequest>,
    ) -> Result<Response<v1::AlterConnectorResponse>, Status> {
        audit::note(&request);
        let job = Resource::Job(&request.get_ref().name);
        self.node.admit(&request, AccessAction::Alter, job)?;
        let name = messages::read_name(&request.get_ref().name)?;
        self.node
            .alter_connector(request.into_inner(), &name)
            .await?;
        let connector = Some(self.find(&name)?);
        Ok(Response::new(v1::AlterConnectorResponse { connector }))
    }

    async fn delete_connector(
        &self,
        request: Request<v1::DeleteConnectorRequest>,
    ) -> Result<Response<v1::DeleteConnectorResponse>, Status> {
        audit::note(&request);
        let job = Resource::Job(&request.get_ref().name);
        let origin = self.node.admit(&request, AccessAction::Delete, job)?;
        let name = messages::read_name(&request.get_ref().name)?;
        let detail = self
            .node
            .delete_connector(&name, request.get_ref().force)
            .await?;
        tracing::info!(connector = %name, by = %origin.caller(), detail, "connector deleted");
        Ok(Response::new(v1::DeleteConnectorResponse { detail }))
    }

    async fn list_connectors(
        &self,
        request: Request<v1::ListConnectorsRequest>,
    ) -> Result<Response<v1::ListConnectorsResponse>, Status> {
        let origin = Origin::of(&request, self.node.peers.cluster())?;
        self.node.refuse_when_stopping()?;
        self.node.catch_up().await?;
        let mut connectors = self.list(&origin, &request.get_ref().names, false);
        if !connectors.is_empty() {
            let mut states = self
                .node
                .work_states(v1::ConnectorState::from_bytes)
                .await?;
            for connector in &mut connectors {
                let name = messages::read_name(&connector.name)?;
                connector.state = states.remove(connector_progress_topic(&name).as_str());
            }
        }
        Ok(Response::new(v1::ListConnectorsResponse { connectors }))
    }

    async fn request_connector(
        &self,
        request: Request<v1::RequestConnectorRequest>,
    ) -> Result<Response<v1::RequestConnectorResponse>, Status> {
        audit::note(&request);
        let job = Resource::Job(&request.get_ref().name);
        let origin = self.node.admit(&request, AccessAction::Alter, job)?;
        let request = request.into_inner();
        let name = messages::read_name(&request.name)?;
        let text = messages::write_request(&request.request.unwrap_or_default())?;
        let id = work_id(name);
        let number = self.node.request_work(id, &text, &origin).await?;
        Ok(Response::new(v1::RequestConnectorResponse { number }))
    }

    async fn finish_connector_request(
        &self,
        request: Request<v1::FinishConnectorRequestRequest>,
    ) -> Result<Response<v1::FinishConnectorRequestResponse>, Status> {
        let job = Resource::Job(&request.get_ref().name);
        self.node.admit(&request, AccessAction::Alter, job)?;
        let request = request.into_inner();
        let id = work_id(messages::read_name(&request.name)?);
        self.node.finish_request(id, request.number).await?;
        Ok(Response::new(v1::FinishConnectorRequestResponse {}))
    }

    async fn watch_connectors(
        &self,
        request: Request<v1::WatchConnectorsRequest>,
    ) -> Result<Response<v1::WatchConnectorsResponse>, Status> {
        let origin = Origin::of(&request, self.node.peers.cluster())?;
        self.node.refuse_when_stopping()?;
        let request = request.into_inner();
        if request.sealed_secrets && origin.caller().kind() != PrincipalKind::Node {
            let message = "only nodes get the secrets of connectors";
            return Err(ApiError::new(ErrorCode::PermissionDenied, message).into());
        }
        let node = &self.node;
        node.wait_for_work(request.known_version, request.max_wait_ms)
            .await;
        Ok(Response::new(v1::WatchConnectorsResponse {
            version: self.node.state().work().version(),
            connectors: self.list(&origin, &[], request.sealed_secrets),
        }))
    }

    async fn diagnose_connector(
        &self,
        request: Request<v1::DiagnoseConnectorRequest>,
    ) -> Result<Response<v1::DiagnoseConnectorResponse>, Status> {
        let job = Resource::Job(&request.get_ref().name);
        self.node.admit(&request, AccessAction::Alter, job)?;
        let name = messages::read_name(&request.get_ref().name)?;
        self.find(&name)?;
        Ok(Response::new(questions::diagnose(&self.node, &name).await?))
    }
}
