//! The `ConsumerGroups` service.

use std::sync::Arc;

use crate::api::sessions::Sessions;
use crate::core::call::ApiService;
use crate::core::node::Node;

pub(crate) struct GroupService {
    pub(super) node: Arc<Node>,
    pub(super) sessions: Arc<Sessions>,
}

impl GroupService {
    pub(crate) fn new(node: Arc<Node>, sessions: Arc<Sessions>) -> Self {
        Self { node, sessions }
    }
}

impl ApiService for GroupService {
    fn node(&self) -> &Node {
        &self.node
    }
}
