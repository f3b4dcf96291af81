//! Allocates producer ids. Ids are reserved from the metadata group in blocks.
//!
//! The rest of a block is lost when the node stops. There are 2^63 ids.

use std::ops::Range;
use std::time::Duration;

use flotilla_protocol::ApiError;
use flotilla_state::metadata::MetadataCommand;
use flotilla_types::ProducerId;
use tokio::time::Instant;

use crate::core::metadata::{Accepted, unexpected_response};
use crate::core::node::Node;

const BLOCK_COUNT: u32 = 100;
const RESERVE_TIMEOUT: Duration = Duration::from_secs(10);

/// The ids that this node can still allocate. The lock is held while a block is reserved, so that one request
/// serves all waiting callers.
#[derive(Default)]
pub(crate) struct ProducerIds {
    block: tokio::sync::Mutex<Option<Range<u64>>>,
}

impl ProducerIds {
    /// Returns an id that was never used before.
    pub(crate) async fn next(&self, node: &Node) -> Result<ProducerId, ApiError> {
        let mut block = self.block.lock().await;
        if let Some(id) = block.as_mut().and_then(Iterator::next) {
            return Ok(ProducerId::new(id));
        }
        let command = MetadataCommand::AllocateProducerIds { count: BLOCK_COUNT };
        let deadline = Instant::now() + RESERVE_TIMEOUT;
        let Accepted::ProducerIds(ids) = node.propose(&command, deadline).await?.accepted else {
            return Err(unexpected_response());
        };
        let ids = block.insert(ids.start.get()..ids.end.get());
        ids.next()
            .map(ProducerId::new)
            .ok_or_else(unexpected_response)
    }
}
