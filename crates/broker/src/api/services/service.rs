//! The `Services` service.

use std::sync::Arc;

use flotilla_protocol::v1;
use flotilla_protocol::v1::services_server::Services;
use tonic::{Request, Response, Status};

use super::list::list;
use crate::audit;
use crate::coordinators::{CoordinatorCall, serve};
use crate::node::Node;
use crate::origin::Origin;

const FEATURE: &str = "the registry of services";

pub(crate) struct RegistryService {
    node: Arc<Node>,
}

impl RegistryService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { node }
    }

    async fn serve<C: CoordinatorCall>(
        &self,
        request: Request<C>,
    ) -> Result<Response<C::Answer>, Status> {
        self.node.refuse_early(FEATURE).await?;
        serve(&self.node, request).await
    }
}

#[tonic::async_trait]
impl Services for RegistryService {
    async fn register_instance(
        &self,
        request: Request<v1::RegisterInstanceRequest>,
    ) -> Result<Response<v1::RegisterInstanceResponse>, Status> {
        self.serve(request).await
    }

    async fn renew_instance(
        &self,
        request: Request<v1::RenewInstanceRequest>,
    ) -> Result<Response<v1::RenewInstanceResponse>, Status> {
        self.serve(request).await
    }

    async fn deregister_instance(
        &self,
        request: Request<v1::DeregisterInstanceRequest>,
    ) -> Result<Response<v1::DeregisterInstanceResponse>, Status> {
        self.serve(request).await
    }

    async fn get_service(
        &self,
        request: Request<v1::GetServiceRequest>,
    ) -> Result<Response<v1::GetServiceResponse>, Status> {
        self.serve(request).await
    }

    async fn delete_service(
        &self,
        request: Request<v1::DeleteServiceRequest>,
    ) -> Result<Response<v1::DeleteServiceResponse>, Status> {
        audit::note(&request);
        self.serve(request).await
    }

    async fn list_services(
        &self,
        request: Request<v1::ListServicesRequest>,
    ) -> Result<Response<v1::ListServicesResponse>, Status> {
        let origin = Origin::of(&request, self.node.peers.cluster())?;
        self.node.refuse_early(FEATURE).await?;
        Ok(list(&self.node, request.into_inner(), &origin).await?)
    }
}
