//! The calls about one service, which the leader of its coordinator handles.

use flotilla_protocol::services::inbox_topic;
use flotilla_protocol::{ApiError, v1};
use flotilla_raft::Coordinator;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::groups::services::{
    Instance, Service, ServiceCommand, ServiceRejection, Services,
};
use flotilla_state::groups::{CoordinatorCommand, CoordinatorOutcome};
use flotilla_state::metadata::FormatLevel;
use flotilla_types::limits::{SESSION_TIMEOUT_MS_MAX, SESSION_TIMEOUT_MS_MIN};
use flotilla_types::{ErrorCode, ServiceType};

use super::descriptions::{VersionRange, read_description, read_error, read_key, service_message};
use super::eviction::{Eviction, plan_eviction};
use super::inbox;
use super::service::RegistryService;
use crate::api::groups::UNCHECKED;
use crate::api::sessions::{Session, read_session_timeout};
use crate::core::audit::Change;
use crate::core::call::{Access, Audit, Call, CoordinatorCall, ToCoordinator};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;

/// From this format level on, an instance awaits its first check, and its id can have a colon.
const LEVEL: FormatLevel = FormatLevel::new(2);
/// Concurrent registrations can take the room that another one has made.
const EVICTIONS_MAX: usize = 64;

/// The sessions of all instances, with their leases in milliseconds.
pub(crate) fn leases(services: &Services) -> impl Iterator<Item = (Session, u32)> {
    let services = services
        .services()
        .filter(|(_, service)| !service.instances.is_empty());
    let services =
        services.filter_map(|(name, service)| Some((ServiceType::parse(name).ok()?, service)));
    services.flat_map(|(name, service)| {
        let instances = service.instances.iter();
        instances.map(move |(id, instance)| (session(&name, id, instance), instance.lease_ms))
    })
}

impl Call for v1::RegisterInstanceRequest {
    type Service = RegistryService;
    type Route = ToCoordinator;

    fn access(&self) -> Access<'_> {
        Access::Needs(
            AccessAction::Own,
            Resource::Service(type_of(self.lease.as_ref())),
        )
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl CoordinatorCall for v1::RegisterInstanceRequest {
    type Subject = ServiceType;
    const MAY_REPEAT: bool = true;

    fn subject(&self) -> &str {
        type_of(self.lease.as_ref())
    }

    async fn handle(
        self,
        registry: &RegistryService,
        coordinator: &Coordinator,
        service: ServiceType,
        _: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &registry.node;
        let lease_ms = read_session_timeout(self.lease_ms).map_err(|_| {
            errors::invalid(format!(
                "a lease lasts {SESSION_TIMEOUT_MS_MIN} to {SESSION_TIMEOUT_MS_MAX} ms, not {}",
                self.lease_ms
            ))
        })?;
        let key = read_key(self.lease)?;
        let instance = key.id.clone();
        let description = read_description(self.description)?;
        if instance.contains(':') {
            let required = node.require_level(LEVEL, "a colon in the id of an instance");
            // Clients would retry until their deadline.
            (required.await).map_err(|error| errors::invalid(error.message))?;
        }
        let has_check = description.check.is_some();
        let awaits_check = has_check && node.state().format_level() >= LEVEL;
        let command = ServiceCommand::Register {
            key,
            description,
            lease_ms,
            error: read_error(self.error),
            unchecked: awaits_check.then(|| UNCHECKED.to_owned()),
        };
        register(node, coordinator, &service, command).await?;
        if has_check {
            registry.has_new_check.notify_one();
        }
        tracing::info!(%service, instance, "an instance of a service is registered");
        Ok(v1::RegisterInstanceResponse { lease_ms })
    }
}

impl Call for v1::RenewInstanceRequest {
    type Service = RegistryService;
    type Route = ToCoordinator;

    const COUNTS_AS_REQUEST: bool = false;

    fn access(&self) -> Access<'_> {
        Access::Needs(
            AccessAction::Own,
            Resource::Service(type_of(self.lease.as_ref())),
        )
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl CoordinatorCall for v1::RenewInstanceRequest {
    type Subject = ServiceType;
    const MAY_REPEAT: bool = true;
    const ONLY_READS: bool = true;

    fn subject(&self) -> &str {
        type_of(self.lease.as_ref())
    }

    async fn handle(
        self,
        registry: &RegistryService,
        coordinator: &Coordinator,
        service: ServiceType,
        _: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &registry.node;
        let (key, error) = (read_key(self.lease)?, read_error(self.error));
        let known = coordinator.look(|state| {
            let instance = state.services().instance(service.as_str(), &key)?;
            Some((
                session(&service, &key.id, instance),
                instance.error == error,
            ))
        });
        let Some((session, has_same_health)) = known else {
            return Err(refusal(&ServiceRejection::UnknownInstance {
                service,
                id: key.id,
            }));
        };
        registry.sessions.note_heartbeat(coordinator, session);
        if !has_same_health {
            tracing::info!(%service, instance = key.id, error, "the health of an instance of a service has changed");
            propose(
                node,
                coordinator,
                &service,
                ServiceCommand::Report { key, error },
            )
            .await?;
        }
        Ok(v1::RenewInstanceResponse {})
    }
}

impl Call for v1::DeregisterInstanceRequest {
    type Service = RegistryService;
    type Route = ToCoordinator;

    const COUNTS_AS_REQUEST: bool = false;

