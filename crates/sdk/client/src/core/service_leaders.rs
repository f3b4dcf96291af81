//! The nodes to which requests and replies are sent without being forwarded. Each response names one.

use std::collections::HashMap;
use std::time::Duration;

use flotilla_protocol::{ApiError, Rpc, WireMessage};
use flotilla_types::{PartitionIndex, ServiceType};
use parking_lot::Mutex;

use super::{Call, Core};
use crate::Routing;

/// With more, all are forgotten.
const LEADERS_MAX: usize = 65_536;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Destination {
    /// The requests of one slot.
    Inbox(ServiceType, u32),
    /// The replies to the requests of one partition. Their callers usually wait at the same node.
    Replies(ServiceType, PartitionIndex),
}

#[derive(Debug, Default)]
pub(super) struct ServiceLeaders(Mutex<HashMap<Destination, String>>);

impl Core {
    pub(crate) fn learn_leader(&self, destination: Destination, address: String) {
        let mut leaders = self.service_leaders.0.lock();
        if leaders.len() >= LEADERS_MAX {
            leaders.clear();
        }
        if self.config.routing == Routing::ToLeaders && !address.is_empty() {
            leaders.insert(destination, address);
        }
    }

    /// Sends a call to the last known leader. `None` if there is none.
    pub(crate) async fn attempt_at_leader<R>(
        &self,
        destination: &Destination,
        timeout: Duration,
        call: Call<'_, R>,
    ) -> Option<Result<R::Response, ApiError>>
    where
        R: Rpc<Response: WireMessage>,
    {
        let address = self.service_leaders.0.lock().get(destination).cloned();
        let address = address.filter(|address| !self.metadata.is_unreachable(address))?;
        let response = self.attempt(&address, timeout, call).await;
        if response
            .as_ref()
            .is_err_and(|error| error.code.is_retryable())
        {
            self.metadata.note_unreachable(&address);
        }
        Some(response)
    }
}
