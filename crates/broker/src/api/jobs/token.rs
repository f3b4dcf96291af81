//! Computes fencing tokens from the counters of coordinators.

use flotilla_protocol::ApiError;
use flotilla_raft::Coordinator;

use crate::core::errors;
use crate::core::node::Node;

/// The coordinator's number. It is part of the token, so that coordinators never issue the same token.
pub(super) fn number_of(node: &Node, coordinator: &Coordinator) -> Result<u8, ApiError> {
    let metadata = node.state();
    let mut placed = metadata.coordinators().iter();
    let number = placed
        .position(|placed| placed.raft_group == coordinator.raft_group())
        .and_then(|number| u8::try_from(number).ok());
    number.ok_or_else(errors::metadata_lags)
}
