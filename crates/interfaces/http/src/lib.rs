//! The HTTP port.
//!
//! ```text
//!   curl ──► accept ──► routes ──┬── /publish, /v1/…, /broker/…   requests of authenticated callers, over the client
//!            limits              ├── /openapi.json                description of the API
//!                                ├── /console                     the web console
//!                                ├── /metrics                     metrics of the process
//!                                ├── /livez /readyz /health       status of the node
//!                                └── anything else                ROUTE_NOT_FOUND
//! ```

mod access;
mod activity;
mod all_partitions;
mod answer_body;
mod at_most;
mod body;
mod cluster;
mod cluster_bodies;
mod connect;
mod connection;
mod connections;
mod connector_body;
mod connectors;
mod console;
mod encoding;
mod examinations;
mod extract;
mod from_object;
#[doc(hidden)]
pub mod fuzzing;
mod groups;
mod health;
mod history;
mod json_payload;
mod meters;
mod metrics;
mod origins;
mod port;
mod positions;
mod problem;
mod publish;
mod record;
mod records;
mod scheduled;
mod schemas;
mod search;
mod service_bodies;
mod service_messages;
mod services;
mod stall;
mod state;
mod status;
mod streams;
mod subscription_answers;
mod subscription_body;
mod subscriptions;
mod tail;
mod topics;
mod trace;

pub use console::{ConsoleConfig, ConsoleOidc};
pub use origins::AllowedOrigins;
pub use port::{HttpConfig, HttpServer, MetricsText};
pub use status::{Check, CheckOutcome, NodeStatus, StatusReport};
