//! The HTTP port, and the ports for the REST interfaces of Kafka Connect and of Confluent's Schema Registry.
//!
//! Handlers call the cluster through the public client, with the rights of the caller. This crate does not know the
//! broker, Raft or storage.
//!
//! ```text
//!   server ──► middleware ──┬── routes ──┬── /publish, /v1/…, /broker/…   requests of authenticated callers
//!                           │            ├── /openapi.json                description of the API
//!                           │            ├── /metrics                     metrics of the process
//!                           │            ├── /livez /readyz /health       status of the node
//!                           │            └── /console                     the web console
//!                           ├── connect ──── /connectors, …               on a port of its own
//!                           └── subjects ─── /subjects, /schemas, …       on a port of its own
//! ```
//!
//! A module uses only modules below it in this table.
//!
//! | Module | Content |
//! |---|---|
//! | `server` | Connections, with their limits and timeouts |
//! | `routes` | The table of routes, and the handlers of each resource |
//! | `connect` | The routes and handlers of Kafka Connect's REST interface |
//! | `subjects` | The routes and handlers of the schema registry's REST interface |
//! | `extract` | The caller, the path, the query and the body of a request, as parameters of handlers |
//! | `state` | The state that all handlers share |
//! | `config` | The configuration of the port |
//! | `console` | The files of the web console |
//! | `middleware` | Metrics of requests, the checks of hosts and origins, Basic credentials, and errors with numbers |
//! | `body` | Reads and decompresses request bodies, with limited memory |
//! | `status` | The status that the node provides |
//! | `warning_headers` | Warnings in the headers of a response |
//! | `problem` | Errors as problem details, and their HTTP statuses |
//! | `limits` | Fixed limits |

mod body;
mod config;
mod connect;
mod console;
mod extract;
#[doc(hidden)]
pub mod fuzzing;
mod limits;
mod middleware;
mod problem;
mod routes;
mod server;
mod state;
mod status;
mod subjects;
#[cfg(test)]
mod tests;
mod warning_headers;

pub use config::HttpConfig;
pub use console::{ConsoleConfig, ConsoleOidc};
pub use middleware::hosts::AllowedHosts;
pub use middleware::origins::AllowedOrigins;
pub use routes::MetricsText;
pub use server::HttpServer;
pub use status::{Check, CheckOutcome, NodeStatus, StatusReport};
