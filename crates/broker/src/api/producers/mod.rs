//! The producers of partitions: the `Producers` service describes them, and `MarkerLink` ends their transactions.

mod describe;
mod marker;

use std::sync::Arc;

use crate::core::call::ApiService;
use crate::core::node::Node;

pub(crate) use marker::store_marker;

pub(crate) struct ProducerService {
    node: Arc<Node>,
}

impl ProducerService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { node }
    }
}

impl ApiService for ProducerService {
    fn node(&self) -> &Node {
        &self.node
    }
}
