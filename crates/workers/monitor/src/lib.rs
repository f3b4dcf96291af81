//! Watches the whole cluster from one node: the metrics of the cluster, and its history.
//!
//! ```text
//!   survey, on the leader of the metadata ──┬── exposition: text for /metrics of this node
//!                                           └── history: one record a minute in an internal topic
//! ```
//!
//! Only one node has these metrics at a time, so that sums over all nodes are right. A scrape returns the last survey and never
//! waits for the cluster. This crate uses only the public client and does not depend on the broker.

mod exposition;
mod history;
mod lags;
mod monitor;

pub use monitor::{Monitor, MonitorConfig, MonitoredNode};
