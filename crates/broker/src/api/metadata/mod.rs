//! The `Metadata` service for clients, and the `MetadataLink` service between nodes.

mod link_service;
mod producer_ids;
mod service;

pub(crate) use link_service::MetadataLinkService;
pub(crate) use service::{
    Leaders, MetadataService, find_leaders, find_topics, node_messages, partition_messages,
};
