//! Handles the topics of one administrative request concurrently, so that their changes share writes to disk and their
//! partitions elect leaders at the same time.

use std::collections::HashMap;
use std::hash::Hash;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::sleep;

use super::concurrent::each_until;
use super::response_error::ResponseError;
use crate::codec::errors::KafkaError;

/// Maximum number of topics of one request that are in progress.
const CONCURRENT_MAX: usize = 128;

/// For requests without a timeout.
pub(super) const NO_TIMEOUT: i32 = 0;

/// Returns each item with the outcome of `change`, in their order. As in Kafka, a `topic` that several items have is not
/// changed, and gets one error. A change that is not complete after `timeout_ms` is reported as such. Clients send 0 or less
/// to set no limit.
pub(super) async fn change_all<'a, I, K: Eq + Hash + Sync + 'a, T: 'a>(
    items: &'a [I],
    topic: impl Fn(&'a I) -> &'a K,
    change: impl Fn(&'a I) -> BoxFuture<'a, Result<T, ResponseError>>,
    timeout_ms: i32,
) -> Vec<(&'a I, Result<T, ResponseError>)> {
    let mut counts = HashMap::new();
    let mut distinct = Vec::new();
    for item in items {
        let count = counts.entry(topic(item)).or_insert(0_usize);
        *count += 1;
        if *count == 1 {
            distinct.push(item);
        }
    }
    let limit = u64::try_from(timeout_ms).ok().filter(|limit| *limit > 0);
    let expiry = sleep(limit.map_or(Duration::MAX, Duration::from_millis));
    let outcomes = each_until(&distinct, CONCURRENT_MAX, expiry, |&item| {
        if counts.get(&topic(item)) == Some(&1) {
            return change(item);
        }
        let message = "the request names this more than once";
        Box::pin(async move { Err(ResponseError::new(KafkaError::INVALID_REQUEST, message)) })
    })
    .await;
    let timed_out = || {
        let message = format!(
            "the change was not complete within {timeout_ms} ms: check whether it was made"
        );
        Err(ResponseError::new(KafkaError::REQUEST_TIMED_OUT, message))
    };
    let outcomes = outcomes
        .into_iter()
        .map(|outcome| outcome.unwrap_or_else(timed_out));
    distinct.into_iter().zip(outcomes).collect()
}
