//! Determines which open message is attempted next.
//!
//! Messages of a group are attempted one at a time: only the first one is scheduled. Messages without ordering do
//! not belong to a group. Redriven messages are older than the others of their group, and come first.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

use super::Group;
use crate::progress::{MessagePlace, Origin};

#[derive(Debug, Default)]
pub(crate) struct Queue {
    /// Scheduled messages by due time, in milliseconds since 1970.
    due: BTreeSet<(i64, MessagePlace)>,
    /// Scheduled dead letters, if the redrive has a rate.
    slow: BTreeSet<(i64, MessagePlace)>,
    pace: Option<Pace>,
    /// Whether the scheduled messages of the topic are left out of `due`, because a redrive has unread dead letters.
    awaits_letters: bool,
    due_of: BTreeMap<MessagePlace, i64>,
    groups: HashMap<Group, VecDeque<(MessagePlace, i64)>>,
    group_of: BTreeMap<MessagePlace, Group>,
    /// Messages whose position in their group is not known yet.
    withheld: BTreeSet<MessagePlace>,
}

/// The rate of a redrive.
#[derive(Clone, Copy, Debug)]
struct Pace {
    interval_us: i64,
    /// When the next dead letter can be taken, in microseconds since 1970.
    next_us: i64,
}

/// A higher rate makes up for delays up to this one, in microseconds.
const MADE_UP_US: i64 = 100_000;

impl Pace {
    fn next_ms(self) -> i64 {
        self.next_us.div_euclid(1_000)
    }
}

impl Queue {
    /// Limits the number of dead letters that are taken per second.
    pub(crate) fn limit_letters(&mut self, rate: Option<u32>) {
        let interval_us = rate.map(|rate| 1_000_000 / i64::from(rate.max(1)));
        if interval_us == self.pace.map(|pace| pace.interval_us) {
            return;
        }
        self.pace = interval_us.map(|interval_us| Pace {
            interval_us,
            next_us: 0,
        });
        self.schedule_again();
    }

    /// While `awaits_letters` is true, no message of the topic that has a group is due. Returns whether that has changed.
    pub(super) fn set_awaits_letters(&mut self, awaits_letters: bool) -> bool {
        let is_changed =
            std::mem::replace(&mut self.awaits_letters, awaits_letters) != awaits_letters;
        if is_changed {
            self.schedule_again();
        }
        is_changed
    }

    fn schedule_again(&mut self) {
        let scheduled: Vec<_> = self
            .due_of
            .iter()
            .map(|(place, due_ms)| (*place, *due_ms))
            .collect();
        for (place, due_ms) in scheduled {
            self.schedule(place, due_ms);
        }
    }

    /// Adds a message behind those of its group that have the same origin. Returns the message that it has replaced as the first one.
    pub(crate) fn insert(
        &mut self,
        place: MessagePlace,
        group: Option<Group>,
        due_ms: i64,
    ) -> Option<MessagePlace> {
        self.withheld.remove(&place);
        let Some(group) = group else {
            self.schedule(place, due_ms);
            return None;
        };
        self.group_of.insert(place, group);
        let members = self.groups.entry(group).or_default();
        let index = match place.source.origin {
            Origin::Topic => members.len(),
            Origin::DeadLetters => {
                members.partition_point(|(member, _)| member.source.origin == Origin::DeadLetters)
            }
        };
        members.insert(index, (place, due_ms));
        if index > 0 {
            return None;
        }
        let replaced = members.get(1).map(|(member, _)| *member);
        self.schedule(place, due_ms);
        replaced.inspect(|member| self.unschedule(*member))
    }

    /// The message is not scheduled until it is [inserted](Self::insert).
    pub(crate) fn withhold(&mut self, place: MessagePlace) {
        self.withheld.insert(place);
    }

    /// Takes a message that is due. It blocks its group until it is [finished](Self::finish).
    pub(crate) fn take_due(&mut self, now_ms: i64) -> Option<MessagePlace> {
        let is_due = |(due_ms, _): &&(i64, MessagePlace)| *due_ms <= now_ms;
        let slow = self.slow.first().filter(is_due);
        if let (Some(pace), Some((_, place))) = (&mut self.pace, slow)
            && pace.next_ms() <= now_ms
        {
            let place = *place;
            let now_us = now_ms.saturating_mul(1_000);
            pace.next_us = pace.next_us.max(now_us - MADE_UP_US) + pace.interval_us;
            self.unschedule(place);
            return Some(place);
        }
        let (_, place) = *self.due.first().filter(is_due)?;
        self.unschedule(place);
        Some(place)
    }

