//! The clock of the workers.

use std::sync::Arc;

use flotilla_client::Timestamp;

/// Returns the cluster time. It agrees between the nodes, even if the clock of one of them is wrong.
pub type Clock = Arc<dyn Fn() -> Timestamp + Send + Sync>;
