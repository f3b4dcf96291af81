//! Handles the parts of one request at the same time, so that they wait for the same round trip to a majority.

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesOrdered;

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
    let mut results = Vec::with_capacity(items.len());
    let mut running = FuturesOrdered::new();
    for item in items {
        if running.len() == running_max {
            results.extend(running.next().await);
        }
        running.push_back(handle(item));
    }
    while let Some(result) = running.next().await {
        results.push(result);
    }
    results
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
