//! Runs work concurrently, but in order for each key, within a limit.

use std::collections::HashMap;
use std::hash::Hash;

use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tracing::Instrument;

/// Maximum number of messages that one service has taken and not finished.
const IN_FLIGHT_MAX: usize = 1_024;
/// Maximum size of their payloads. The last messages that were taken together can exceed it.
const IN_FLIGHT_BYTES_MAX: usize = 64 << 20;

/// Work with the same key `K` runs in order. It ends with a `T`, or is abandoned together with what waits for it.
pub(super) struct Dispatcher<K, T> {
    tasks: JoinSet<Ended<K, T>>,
    /// The number of the last work of each key, and the signal that it has finished.
    last: HashMap<K, (u64, oneshot::Receiver<()>)>,
    numbers: u64,
    bytes: usize,
}

struct Ended<K, T> {
    key: Option<K>,
    number: u64,
    bytes: usize,
    result: Option<T>,
}

impl<K: Clone + Eq + Hash + Send + 'static, T: Send + 'static> Dispatcher<K, T> {
    pub(super) fn new() -> Self {
        Self {
            tasks: JoinSet::new(),
            last: HashMap::new(),
            numbers: 0,
            bytes: 0,
        }
    }

    /// How many more messages can be taken.
    pub(super) fn room(&self) -> usize {
        if self.bytes >= IN_FLIGHT_BYTES_MAX {
            0
        } else {
            IN_FLIGHT_MAX.saturating_sub(self.tasks.len())
        }
    }

    pub(super) fn len(&self) -> usize {
        self.tasks.len()
    }

    /// Work without a key starts at once.
    pub(super) fn add(
        &mut self,
        key: Option<K>,
        bytes: usize,
        work: impl Future<Output = Option<T>> + Send + 'static,
    ) {
        self.numbers += 1;
        self.bytes += bytes;
        let (number, (finished, signal)) = (self.numbers, oneshot::channel());
        let earlier = key
            .clone()
            .and_then(|key| self.last.insert(key, (number, signal)));
        let task = async move {
            let may_start = match earlier {
                Some((_, earlier)) => earlier.await.is_ok(),
                None => true,
            };
            let result = if may_start { work.await } else { None };
            if result.is_some() {
                let _ = finished.send(());
            }
            Ended {
                key,
                number,
                bytes,
                result,
            }
        };
        self.tasks.spawn(task.in_current_span());
    }

    /// Waits until any work ends; the inner `None` means that it was abandoned. `None` if there is no work. Cancel-safe.
    pub(super) async fn next(&mut self) -> Option<Option<T>> {
        let Ok(ended) = self.tasks.join_next().await? else {
            return Some(None);
        };
        self.bytes -= ended.bytes;
        // The key of abandoned work stays blocked, so that later work cannot overtake it.
        if let Some(key) = ended.key.filter(|_| ended.result.is_some())
            && self
                .last
                .get(&key)
                .is_some_and(|(last, _)| *last == ended.number)
        {
            self.last.remove(&key);
        }
        Some(ended.result)
    }

    /// Forgets keys that get no more work.
    pub(super) fn retain_keys(&mut self, keeps: impl Fn(&K) -> bool) {
        self.last.retain(|key, _| keeps(key));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_work_of_the_same_key_waits() {
        let mut dispatcher = Dispatcher::new();
        let (release, released) = oneshot::channel();
        dispatcher.add(Some("a"), 0, async { released.await.ok() });
        dispatcher.add(Some("a"), 0, async { Some("a2") });
        dispatcher.add(Some("b"), 0, async { Some("b1") });
        assert_eq!(dispatcher.next().await, Some(Some("b1")));
        release.send("a1").unwrap();
        assert_eq!(
            (dispatcher.next().await, dispatcher.next().await),
            (Some(Some("a1")), Some(Some("a2")))
        );
        assert!(dispatcher.last.is_empty() && dispatcher.next().await.is_none());
    }

    #[tokio::test]
    async fn abandoned_work_blocks_later_work_of_its_key() {
        let mut dispatcher = Dispatcher::new();
        dispatcher.add(Some("a"), IN_FLIGHT_BYTES_MAX, async { None });
        assert_eq!(
            (dispatcher.room(), dispatcher.next().await),
            (0, Some(None))
        );
        dispatcher.add(Some("a"), 0, async { Some(()) });
        assert_eq!(
            (dispatcher.next().await, dispatcher.room()),
            (Some(None), IN_FLIGHT_MAX)
        );
    }
}
