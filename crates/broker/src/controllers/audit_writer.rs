//! Stores the entries of the audit log in its topic.

use std::sync::Arc;

use flotilla_protocol::{ApiError, v1};
use flotilla_types::limits::RECORD_BYTES_MAX;
use flotilla_types::{PartitionIndex, TopicName};

use crate::api::records::ProduceService;
use crate::core::audit::{AuditLog, TOPIC};
use crate::core::metadata::{InternalTopic, require_topics};
use crate::core::node::Node;

const RETENTION_MS: u64 = 90 * 24 * 3_600_000;

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>, log: Arc<AuditLog>, produce: ProduceService) {
    let writing = log.write(|records| store(&node, &produce, records));
    node.stop.run_until_cancelled(writing).await;
}

async fn store(
    node: &Node,
    produce: &ProduceService,
    records: Vec<v1::Record>,
) -> Result<(), ApiError> {
    node.require_support("the audit log").await?;
    let name = TopicName::parse(TOPIC)?;
    let topic = InternalTopic {
        name: name.clone(),
        partitions: 1,
        config: vec![
            ("retention_ms", RETENTION_MS.to_string()),
            ("max_record_bytes", RECORD_BYTES_MAX.to_string()),
        ],
    };
    require_topics(node, &[topic]).await?;
    let appended = produce.append_own(&name, PartitionIndex::new(0), records);
    appended.await.map(drop)
}
