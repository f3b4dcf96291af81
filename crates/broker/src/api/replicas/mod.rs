//! The `ReplicaAdmin` service: replication factors, chosen replicas and zones.

mod changes;
mod lists;
mod near;

use std::sync::Arc;

use flotilla_protocol::ApiError;

use crate::api::topics::TopicService;
use crate::core::call::ApiService;
use crate::core::errors;
use crate::core::node::Node;

pub(crate) struct ReplicaService {
    node: Arc<Node>,
    topics: TopicService,
}

impl ReplicaService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        let topics = TopicService::new(node.clone());
        Self { node, topics }
    }
}

impl ApiService for ReplicaService {
    fn node(&self) -> &Node {
        &self.node
    }
}

fn refuse_many(what: &str, count: usize, count_max: usize) -> Result<(), ApiError> {
    if count <= count_max {
        return Ok(());
    }
    Err(errors::invalid(format!(
        "the request names {count} {what}: name at most {count_max} at a time"
    )))
}
