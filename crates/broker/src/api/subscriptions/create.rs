//! Creates and deletes subscriptions together with their topics.

use std::collections::BTreeMap;

use flotilla_config::SubscriptionConfig;
use flotilla_config::subscription_spelling::exact_settings;
use flotilla_protocol::v1::create_subscription_request::Start;
use flotilla_protocol::{ApiError, OffsetSpec, v1};
use flotilla_state::metadata::{MetadataRejection, MetadataState, WorkCommand};
use flotilla_types::{Offset, PartitionIndex, Timestamp, TopicName, WorkName};
use futures::{StreamExt, TryStreamExt};
use tokio::time::Instant;

use super::effects::refuse_ineffective;
use super::messages::{self, Source};
use super::{parse_config, seal, topics, work_id};
use crate::api::records::offset_at_leader;
use crate::api::work::{CHANGE_TIMEOUT, change_with_topics, wait_until_applied};
use crate::core::errors;
use crate::core::metadata::leave_out_default_in_flight;
use crate::core::node::Node;
use crate::core::origin::Origin;

/// Number of partitions whose start offsets are looked up concurrently.
const CONCURRENT_MAX: usize = 64;

pub(crate) async fn create_subscription(
    node: &Node,
    request: v1::CreateSubscriptionRequest,
    origin: &Origin,
) -> Result<WorkName, ApiError> {
    let name = messages::read_name(&request.name)?;
    let topic = TopicName::parse(&request.topic)?;
    let keys = node.config.secret_keys.as_ref();
    let exact = exact_settings(&request.config)?;
    let settings = leave_out_default_in_flight(parse_config(&exact)?, node.state().format_level());
    refuse_ineffective(&SubscriptionConfig::default(), &exact, &settings.config)?;
    let config = seal(&name, settings, None, keys)?;
    let partitions = node.partition_count(&topic).await?;
    let source = Source {
        start_offsets: start_offsets(node, &topic, partitions, request.start, origin).await?,
        topic,
    };
    let create = WorkCommand::Create {
        id: work_id(name.clone()),
        config: messages::write_work(&source, &config),
        creator: origin.caller().to_string(),
        now: node.now(),
        owner: None,
    };
    let replication_factor = node.default_replication_factor();
    let id = work_id(name.clone());
    let topics = |state: &MetadataState| {
        if state.work().get(&id).is_some() {
            let rejection = MetadataRejection::WorkExists { id: id.clone() };
            return Err(errors::from_metadata_rejection(&rejection));
        }
        topics::to_create(state, &name, &source.topic, replication_factor)
    };
    let proposed = change_with_topics(node, origin, &create, topics).await?;
    wait_until_applied(node, &proposed).await;
    tracing::info!(subscription = %name, topic = %source.topic, by = %origin.caller(), "subscription created");
    Ok(name)
}

pub(crate) async fn delete_subscription(
    node: &Node,
    name: &WorkName,
    origin: &Origin,
) -> Result<(), ApiError> {
    let id = work_id(name.clone());
    let topics = |state: &MetadataState| Ok(topics::to_delete(state, name));
    let proposed = change_with_topics(node, origin, &WorkCommand::Delete { id }, topics).await?;
    wait_until_applied(node, &proposed).await;
    Ok(())
}

/// The start offset of each partition. Partitions that are absent or added later are delivered from offset 0.
pub(crate) async fn start_offsets(
    node: &Node,
    topic: &TopicName,
    partitions: u32,
    start: Option<Start>,
    origin: &Origin,
) -> Result<BTreeMap<u32, u64>, ApiError> {
    let spec = match start {
        None => OffsetSpec::Latest,
        Some(Start::Earliest(_)) => return Ok(BTreeMap::new()),
        Some(Start::TimestampMs(at)) => OffsetSpec::Timestamp(Timestamp::from_millis(at)),
    };
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    let offsets = futures::stream::iter(0..partitions).map(|partition| async move {
        let located = node.locate(topic, PartitionIndex::new(partition)).await?;
        let offset = offset_at_leader(node, &located, spec, origin, deadline).await;
        Ok::<_, ApiError>((partition, offset.map(Offset::get)?))
    });
    offsets.buffered(CONCURRENT_MAX).try_collect().await
}
