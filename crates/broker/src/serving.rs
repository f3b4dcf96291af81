//! The routes of each port with their middleware, the settings of the servers, and the health service.

use std::sync::Arc;
use std::time::Duration;

use flotilla_net::memory::budget;
use flotilla_protocol::limits::{
    GRPC_FRAME_BYTES, GRPC_KEEPALIVE_INTERVAL_MS, GRPC_KEEPALIVE_TIMEOUT_MS,
    GRPC_STREAM_WINDOW_BYTES,
};
use flotilla_protocol::v1;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic_health::ServingStatus;
use tonic_health::pb::health_server::HealthServer;
use tonic_health::server::{HealthReporter, HealthService};

use crate::api::Api;
use crate::core::audit::{self, AuditLog};
use crate::core::auth;
use crate::core::memory;
use crate::core::node::Node;
use crate::core::quotas;
use crate::core::status_layer::{self, Callers};
use crate::expected_cluster::check_expected_cluster;
use crate::limits::GRPC_CONCURRENT_STREAMS_MAX;
use crate::registry::{self, Audience, add_services};

/// Maximum number of concurrent streams from another node. Each stream of each of its clients may need one for
/// every partition that is forwarded.
const PEER_CONCURRENT_STREAMS_MAX: u32 = 65_536;

/// A server for [`Broker::public_routes`](crate::Broker::public_routes).
pub fn public_server() -> Server {
    server().max_concurrent_streams(GRPC_CONCURRENT_STREAMS_MAX)
}

/// A server for [`Broker::peer_routes`](crate::Broker::peer_routes).
pub fn peer_server() -> Server {
    server().max_concurrent_streams(PEER_CONCURRENT_STREAMS_MAX)
}

fn server() -> Server {
    let keepalive_interval = Duration::from_millis(GRPC_KEEPALIVE_INTERVAL_MS);
    let keepalive_timeout = Duration::from_millis(GRPC_KEEPALIVE_TIMEOUT_MS);
    Server::builder()
        .tcp_nodelay(true)
        .max_frame_size(budget().window_bytes(GRPC_FRAME_BYTES))
        .initial_stream_window_size(budget().window_bytes(GRPC_STREAM_WINDOW_BYTES))
        .initial_connection_window_size(memory::connection_window_bytes())
        .http2_keepalive_interval(Some(keepalive_interval))
        .http2_keepalive_timeout(Some(keepalive_timeout))
}

pub(crate) fn public_routes(
    api: &Api,
    audit_log: Option<&Arc<AuditLog>>,
    health: &Health,
) -> Routes {
    let descriptors = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(v1::FILE_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let invariant = "invariant: the descriptors were generated with this program";
    let services = audit::through(client_services(api), audit_log);
    let services = memory::for_clients(services, &api.node);
    let services = quotas::layer::for_clients(services, &api.node, registry::free_calls());
    let services = match &api.node.authenticator {
        Some(authenticator) => auth::authenticate_clients(services, authenticator),
        None => services,
    };
    let services = services
        .add_service(health.service())
        .add_service(descriptors().build_v1().expect(invariant))
        // Python's reflection library and older command-line tools support only this version.
        .add_service(descriptors().build_v1alpha().expect(invariant));
    let services = match &api.node.authenticator {
        Some(_) => auth::limit_open_calls(services),
        None => services,
    };
    let services = check_expected_cluster(services, &api.node);
    status_layer::through(services, Callers::Clients).prepare()
}

pub(crate) fn local_routes(api: &Api, audit_log: Option<&Arc<AuditLog>>) -> Routes {
    let services = audit::through(interface_services(api), audit_log);
    status_layer::through(services, Callers::Gateway).prepare()
}

pub(crate) fn interface_routes(api: &Api, audit_log: Option<&Arc<AuditLog>>) -> Routes {
    let services = audit::through(interface_services(api), audit_log);
    let services = quotas::layer::for_interfaces(services, &api.node);
    status_layer::through(services, Callers::Gateway).prepare()
}

pub(crate) fn peer_routes(api: &Api) -> Routes {
    let services = auth::accept_forwarded_callers(interface_services(api));
    let services = add_services(services, Audience::Nodes, api);
    let services = memory::for_peers(services);
    status_layer::through(services, Callers::Nodes).prepare()
}

/// The services for the interfaces of this node, and for the calls that other nodes forward.
fn interface_services(api: &Api) -> Routes {
    add_services(client_services(api), Audience::Interfaces, api)
}

fn client_services(api: &Api) -> Routes {
    add_services(Routes::default(), Audience::Clients, api)
}

/// The state that the health service reports, for the node and for each service.
#[derive(Clone, Default)]
pub(crate) struct Health {
    reporter: HealthReporter,
}

impl Health {
    fn service(&self) -> HealthServer<HealthService> {
        HealthServer::new(HealthService::from_health_reporter(self.reporter.clone()))
    }

    async fn report(&self, status: ServingStatus) {
        // The empty name stands for the node.
        for service in [""].into_iter().chain(registry::public_names()) {
            self.reporter.set_service_status(service, status).await;
        }
    }
}

/// Reports "serving" from the time when the node has joined until it stops.
pub(crate) async fn report_health(node: Arc<Node>, health: Health) {
    health.report(ServingStatus::NotServing).await;
    let mut joined = node.joined.subscribe();
    tokio::select! {
        () = node.stop.cancelled() => return,
        // The sender lives in the node.
        _ = joined.wait_for(|joined| *joined) => {}
    }
    health.report(ServingStatus::Serving).await;
    node.stop.cancelled().await;
    health.report(ServingStatus::NotServing).await;
}