    fn access(&self) -> Access<'_> {
        Access::Needs(
            AccessAction::Own,
            Resource::Service(type_of(self.lease.as_ref())),
        )
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl CoordinatorCall for v1::DeregisterInstanceRequest {
    type Subject = ServiceType;
    const MAY_REPEAT: bool = true;

    fn subject(&self) -> &str {
        type_of(self.lease.as_ref())
    }

    async fn handle(
        self,
        registry: &RegistryService,
        coordinator: &Coordinator,
        service: ServiceType,
        _: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &registry.node;
        let key = read_key(self.lease)?;
        let is_of_another = coordinator.look(|state| {
            let known = state.services().service(service.as_str());
            let instance = known.and_then(|known| known.instances.get(&key.id));
            instance.is_some_and(|instance| instance.registration_id != key.registration_id)
        });
        if is_of_another {
            let message = format!(
                "instance {} of service {service} is not removed, because it has another registration_id: use the one \
                 from its registration, or wait until its lease has ended",
                key.id
            );
            return Err(ApiError::new(ErrorCode::InstanceExists, message));
        }
        propose(
            node,
            coordinator,
            &service,
            ServiceCommand::Deregister { key },
        )
        .await?;
        Ok(v1::DeregisterInstanceResponse {})
    }
}

impl Call for v1::GetServiceRequest {
    type Service = RegistryService;
    type Route = ToCoordinator;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Describe, Resource::Service(&self.r#type))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl CoordinatorCall for v1::GetServiceRequest {
    type Subject = ServiceType;
    const MAY_REPEAT: bool = true;
    const ONLY_READS: bool = true;
    const READS_COPY: bool = true;

    fn subject(&self) -> &str {
        &self.r#type
    }

    async fn handle(
        self,
        _: &RegistryService,
        coordinator: &Coordinator,
        service: ServiceType,
        _: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let range = VersionRange::parse(&self.version_range)?;
        let name = service.as_str();
        let found =
            coordinator.look(|state| Some(service_message(name, state.services().service(name)?)));
        let found = found.ok_or_else(|| refusal(&ServiceRejection::UnknownService { service }))?;
        Ok(v1::GetServiceResponse {
            service: Some(range.select(found)),
        })
    }
}

impl Call for v1::DeleteServiceRequest {
    type Service = RegistryService;
    type Route = ToCoordinator;

    const IS_WRITE: bool = true;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Delete, Resource::Service(&self.r#type))
    }

    fn audit(&self) -> Audit {
        Audit::Entry(
            Change::new("DeleteService", Resource::Service(&self.r#type))
                .with("delete_messages", self.delete_messages),
        )
    }
}

impl CoordinatorCall for v1::DeleteServiceRequest {
    type Subject = ServiceType;
    const MAY_REPEAT: bool = false;

    fn subject(&self) -> &str {
        &self.r#type
    }

    async fn handle(
        self,
        registry: &RegistryService,
        coordinator: &Coordinator,
        service: ServiceType,
        _: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &registry.node;
        let had_inbox = node.state().topic_named(&inbox_topic(&service)).is_some();
        // The inbox is deleted first, so that the call can be repeated if this fails.
        let has_instances = |known: &Service| !known.instances.is_empty();
        if coordinator.look(|state| {
            state
                .services()
                .service(service.as_str())
                .map(has_instances)
        }) != Some(true)
        {
            if !self.delete_messages {
                inbox::refuse_messages(node, &service).await?;
            }
            inbox::delete(node, &service).await?;
        }
        match propose(node, coordinator, &service, ServiceCommand::Delete).await {
            // The type was evicted while its first message created the inbox.
            Err(error) if error.code == ErrorCode::UnknownService && had_inbox => {}
            outcome => outcome?,
        }
        tracing::info!(%service, "a service is deleted");
        Ok(v1::DeleteServiceResponse {})
    }
}

fn type_of(lease: Option<&v1::InstanceLease>) -> &str {
    lease.map_or("", |lease| &lease.r#type)
}

fn session(service: &ServiceType, id: &str, instance: &Instance) -> Session {
    Session::Instance {
        service: service.clone(),
        id: id.to_owned(),
        registered: instance.registered,
    }
}

/// Proposes a registration, and makes room for it if the coordinator is full.
async fn register(
    node: &Node,
    coordinator: &Coordinator,
    service: &ServiceType,
    command: ServiceCommand,
) -> Result<(), ApiError> {
    for _ in 0..EVICTIONS_MAX {
        let full = match propose(node, coordinator, service, command.clone()).await {
            Err(error) if error.code == ErrorCode::CoordinatorFull => error,
            outcome => return outcome,
        };
        node.catch_up().await?;
        let metadata = node.state();
        let unused = match coordinator.look(|state| plan_eviction(state.services(), &metadata)) {
            Eviction::Unnecessary => continue,
            Eviction::Impossible => return Err(full),
            Eviction::Of(unused) => unused,
        };
        match propose(node, coordinator, &unused, ServiceCommand::Delete).await {
            Ok(()) => {
                tracing::info!(service = %unused, "a service without instances is deleted, because its coordinator is full")
            }
            Err(error) => {
                tracing::debug!(service = %unused, %error, "cannot delete a service to make room: trying again")
            }
        }
    }
    propose(node, coordinator, service, command).await
}

pub(super) async fn propose(
    node: &Node,
    coordinator: &Coordinator,
    service: &ServiceType,
    command: ServiceCommand,
) -> Result<(), ApiError> {
    let command = CoordinatorCommand::Service {
        service: service.clone(),
        command,
        now: node.now(),
    };
    let outcome = coordinator.propose(&command).await;
    match outcome.map_err(|error| errors::from_propose(&error))? {
        CoordinatorOutcome::Service(outcome) => outcome.map_err(|rejection| refusal(&rejection)),
        outcome => {
            unreachable!("invariant: a command for a service has such an outcome, not {outcome:?}")
        }
    }
}

fn refusal(rejection: &ServiceRejection) -> ApiError {
    ApiError::new(rejection.code(), rejection.to_string())
}
