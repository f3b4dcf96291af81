//! Services that find each other and talk through Flotilla: a registry, a lifecycle and a message router in your process.
//!
//! ```no_run
//! use flotilla_services::{BoxError, Broker, Config, Context, JsonPayload, Message, Service, async_trait};
//!
//! struct Profile;
//!
//! #[async_trait]
//! impl Service for Profile {
//!     fn service_type(&self) -> &str {
//!         "profile"
//!     }
//!
//!     async fn start(&self, context: &Context) -> Result<(), BoxError> {
//!         context.handle("user.created", |message: Message| async move {
//!             let name: String = message.parse()?;
//!             tracing::info!(name, "creating a profile");
//!             Ok(())
//!         });
//!         Ok(())
//!     }
//! }
//!
//! # async fn example() -> Result<(), BoxError> {
//! let broker = Broker::new(Config::load("config.yaml")?)?;
//! broker.register_service(Profile)?;
//! broker.start().await?;
//! broker.send_message(Message::json("profile", "user.created", &"ada")?).await?;
//! broker.stop().await?;
//! # Ok(()) }
//! ```
//!
//! ```text
//!   Broker ── lifecycle ── instances ── handlers ◄── receiving ◄── inbox: a topic, or a queue without a cluster
//!     │                        │            ▲
//!     │                     Context         └── direct_server ◄── direct::channel of another process
//!     └────────── router ◄─────┘
//! ```
//!
//! With a cluster in the [`Config`], every message passes through it, also between two services of one process. Without one,
//! messages are only in memory. The crate uses the public API of the cluster, and does not depend on the broker.

mod broker;
mod config;
mod context;
mod direct;
mod direct_server;
mod error;
mod factory;
mod handlers;
mod health;
mod health_state;
mod http;
mod instance;
mod json;
mod lifecycle;
mod local_message;
mod meters;
mod monitor;
mod order;
mod ports;
mod receiving;
mod router;
mod scope;
mod service;
mod services;

pub use broker::Broker;
pub use config::{Config, ConfigError, PostgresConfig, ServerConfig};
pub use context::Context;
pub use direct::{Balancing, BreakerOptions, CallOptions, ServiceChannel};
pub use error::{BoxError, CallError, LifecycleError, RegisterError};
pub use factory::ServiceFactory;
pub use flotilla_client::{
    ClientConfig, InstanceId, Recipient, ServiceError, ServiceMessage as Message, ServiceType,
    TraceParent,
};
pub use handlers::IntoPayload;
pub use json::{Json, JsonPayload};
pub use prometheus;
pub use scope::current_trace;
pub use service::Service;
pub use tonic::async_trait;
