//! The HTTP port of a process: its services, their health, and its metrics. It has no authentication.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use flotilla_client::ServiceHealth;
use serde::Serialize;

use crate::ServiceType;
use crate::health_state::Health;
use crate::services::Services;

#[derive(Serialize)]
struct ServicesBody {
    services: Vec<ServiceBody>,
}

#[derive(Serialize)]
struct ServiceBody {
    r#type: String,
    status: &'static str,
    instances: Vec<InstanceBody>,
}

#[derive(Serialize)]
struct InstanceBody {
    id: String,
    version: String,
    endpoints: Vec<String>,
    /// Whether it runs in this process.
    local: bool,
    healthy: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

#[derive(Serialize)]
struct HealthBody {
    status: &'static str,
    services: BTreeMap<String, ServiceHealthBody>,
}

#[derive(Serialize)]
struct ServiceHealthBody {
    status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

pub(crate) fn routes(services: Arc<Services>) -> Router {
    Router::new()
        .route("/broker/services", get(list))
        .route("/broker/health", get(all_health))
        .route("/health", get(own_health))
        .route("/metrics", get(metrics))
        .with_state(services)
}

async fn list(State(services): State<Arc<Services>>) -> Json<ServicesBody> {
    let (mut health, (remote, reachable)) =
        tokio::join!(services.local_health(), services.remote());
    let own_id = &services.router.instance;
    let mut by_type: BTreeMap<ServiceType, Vec<InstanceBody>> = BTreeMap::new();
    for service in remote {
        let is_local = health.contains_key(&service.service);
        let others = service
            .instances
            .into_iter()
            .filter(|instance| !is_local || instance.id != *own_id);
        let others = others.map(|instance| {
            let error = reachable.clone().err().or(instance.error);
            let (version, endpoints) =
                (instance.description.version, instance.description.endpoints);
            InstanceBody {
                id: instance.id.to_string(),
                version,
                endpoints,
                local: false,
                healthy: error.is_none(),
                error,
            }
        });
        by_type.insert(service.service, others.collect());
    }
    for instance in services.local() {
        let service = instance.context.service_type();
        let error = health.remove(service).and_then(Result::err);
        let (version, endpoints) = (
            instance.service.version().to_owned(),
            instance.context.handlers.message_types(),
        );
        let body = InstanceBody {
            id: own_id.to_string(),
            version,
            endpoints,
            local: true,
            healthy: error.is_none(),
            error,
        };
        by_type.entry(service.clone()).or_default().insert(0, body);
    }
    let services = by_type.into_iter().map(|(service, instances)| {
        let healthy = instances.iter().filter(|instance| instance.healthy).count();
        ServiceBody {
            r#type: service.to_string(),
            status: ServiceHealth::of(healthy, instances.len()).as_str(),
            instances,
        }
    });
    Json(ServicesBody {
        services: services.collect(),
    })
}

async fn all_health(State(services): State<Arc<Services>>) -> Response {
    health_response(services.health_check().await)
}

async fn own_health(State(services): State<Arc<Services>>) -> Response {
    health_response(services.local_health().await)
}

fn health_response(health: BTreeMap<ServiceType, Health>) -> Response {
    let word = |is_healthy| {
        if is_healthy {
            ServiceHealth::Ok
        } else {
            ServiceHealth::Down
        }
        .as_str()
    };
    let is_healthy = health.values().all(Result::is_ok);
    let services = health.into_iter().map(|(service, health)| {
        (
            service.to_string(),
            ServiceHealthBody {
                status: word(health.is_ok()),
                error: health.err(),
            },
        )
    });
    let status = if is_healthy {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    (
        status,
        Json(HealthBody {
            status: word(is_healthy),
            services: services.collect(),
        }),
    )
        .into_response()
}

async fn metrics(State(services): State<Arc<Services>>) -> Response {
    match services.router.meters.text() {
        Ok(text) => ([(header::CONTENT_TYPE, prometheus::TEXT_FORMAT)], text).into_response(),
        Err(error) => (
            StatusCode::INTERNAL_SERVER_ERROR,
            format!("cannot write the metrics: {error}"),
        )
            .into_response(),
    }
}