    /// Reschedules a message that was taken.
    pub(crate) fn retry(&mut self, place: MessagePlace, due_ms: i64) {
        let group = self.group_of.get(&place);
        if let Some(members) = group.and_then(|group| self.groups.get_mut(group))
            && let Some((_, due)) = members.iter_mut().find(|(member, _)| *member == place)
        {
            *due = due_ms;
        }
        if !self.is_blocked(place) {
            self.schedule(place, due_ms);
        }
    }

    /// Lets a scheduled dead letter be taken without waiting for the rate.
    pub(crate) fn exempt_from_rate(&mut self, place: MessagePlace) {
        if let Some(&due_ms) = self.due_of.get(&place)
            && self.slow.remove(&(due_ms, place))
        {
            self.due.insert((due_ms, place));
        }
    }

    /// Removes a message and schedules the next one of its group.
    pub(crate) fn finish(&mut self, place: MessagePlace) {
        self.unschedule(place);
        self.withheld.remove(&place);
        let Some(group) = self.group_of.remove(&place) else {
            return;
        };
        let Some(members) = self.groups.get_mut(&group) else {
            return;
        };
        let was_first = members.front().is_some_and(|(first, _)| *first == place);
        if members.back().is_some_and(|(last, _)| *last == place) {
            members.pop_back();
        } else if let Some(index) = members.iter().position(|(member, _)| *member == place) {
            members.remove(index);
        }
        let next = members.front().copied();
        if members.is_empty() {
            self.groups.remove(&group);
        }
        if let Some((next, due_ms)) = next.filter(|_| was_first) {
            self.schedule(next, due_ms);
        }
    }

    /// Whether the message only waits for its due time.
    pub(crate) fn is_scheduled(&self, place: MessagePlace) -> bool {
        self.due_of.contains_key(&place)
    }

    pub(crate) fn group_of(&self, place: MessagePlace) -> Option<Group> {
        self.group_of.get(&place).copied()
    }

    pub(crate) fn is_withheld(&self, place: MessagePlace) -> bool {
        self.withheld.contains(&place)
    }

    /// Whether the message waits for an earlier one, or may have to.
    pub(crate) fn is_blocked(&self, place: MessagePlace) -> bool {
        let group = self.group_of.get(&place);
        let first = group.and_then(|group| self.groups.get(group)?.front());
        first.is_some_and(|(first, _)| *first != place) || self.is_withheld(place)
    }

    pub(super) fn blocked_count(&self) -> usize {
        self.group_of.len() - self.groups.len() + self.withheld.len()
    }

    /// Whether other messages of its group wait for this one.
    pub(crate) fn holds_up_others(&self, place: MessagePlace) -> bool {
        let group = self.group_of.get(&place);
        let members = group.and_then(|group| self.groups.get(group));
        members.is_some_and(|members| members.len() > 1)
    }

    pub(crate) fn next_due_ms(&self) -> Option<i64> {
        let due = self.due.first().map(|(due_ms, _)| *due_ms);
        let slow = self.slow.first().zip(self.pace);
        let slow = slow.map(|((due_ms, _), pace)| pace.next_ms().max(*due_ms));
        due.into_iter().chain(slow).min()
    }

    /// Number of messages that are due, up to `at_most`. Dead letters that wait because of the rate do not count.
    pub(crate) fn ready_count(&self, now_ms: i64, at_most: usize) -> usize {
        let is_due = |(due_ms, _): &&(i64, MessagePlace)| *due_ms <= now_ms;
        // This runs after every event, and usually no message waits for a retry.
        if self.due.last().filter(is_due).is_some() {
            return self.due.len().min(at_most);
        }
        let ready = self.due.iter().take_while(is_due);
        ready.take(at_most).count()
    }

    pub(crate) fn clear(&mut self) {
        *self = Self {
            pace: self.pace,
            ..Self::default()
        };
    }

    fn schedule(&mut self, place: MessagePlace, due_ms: i64) {
        self.unschedule(place);
        self.due_of.insert(place, due_ms);
        if self.awaits_letters
            && place.source.origin == Origin::Topic
            && self.group_of.contains_key(&place)
        {
            return;
        }
        let is_slow = self.pace.is_some() && place.source.origin == Origin::DeadLetters;
        let due = if is_slow {
            &mut self.slow
        } else {
            &mut self.due
        };
        due.insert((due_ms, place));
    }

    fn unschedule(&mut self, place: MessagePlace) {
        if let Some(due_ms) = self.due_of.remove(&place) {
            self.due.remove(&(due_ms, place));
            self.slow.remove(&(due_ms, place));
        }
    }
}

#[cfg(test)]
mod tests {
    use flotilla_types::{Offset, PartitionIndex};

    use super::*;
    use crate::progress::Source;

    fn place(offset: u64) -> MessagePlace {
        MessagePlace {
            source: Source {
                origin: Origin::Topic,
                partition: PartitionIndex::new(0),
            },
            offset: Offset::new(offset),
        }
    }

