//! Delivers messages to a model of an endpoint, in any order of attempts.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_types::{Offset, PartitionIndex};
use proptest::prelude::*;
use proptest::sample::Index;

use super::outage::{Outage, Sample};
use crate::progress::{MessagePlace, OpenMessage, Origin, Source};

const THRESHOLD: u32 = 10;
const MINUTE_MS: i64 = 60_000;

struct Model {
    outage: Outage,
    now_ms: i64,
    /// Duration of an attempt.
    step_ms: i64,
    attempts_max: u32,
    is_ordered: bool,
    is_broken: bool,
    is_unavailable: bool,
    published: u64,
    poison: BTreeSet<u64>,
    open: BTreeMap<u64, OpenMessage>,
    dead: BTreeSet<u64>,
}

impl Model {
    fn new(attempts_max: u32, is_ordered: bool) -> Self {
        Self {
            outage: Outage::new(Some(THRESHOLD), None, None),
            now_ms: 1,
            step_ms: 10,
            attempts_max,
            is_ordered,
            is_broken: false,
            is_unavailable: false,
            published: 0,
            poison: BTreeSet::new(),
            open: BTreeMap::new(),
            dead: BTreeSet::new(),
        }
    }

    fn publish(&mut self, is_poison: bool) -> u64 {
        self.published += 1;
        self.open.insert(self.published, OpenMessage::default());
        self.poison.extend(is_poison.then_some(self.published));
        self.published
    }

    fn send(&mut self, is_poison: bool) {
        let offset = self.publish(is_poison);
        self.attempt(offset);
    }

    fn attempt(&mut self, offset: u64) {
        let sample = Sample {
            place: place(offset),
            open: self.open.remove(&offset).unwrap(),
            started_ms: self.now_ms,
            is_unavailable: self.is_unavailable,
            holds_up_others: self.is_ordered && !self.open.is_empty(),
        };
        self.now_ms += self.step_ms;
        if !self.is_broken && !self.poison.contains(&offset) {
            self.outage.on_accepted(&sample, self.now_ms);
            return;
        }
        let counts = self.outage.on_refused(&sample, self.now_ms);
        let mut open = sample.open;
        if !open.is_attempted() {
            open.first_attempt_ms = sample.started_ms;
        }
        open.attempts += u32::from(counts);
        open.is_excused = !counts;
        if open.attempts == self.attempts_max {
            self.dead.insert(offset);
        } else {
            self.open.insert(offset, open);
        }
    }

    /// Attempts any message that the ordering permits.
    fn attempt_any(&mut self, choice: Index) {
        let ready = self.open.keys().copied();
        let ready = ready.take(if self.is_ordered { 1 } else { usize::MAX });
        let ready: Vec<_> = ready.collect();
        if !ready.is_empty() {
            self.attempt(*choice.get(&ready));
        }
    }

    fn attempt_all(&mut self, rounds: u32) {
        for _ in 0..rounds {
            let open: Vec<_> = self.open.keys().copied().collect();
            open.into_iter().for_each(|offset| self.attempt(offset));
        }
    }

    fn restart(&mut self) {
        let (accepted, down) = (self.outage.accepted_ms(), self.outage.down_since_ms());
        self.outage = Outage::new(Some(THRESHOLD), accepted, down);
    }

    fn is_down(&self) -> bool {
        self.outage.down_since_ms().is_some()
    }
}

fn place(offset: u64) -> MessagePlace {
    let source = Source {
        origin: Origin::Topic,
        partition: PartitionIndex::new(0),
    };
    MessagePlace {
        source,
        offset: Offset::new(offset),
    }
}

