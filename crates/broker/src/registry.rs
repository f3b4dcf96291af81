//! The list of all gRPC services. Routes and health are derived from it. The calls of each service come from `proto/`.

use std::sync::Arc;

use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::{CallVisitor, Method, v1};
use tonic::service::Routes;

use crate::api::Api;
use crate::api::access::AccessService;
use crate::api::connectors::ConnectorService;
use crate::api::kafka_admin::KafkaAdminService;
use crate::api::manifests::{ManifestParts, ManifestService};
use crate::api::metadata::MetadataLinkService;
use crate::api::owners::OwnerService;
use crate::api::producers::ProducerService;
use crate::api::public_transactions::PublicTransactionService;
use crate::api::quotas::QuotaService;
use crate::api::records::{FetchService, FetchStream, ProduceStream};
use crate::api::recoveries::RecoveryService;
use crate::api::replicas::ReplicaService;
use crate::api::schemas::SchemaService;
use crate::api::subscriptions::SubscriptionService;
use crate::api::topics::TopicService;
use crate::core::call::{Call, GrpcService};

/// Who can reach a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    /// Clients, the other interfaces of this process, and other nodes. The health service reports it.
    Clients,
    /// The other interfaces of this process, and other nodes that forward their calls.
    Interfaces,
    /// Only other nodes.
    Nodes,
}

struct Registration {
    name: &'static str,
    audience: Audience,
    add_to: fn(Routes, &Api) -> Routes,
    find_free_calls: fn(&mut FreeCalls),
}

#[derive(Default)]
struct FreeCalls(Vec<Method>);

/// Adds the services for this audience.
pub(crate) fn add_services(routes: Routes, audience: Audience, api: &Api) -> Routes {
    let services = SERVICES.iter().filter(|one| one.audience == audience);
    services.fold(routes, |routes, service| (service.add_to)(routes, api))
}

/// The full names of the services for clients.
pub(crate) fn public_names() -> impl Iterator<Item = &'static str> {
    let public = SERVICES
        .iter()
        .filter(|one| one.audience == Audience::Clients);
    public.map(|service| service.name)
}

/// The calls that do not count against the quota on requests.
pub(crate) fn free_calls() -> Vec<Method> {
    let mut found = FreeCalls::default();
    for service in SERVICES {
        (service.find_free_calls)(&mut found);
    }
    found.0
}

impl<C: Call> CallVisitor<C> for FreeCalls {
    fn visit(&mut self) {
        if !C::COUNTS_AS_REQUEST {
            self.0.push(C::METHOD);
        }
    }
}

/// Each row has the audience, the unary calls of the service, its call with a stream, and the state that the handlers get. The
/// expression for the state is evaluated once for each port.
macro_rules! services {
    (|$api:ident| $($audience:ident: $package:ident::$calls:ident $(and $stream:ty)? => $state:expr;)*) => {
        &[$(Registration {
            name: $package::$calls::SERVICE,
            audience: Audience::$audience,
            add_to: |routes, $api| {
                let mut service = GrpcService::new($state);
                $package::$calls::visit_all(&mut service);
                $(service.add_streaming::<$stream>();)?
                service.add_to(routes, $package::$calls::SERVICE)
            },
            find_free_calls: $package::$calls::visit_all,
        }),*]
    };
}

