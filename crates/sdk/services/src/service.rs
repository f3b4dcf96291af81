//! The trait that services implement.

use std::any::Any;

use tonic::service::RoutesBuilder;

use crate::{BoxError, Context, async_trait};

/// A service that a [`Broker`](crate::Broker) starts, monitors and stops.
#[async_trait]
pub trait Service: Any + Send + Sync {
    /// The name that all instances of the service share, such as `auth`: 1 to 200 of `A-Z a-z 0-9 . _ -`.
    fn service_type(&self) -> &str;

    /// Prepares the service, and adds its handlers with [`Context::handle`]. Messages arrive after it has returned, and
    /// [`health`](Self::health) has passed.
    async fn start(&self, context: &Context) -> Result<(), BoxError>;

    /// Called after the last handler has ended.
    async fn stop(&self) -> Result<(), BoxError> {
        Ok(())
    }

    /// Checks what the service depends on, such as its database. It is called every 2 seconds, after a handler has failed, and
    /// before a message becomes a dead letter, with a timeout of 2 seconds. While it fails, this instance gets no messages or calls.
    async fn health(&self) -> Result<(), BoxError> {
        Ok(())
    }

    /// A semantic version.
    fn version(&self) -> &str {
        "0.0.0"
    }

    /// The types of the services that start before this one and stop after it, if they are in the same process.
    fn dependencies(&self) -> &[&str] {
        &[]
    }

    /// Adds tonic services to the gRPC server that all services of the process share. Called after `start`.
    fn mount(&self, _routes: &mut RoutesBuilder) {}
}
