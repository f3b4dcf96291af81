//! On the leader of the metadata: the deletions of topics that wait for a recovery point. One deletion takes several requests.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use flotilla_types::TopicId;
use tokio::time::Instant;

/// A request after a longer pause is not the retry of an earlier one.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(4);
/// For this long after a refusal, a topic can be deleted without its last records.
pub(crate) const CONFIRMATION_PERIOD: Duration = Duration::from_secs(300);

#[derive(Default)]
pub(crate) struct Deletions {
    waiting: HashMap<TopicId, Deletion>,
    refused_at: HashMap<TopicId, Instant>,
}

struct Deletion {
    last_request_at: Instant,
    closed_at: Option<Instant>,
}

impl Deletions {
    /// Returns since when all these topics are closed, if earlier requests have closed them.
    pub(crate) fn note_request(
        &mut self,
        topics: &BTreeSet<TopicId>,
        now: Instant,
    ) -> Option<Instant> {
        self.waiting.retain(|_, deletion| deletion.is_wanted(now));
        self.refused_at
            .retain(|_, at| now < *at + CONFIRMATION_PERIOD);
        let mut times = Vec::new();
        for topic in topics {
            let closed_at = self
                .waiting
                .get(topic)
                .and_then(|deletion| deletion.closed_at);
            self.waiting.insert(
                *topic,
                Deletion {
                    last_request_at: now,
                    closed_at,
                },
            );
            times.push(closed_at);
        }
        Option::<Vec<Instant>>::from_iter(times)?.into_iter().max()
    }

    pub(crate) fn note_closed(&mut self, topics: &BTreeSet<TopicId>, now: Instant) {
        for topic in topics {
            self.waiting.insert(
                *topic,
                Deletion {
                    last_request_at: now,
                    closed_at: Some(now),
                },
            );
        }
    }

    /// Ends the wait for the archive. Returns whether the deletion has begun after a refusal, which it then confirms.
    pub(crate) fn give_up(
        &mut self,
        topics: &BTreeSet<TopicId>,
        begun_at: Instant,
        now: Instant,
    ) -> bool {
        if topics
            .iter()
            .all(|topic| self.refused_at.get(topic).is_some_and(|at| *at <= begun_at))
        {
            return true;
        }
        for topic in topics {
            self.waiting.remove(topic);
            self.refused_at.insert(*topic, now);
        }
        false
    }

    pub(crate) fn is_waiting(&self, topic: TopicId, now: Instant) -> bool {
        self.waiting
            .get(&topic)
            .is_some_and(|deletion| deletion.is_wanted(now))
    }
}

impl Deletion {
    fn is_wanted(&self, now: Instant) -> bool {
        now < self.last_request_at + RETRY_PAUSE_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn abandoned_deletion_begins_again() {
        let topic = TopicId::new(1);
        let topics = &BTreeSet::from([topic]);
        let start = Instant::now();
        let mut deletions = Deletions::default();
        assert_eq!(deletions.note_request(topics, start), None);
        deletions.note_closed(topics, start);
        assert_eq!(
            deletions.note_request(topics, start + RETRY_PAUSE_MAX / 2),
            Some(start)
        );
        assert!(deletions.is_waiting(topic, start + RETRY_PAUSE_MAX));
        let later = start + 2 * RETRY_PAUSE_MAX;
        assert!(!deletions.is_waiting(topic, later));
        assert_eq!(deletions.note_request(topics, later), None);
    }

    #[test]
    fn only_a_recent_refusal_of_all_topics_can_be_confirmed() {
        let start = Instant::now();
        let mut deletions = Deletions::default();
        let mut is_confirmed = |ids: &[u64], now| {
            let topics: BTreeSet<_> = ids.iter().copied().map(TopicId::new).collect();
            deletions.note_request(&topics, now);
            deletions.give_up(&topics, now, now)
        };
        assert!(!is_confirmed(&[1], start));
        assert!(is_confirmed(&[1], start));
        assert!(!is_confirmed(&[1, 2], start));
        assert!(!is_confirmed(&[1], start + CONFIRMATION_PERIOD));
    }
}