const SERVICES: &[Registration] = services! { |api|
    Clients: v1::produce_calls and ProduceStream => Arc::new(api.produce.clone());
    Clients: v1::fetch_calls and FetchStream => Arc::new(FetchService::new(api.node.clone()));
    Clients: v1::producers_calls => Arc::new(ProducerService::new(api.node.clone()));
    Clients: v1::topic_admin_calls => Arc::new(TopicService::new(api.node.clone()));
    Clients: v1::replica_admin_calls => Arc::new(ReplicaService::new(api.node.clone()));
    Clients: v1::metadata_calls => api.metadata.clone();
    Clients: v1::consumer_groups_calls => api.groups.clone();
    Clients: v1::transactions_calls => Arc::new(PublicTransactionService::new(api.node.clone(), api.transactions.clone(), api.produce.clone()));
    Clients: v1::jobs_calls => api.jobs.clone();
    Clients: v1::cluster_admin_calls => api.cluster.clone();
    Clients: v1::schema_admin_calls => Arc::new(SchemaService::new(api.node.clone()));
    Clients: v1::subjects_calls => api.subjects.clone();
    Clients: v1::quotas_calls => Arc::new(QuotaService::new(api.node.clone()));
    Clients: v1::archive_calls => api.archive.clone();
    Clients: v1::backups_calls => api.backups.clone();
    Clients: v1::recoveries_calls => Arc::new(RecoveryService::new(api.node.clone()));
    Clients: v1::manifests_calls and ManifestParts => Arc::new(ManifestService::new(api.node.clone(), api.jobs.clone()));
    Clients: v1::access_calls => Arc::new(AccessService::new(api.node.clone()));
    Clients: v1::subscriptions_calls => Arc::new(SubscriptionService::new(api.node.clone(), api.jobs.clone()));
    Clients: v1::queues_calls => api.queues.clone();
    Clients: v1::connectors_calls => Arc::new(ConnectorService::new(api.node.clone(), api.jobs.clone()));
    Clients: v1::verifications_calls => Arc::new(ConnectorService::new(api.node.clone(), api.jobs.clone()));
    Clients: v1::owners_calls => Arc::new(OwnerService::new(api.node.clone()));
    Clients: v1::scheduled_messages_calls => api.scheduled.clone();
    Clients: v1::services_calls => api.registry.clone();
    Clients: v1::service_messages_calls => api.messaging.clone();
    Interfaces: internal::kafka_admin_calls => Arc::new(KafkaAdminService::new(api.node.clone()));
    Interfaces: internal::kafka_groups_calls => api.groups.clone();
    Interfaces: internal::kafka_transactions_calls => api.transactions.clone();
    Interfaces: internal::share_groups_calls => api.share_groups.clone();
    Interfaces: internal::queue_watch_calls => api.queues.clone();
    Nodes: internal::queue_link_calls => api.queues.clone();
    Nodes: internal::marker_link_calls => Arc::new(ProducerService::new(api.node.clone()));
    Nodes: internal::quota_link_calls => Arc::new(QuotaService::new(api.node.clone()));
    Nodes: internal::archive_link_calls => api.backups.clone();
    Nodes: internal::schedule_link_calls => api.scheduled.clone();
    Nodes: internal::transaction_link_calls => api.transactions.clone();
    Nodes: internal::metadata_link_calls => Arc::new(MetadataLinkService::new(api.node.clone()));
};

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use flotilla_protocol::Rpc;
    use futures::StreamExt;
    use tonic_reflection::pb::v1::ServerReflectionRequest;
    use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
    use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
    use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;

    use super::*;

    /// Instances of services implement this one, not nodes.
    const DIRECT_CALLS: &str = "flotilla.v1.DirectCalls";

    #[tokio::test]
    async fn public_services_match_the_proto_files() {
        let reflection = tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(v1::FILE_DESCRIPTOR_SET)
            .include_reflection_service(false)
            .build_v1()
            .unwrap();
        let request = ServerReflectionRequest {
            host: String::new(),
            message_request: Some(MessageRequest::ListServices(String::new())),
        };
        let mut client = ServerReflectionClient::new(reflection);
        let responses = client.server_reflection_info(futures::stream::iter([request]));
        let mut responses = responses.await.unwrap().into_inner();
        let response = responses.next().await.unwrap().unwrap();
        let Some(MessageResponse::ListServicesResponse(list)) = response.message_response else {
            panic!("expected a list of services");
        };

        let declared: BTreeSet<_> = list.service.iter().map(|one| one.name.as_str()).collect();
        let registered: BTreeSet<_> = public_names().chain([DIRECT_CALLS]).collect();
        assert_eq!(registered, declared);
    }

    #[test]
    fn calls_that_keep_a_session_are_free() {
        let free = free_calls();
        assert!(free.contains(&v1::HeartbeatRequest::METHOD));
        assert!(free.contains(&v1::RenewJobRequest::METHOD));
        assert!(!free.contains(&v1::ProduceRequest::METHOD));
    }
}