    fn letter(offset: u64) -> MessagePlace {
        let mut place = place(offset);
        place.source.origin = Origin::DeadLetters;
        place
    }

    #[test]
    fn redriven_messages_come_first_and_others_keep_their_delay() {
        let mut queue = Queue::default();
        let group = Some(Group::Key(7));
        queue.insert(place(5), group, 0);
        assert_eq!(queue.take_due(1), Some(place(5)));
        queue.retry(place(5), 100);
        assert_eq!(queue.insert(letter(0), group, 0), Some(place(5)));
        assert_eq!(queue.insert(letter(1), group, 0), None);
        for redriven in [letter(0), letter(1)] {
            assert_eq!(queue.take_due(200), Some(redriven));
            assert_eq!(queue.take_due(200), None);
            queue.finish(redriven);
        }
        assert_eq!(queue.next_due_ms(), Some(100));
    }

    #[test]
    fn keys_of_the_topic_wait_until_all_dead_letters_are_read() {
        let mut queue = Queue::default();
        queue.insert(place(0), Some(Group::Key(7)), 0);
        queue.set_awaits_letters(true);
        queue.insert(letter(0), Some(Group::Key(8)), 0);
        assert_eq!(queue.take_due(1), Some(letter(0)));
        assert_eq!(queue.next_due_ms(), None);
        queue.set_awaits_letters(false);
        assert_eq!(queue.take_due(1), Some(place(0)));
    }

    #[test]
    fn withheld_message_is_not_scheduled_by_a_retry() {
        let mut queue = Queue::default();
        queue.withhold(place(0));
        queue.retry(place(0), 0);
        assert_eq!(queue.take_due(1), None);
        queue.insert(place(0), None, 0);
        assert_eq!(queue.take_due(1), Some(place(0)));
    }

    #[test]
    fn unordered_retry_does_not_block_other_messages() {
        let mut queue = Queue::default();
        for offset in 0..3 {
            queue.insert(place(offset), None, 0);
        }
        assert_eq!(queue.take_due(1), Some(place(0)));
        queue.retry(place(0), 100);
        assert_eq!(queue.take_due(1), Some(place(1)));
        assert_eq!(queue.take_due(1), Some(place(2)));
        assert_eq!(queue.take_due(1), None);
        assert_eq!(queue.next_due_ms(), Some(100));
        assert_eq!(queue.take_due(100), Some(place(0)));
    }

    #[test]
    fn only_due_messages_are_ready() {
        let mut queue = Queue::default();
        assert_eq!(queue.ready_count(50, 10), 0);
        for (offset, due_ms) in [(0, 100), (1, 0), (2, 0)] {
            queue.insert(place(offset), None, due_ms);
        }
        assert_eq!(queue.ready_count(99, 10), 2);
        assert_eq!(queue.ready_count(99, 1), 1);
        assert_eq!(queue.ready_count(100, 10), 3);
        assert_eq!(queue.ready_count(100, 2), 2);
    }

    #[test]
    fn a_rate_applies_to_dead_letters_only() {
        let mut queue = Queue::default();
        for offset in 0..1_000 {
            queue.insert(letter(offset), None, 0);
        }
        queue.limit_letters(Some(50));
        queue.insert(place(7), None, 0);
        let start_ms = 1_700_000_000_000;
        assert_eq!(queue.ready_count(start_ms, 10), 1);
        let mut taken = Vec::new();
        for now_ms in start_ms..start_ms + 2_000 {
            while let Some(place) = queue.take_due(now_ms) {
                taken.push(place);
            }
            assert!(queue.next_due_ms() > Some(now_ms));
        }
        assert!(taken.contains(&place(7)));
        assert!((100..=110).contains(&taken.len()), "{}", taken.len());
        queue.limit_letters(None);
        assert_eq!(queue.ready_count(start_ms, 2_000), 1_001 - taken.len());
    }

    #[test]
    fn messages_of_a_key_wait_for_one_another() {
        let mut queue = Queue::default();
        for (offset, key) in [(0, 7), (1, 7), (2, 8)] {
            queue.insert(place(offset), Some(Group::Key(key)), 0);
        }
        assert_eq!(queue.blocked_count(), 1);
        assert_eq!(queue.take_due(1), Some(place(0)));
        assert_eq!(queue.take_due(1), Some(place(2)));
        assert_eq!(queue.take_due(1), None, "the second one of its key waits");
        queue.retry(place(0), 50);
        queue.finish(place(2));
        assert_eq!(queue.take_due(40), None);
        assert_eq!(queue.take_due(50), Some(place(0)));
        queue.finish(place(0));
        assert_eq!(queue.take_due(50), Some(place(1)));
    }
}
