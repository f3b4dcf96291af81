//! Proposals to the metadata group, and the `Metadata` service.

mod format_level;
mod kafka_address;
mod later_formats;
mod leaders_elsewhere;
mod link_service;
mod members;
mod producer_ids;
mod propose;
mod service;

pub(crate) use format_level::run as keep_format_level;
pub(crate) use kafka_address::run as keep_kafka_address;
pub(crate) use leaders_elsewhere::LeadersElsewhere;
pub(crate) use link_service::MetadataLinkService;
pub(crate) use members::run as keep_members;
pub(crate) use producer_ids::ProducerIds;
pub(crate) use propose::{Accepted, Proposed};
pub(crate) use service::{Leaders, MetadataService, node_messages};