proptest! {
    #[test]
    fn an_outage_makes_fewer_dead_letters_than_the_threshold(
        (attempts_max, is_ordered, count) in (1_u32..12, any::<bool>(), 0_u32..60),
        steps in prop::collection::vec((any::<Index>(), 0_u8..20), 0..400),
    ) {
        let mut model = Model::new(attempts_max, is_ordered);
        model.send(false);
        model.is_broken = true;
        for _ in 0..count {
            model.publish(false);
        }
        for (choice, event) in steps {
            match event {
                0 => drop(model.publish(false)),
                1 if model.is_down() => model.restart(),
                2 if model.is_down() => model.outage.on_corrected(Some(THRESHOLD), model.now_ms),
                _ => model.attempt_any(choice),
            }
        }
        let dead = model.dead.len();
        prop_assert!(dead < THRESHOLD as usize);
        model.is_broken = false;
        model.attempt_all(1);
        prop_assert!(model.open.is_empty() && model.dead.len() == dead);
    }

    /// The runs of poison messages can have any length. One good message after the last one is enough.
    #[test]
    fn poison_messages_become_dead_letters_and_no_others(
        attempts_max in 1_u32..12,
        runs in prop::collection::vec((0_u32..40, prop::collection::vec(any::<Index>(), 0..40)), 1..6),
    ) {
        let mut model = Model::new(attempts_max, false);
        for (length, retries) in runs {
            (0..length).for_each(|_| model.send(true));
            retries.into_iter().for_each(|choice| model.attempt_any(choice));
            model.send(false);
            prop_assert!(!model.is_down());
        }
        model.attempt_all(attempts_max);
        prop_assert!(!model.is_down());
        prop_assert_eq!(model.dead, model.poison);
    }

    #[test]
    fn a_second_outage_keeps_the_backlog_of_the_first(delivered in 1_u64..50, restarts in any::<bool>()) {
        let mut model = Model::new(10, false);
        model.is_broken = true;
        (0..100).for_each(|_| model.send(false));
        model.attempt_all(3);
        model.is_broken = false;
        model.send(false);
        (1..=delivered).for_each(|offset| model.attempt(offset));
        model.send(false);
        if restarts {
            model.restart();
        }
        model.is_broken = true;
        model.attempt_all(30);
        prop_assert!(model.is_down() && model.dead.is_empty());
    }
}

#[test]
fn few_messages_use_up_their_attempts() {
    let mut model = Model::new(10, false);
    (1..THRESHOLD).for_each(|_| model.send(true));
    model.attempt_all(10);
    assert!(!model.is_down() && model.open.is_empty());
    model.now_ms += 1_000 * MINUTE_MS;
    model.send(true);
    assert!(model.is_down(), "the time between messages has no limit");
}

#[test]
fn few_messages_wait_for_an_endpoint_that_calls_itself_unavailable() {
    for (count, dead_count) in [(1, 1), (2, 0)] {
        let mut model = Model::new(10, false);
        (model.is_broken, model.is_unavailable, model.step_ms) = (true, true, 1_000);
        (0..count).for_each(|_| model.send(false));
        model.attempt_all(30);
        assert_eq!(model.dead.len(), dead_count);
    }
}

#[test]
fn known_poison_messages_are_no_outage_after_a_restart() {
    let mut model = Model::new(10, false);
    for _ in 0..50 {
        model.send(true);
        model.send(false);
    }
    model.restart();
    model.attempt_all(9);
    assert_eq!(model.dead, model.poison);
}

#[test]
fn ordered_poison_messages_do_not_block_for_ever() {
    let mut model = Model::new(2, true);
    model.step_ms = 1_000;
    for _ in 0..20 {
        model.publish(true);
    }
    model.publish(false);
    while let Some(&first) = model.open.keys().next() {
        model.attempt(first);
        assert!(model.now_ms > 15 * MINUTE_MS || model.dead.len() < THRESHOLD as usize);
        assert!(model.now_ms < 30 * MINUTE_MS);
    }
    assert_eq!(model.dead, model.poison);
}

#[test]
fn only_messages_that_were_not_deferred_confirm_an_outage() {
    for is_deferred in [false, true] {
        let mut outage = Outage::new(Some(THRESHOLD), None, Some(1));
        let open = OpenMessage {
            is_excused: true,
            is_deferred,
            ..OpenMessage::default()
        };
        let sample = Sample {
            place: place(0),
            open,
            started_ms: MINUTE_MS,
            holds_up_others: false,
            is_unavailable: false,
        };
        let acceptance = outage.on_accepted(&sample, MINUTE_MS);
        assert!(acceptance.ends_outage);
        assert_eq!(acceptance.confirms_since_ms.is_none(), is_deferred);
    }
}

#[test]
fn refusals_always_count_without_a_threshold() {
    let mut model = Model::new(1, false);
    (0..20).for_each(|_| model.send(true));
    model.outage.on_corrected(None, model.now_ms);
    (0..20).for_each(|_| model.send(true));
    model.attempt_all(1);
    assert_eq!(model.dead, model.poison);
}
