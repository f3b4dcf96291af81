//! Parses a filter, and evaluates it for a record that needs no decoding.

use std::sync::Arc;

use flotilla_client::admin::SubscriptionDescription;
use flotilla_client::internal::compute_share;
use flotilla_client::{Client, ConsumerRecord};
use flotilla_compute::{Share, is_abandoned};
use flotilla_filter::{Evaluation, Facts, Filter, KeyFormat, OverBudget};
use tokio::task::coop::consume_budget;

/// `None` if the subscription has no filter, or one that this release refuses. Its state reports such a filter.
pub async fn parse_filter(
    client: &Client,
    subscription: &SubscriptionDescription,
) -> Option<Arc<Filter>> {
    let text = subscription.config.filter.clone()?;
    match flotilla_compute::run(&compute_share(client), move || Filter::parse(&text)).await {
        Ok(Ok(filter)) => Some(Arc::new(filter)),
        Ok(Err(_)) | Err(_) => None,
    }
}

/// Lets other tasks run, even if it is called for many records in a row.
pub(crate) async fn evaluate(
    share: &Share,
    filter: &Arc<Filter>,
    record: &Arc<ConsumerRecord>,
) -> Result<Evaluation, OverBudget> {
    consume_budget().await;
    match filter.evaluate_briefly(&facts(record)) {
        Some(evaluation) => Ok(evaluation),
        None => evaluate_in_background(share, Arc::clone(filter), Arc::clone(record)).await,
    }
}

/// Runs in the pool of `flotilla-compute`.
pub async fn evaluate_in_background(
    share: &Share,
    filter: Arc<Filter>,
    record: Arc<ConsumerRecord>,
) -> Result<Evaluation, OverBudget> {
    let evaluate = move || filter.evaluate(&facts(&record), is_abandoned);
    let evaluated = flotilla_compute::run(share, evaluate);
    // Delivering a message is better than losing it.
    evaluated.await.unwrap_or(Ok(Evaluation::True))
}

/// The record as it is stored.
pub fn facts(record: &ConsumerRecord) -> Facts<'_> {
    Facts {
        topic: record.topic.as_str(),
        partition: record.partition.get(),
        offset: record.offset.get(),
        publish_time: record.timestamp,
        key: record.key.as_deref(),
        key_format: KeyFormat::Text,
        headers: &record.headers,
        value: record.value.as_deref(),
        value_type: None,
    }
}
