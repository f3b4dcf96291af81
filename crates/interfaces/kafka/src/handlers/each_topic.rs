//! Handles the topics of one administrative request concurrently, so that their changes share writes to disk and their
//! partitions elect leaders at the same time.

use std::collections::{HashMap, HashSet};
use std::future::ready;
use std::hash::Hash;
use std::pin::pin;
use std::time::Duration;

use futures::StreamExt;
use futures::future::{BoxFuture, join};
use futures::stream::FuturesUnordered;
use tokio::time::sleep;

use super::response_error::ResponseError;
use crate::codec::errors::KafkaError;
use crate::limits::KAFKA_TOPIC_CHANGES_MAX;

/// Maximum number of topics of one request that are in progress.
const CONCURRENT_MAX: usize = 128;

/// For requests without a timeout.
pub(super) const NO_TIMEOUT: i32 = 0;

/// Returns the outcome of `change` for each item, in their order. If two items have the same `topic`, that order matters, and
/// the changes run one after the other. A change that is not complete after `timeout_ms` is reported as such. Clients send 0 or
/// less to set no limit.
pub(super) async fn change_all<'a, I, K: Eq + Hash + Sync + 'a, T>(
    items: &'a [I],
    topic: impl Fn(&'a I) -> &'a K,
    change: impl Fn(&'a I) -> BoxFuture<'a, Result<T, ResponseError>>,
    timeout_ms: i32,
) -> Vec<Result<T, ResponseError>> {
    let are_distinct = items.iter().map(&topic).collect::<HashSet<_>>().len() == items.len();
    let concurrent = if are_distinct { CONCURRENT_MAX } else { 1 };
    let limit = u64::try_from(timeout_ms).ok().filter(|limit| *limit > 0);
    let mut expiry = pin!(sleep(limit.map_or(Duration::MAX, Duration::from_millis)));
    let mut outcomes: Vec<_> = items.iter().map(|_| None).collect();
    let mut waiting = items.iter().enumerate();
    let mut counts = HashMap::new();
    let mut running = FuturesUnordered::new();
    loop {
        while running.len() < concurrent
            && let Some((index, item)) = waiting.next()
        {
            let count = counts.entry(topic(item)).or_insert(0);
            *count += 1;
            if *count <= KAFKA_TOPIC_CHANGES_MAX {
                running.push(join(ready(index), change(item)));
            } else {
                let message =
                    format!("a request can change a topic {KAFKA_TOPIC_CHANGES_MAX} times");
                outcomes[index] = Some(Err(ResponseError::new(
                    KafkaError::INVALID_REQUEST,
                    message,
                )));
            }
        }
        tokio::select! {
            biased;
            done = running.next() => match done {
                Some((index, outcome)) => outcomes[index] = Some(outcome),
                None => break,
            },
            () = &mut expiry => break,
        }
    }
    let timed_out = || {
        let message = format!(
            "the change was not complete within {timeout_ms} ms: check whether it was made"
        );
        Err(ResponseError::new(KafkaError::REQUEST_TIMED_OUT, message))
    };
    outcomes
        .into_iter()
        .map(|outcome| outcome.unwrap_or_else(timed_out))
        .collect()
}
