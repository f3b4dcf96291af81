//! Errors of the library.

use std::any::Any;
use std::io;
use std::time::Duration;

use flotilla_client::{ClientError, ErrorCode, ErrorReason, ServiceError, ServiceType};
use flotilla_types::NameError;

/// An error of a service or of its handler.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Why a service was not added to a broker.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RegisterError {
    #[error("cannot register service {name:?}")]
    Name {
        name: String,
        #[source]
        source: NameError,
    },
    #[error(
        "the version {version:?} of service {service} is not a semantic version: write three numbers, such as 1.4.2"
    )]
    Version {
        service: ServiceType,
        version: String,
    },
    #[error(
        "this process already has a service of the type {0}: run a second instance in another process"
    )]
    Exists(ServiceType),
    #[error(
        "cannot register service {0}, because the broker was already started: register all services first"
    )]
    Started(ServiceType),
    #[error("cannot create {name}")]
    Constructor {
        name: &'static str,
        #[source]
        source: BoxError,
    },
}

/// Why a broker has not started, or not stopped cleanly.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LifecycleError {
    #[error("the broker was already started: create another one")]
    Started,
    #[error("the dependencies of the services have a cycle, {}: remove one of them", .0.join(" -> "))]
    Cycle(Vec<String>),
    #[error(
        "service {service} depends on {dependency}, which is not in this process: register it, or configure a cluster"
    )]
    Dependency { service: String, dependency: String },
    #[error("cannot listen on {address}, which {setting} names")]
    Listen {
        setting: &'static str,
        address: String,
        #[source]
        source: io::Error,
    },
    #[error("other processes cannot reach the address {0}: set server.advertised_host")]
    Unreachable(String),
    #[error("cannot register service {service} in the cluster")]
    Cluster {
        service: ServiceType,
        #[source]
        source: Box<ClientError>,
    },
    #[error("service {service} has not started")]
    Start {
        service: ServiceType,
        #[source]
        source: BoxError,
    },
    #[error("service {service} has not stopped cleanly")]
    Stop {
        service: ServiceType,
        #[source]
        source: BoxError,
    },
}

/// Why a message was not sent, or a call has no result.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CallError {
    /// The service has replied with an error.
    #[error("service {service} has replied with an error")]
    Service {
        service: ServiceType,
        #[source]
        source: ServiceError,
    },
    #[error("there is no service of the type {0}: no instance of it was ever registered")]
    UnknownService(ServiceType),
    /// Without a cluster, only a service that is starting or running accepts messages.
    #[error("service {0} is not running in this process")]
    NotRunning(ServiceType),
    /// The request may have been handled.
    #[error("service {service} has not replied within {} ms", .waited.as_millis())]
    Timeout {
        service: ServiceType,
        waited: Duration,
        #[source]
        source: Option<Box<ClientError>>,
    },
    #[error("cannot reach service {service} through the cluster")]
    Cluster {
        service: ServiceType,
        #[source]
        source: Box<ClientError>,
    },
    #[error("the direct call of service {service} has failed")]
    Direct {
        service: ServiceType,
        #[source]
        source: Box<tonic::Status>,
    },
    #[error(transparent)]
    Name(#[from] NameError),
    #[error("the payload cannot be written as JSON")]
    Payload(#[from] serde_json::Error),
    /// Every instance that could handle the request is unhealthy.
    #[error("service {service} is unhealthy")]
    Unhealthy {
        service: ServiceType,
        #[source]
        source: BoxError,
    },
}

impl CallError {
    /// The error with which the service has replied, if it has.
    pub const fn service_error(&self) -> Option<&ServiceError> {
        match self {
            Self::Service { source, .. } => Some(source),
            _ => None,
        }
    }

    pub(crate) fn of_cluster(service: ServiceType, error: ClientError) -> Self {
        match error.code() {
            ErrorCode::UnknownService => Self::UnknownService(service),
            _ if error.reason() == Some(ErrorReason::NoHealthyInstance) => Self::Unhealthy {
                service,
                source: Box::new(error),
            },
            _ => Self::Cluster {
                service,
                source: Box::new(error),
            },
        }
    }
}

/// Turns a panic in the code of a service into an error.
fn of_panic(panic: &(dyn Any + Send)) -> BoxError {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
    format!("it has panicked: {}", text.unwrap_or("without a message")).into()
}

/// Runs code of a service, which may panic or hang.
pub(crate) async fn guarded<T>(
    timeout: Duration,
    code: impl Future<Output = Result<T, BoxError>>,
) -> Result<T, BoxError> {
    let caught = futures::FutureExt::catch_unwind(std::panic::AssertUnwindSafe(code));
    match tokio::time::timeout(timeout, caught).await {
        Ok(Ok(result)) => result,
        Ok(Err(panic)) => Err(of_panic(panic.as_ref())),
        Err(_) => Err(Box::new(TimedOut(timeout))),
    }
}

#[derive(Debug, thiserror::Error)]
#[error("it has not returned within {} ms", .0.as_millis())]
pub(crate) struct TimedOut(pub(crate) Duration);

/// An error with all of its causes.
pub(crate) fn described(error: &BoxError) -> String {
    flotilla_types::ErrorChain(error.as_ref()).to_string()
}
