//! Handles the parts of one request at the same time, so that they wait for the same round trip to a majority.

use std::future::{pending, ready};
use std::pin::pin;

use futures::StreamExt;
use futures::future::{BoxFuture, join};
use futures::stream::FuturesUnordered;

/// For parts whose results are a few numbers.
pub(super) const SMALL_PARTS_MAX: usize = 256;
/// For parts that read a batch, or a whole group.
pub(super) const LARGE_PARTS_MAX: usize = 32;

/// Returns the results in the order of the items.
pub(super) async fn each<'a, I, R>(
    items: &'a [I],
    running_max: usize,
    handle: impl Fn(&'a I) -> BoxFuture<'a, R>,
) -> Vec<R> {
    let results = each_until(items, running_max, pending(), handle).await;
    results.into_iter().flatten().collect()
}

/// Like [`each`], but ends with `expiry`. An item that is not complete by then has no result.
pub(super) async fn each_until<'i, 'a, I, R>(
    items: &'i [I],
    running_max: usize,
    expiry: impl Future<Output = ()>,
    handle: impl Fn(&'i I) -> BoxFuture<'a, R>,
) -> Vec<Option<R>> {
    let mut expiry = pin!(expiry);
    let mut results: Vec<_> = items.iter().map(|_| None).collect();
    let mut waiting = items.iter().enumerate();
    let mut running = FuturesUnordered::new();
    loop {
        while running.len() < running_max
            && let Some((index, item)) = waiting.next()
        {
            running.push(join(ready(index), handle(item)));
        }
        tokio::select! {
            biased;
            done = running.next() => match done {
                Some((index, result)) => results[index] = Some(result),
                None => return results,
            },
            () = &mut expiry => return results,
        }
    }
}

/// Returns each topic with its partitions and their results.
pub(super) async fn each_partition<'a, T, P, R>(
    topics: &'a [(T, Vec<P>)],
    running_max: usize,
    handle: impl Fn(&'a T, &'a P) -> BoxFuture<'a, R>,
) -> Vec<(&'a T, Vec<(&'a P, R)>)> {
    let mut all = Vec::new();
    for (topic, partitions) in topics {
        all.extend(partitions.iter().map(|partition| (topic, partition)));
    }
    let results = each(&all, running_max, |&(topic, partition)| {
        handle(topic, partition)
    });
    let mut results = results.await.into_iter();
    let with_results = topics
        .iter()
        .map(|(topic, partitions)| (topic, partitions.iter().zip(&mut results).collect()));
    with_results.collect()
}

#[cfg(test)]
mod tests {
    use tokio::sync::Barrier;

    use super::*;

    #[tokio::test]
    async fn partitions_of_different_topics_wait_together_and_keep_their_order() {
        let topics = [("a", vec![1]), ("b", vec![]), ("c", vec![3, 2, 1])];
        let pairs = &Barrier::new(2);
        let found = each_partition(&topics, 2, |topic, index| {
            Box::pin(async move {
                pairs.wait().await;
                format!("{topic}{index}")
            })
        });
        let found = found.await.into_iter();
        let found =
            found.map(|(_, results)| Vec::from_iter(results.into_iter().map(|(_, name)| name)));
        assert_eq!(
            Vec::from_iter(found),
            [vec!["a1"], vec![], vec!["c3", "c2", "c1"]]
        );
    }
}
