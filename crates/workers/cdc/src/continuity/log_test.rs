//! A model of a database with one slot, which is crashed, restored, promoted and tampered with.

use flotilla_postgres::Lsn;
use proptest::prelude::*;

use super::{Continuity, History, Ledger, Loss, Record, ResumeError, Server, Written, resume};

/// Bytes of the log that an entry takes.
const STEP: u64 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Entry {
    /// Each has a number of its own.
    Change(u64),
    Heartbeat(u64),
    /// The stream does not have it.
    Other,
}

#[derive(Clone, Debug, Default)]
struct Database {
    log: Vec<Entry>,
    slot: u64,
    /// The position of the slot that is on disk, and on the standby.
    synced: u64,
    server: Server,
    ancestors: Vec<(u32, Lsn)>,
}

#[derive(Clone, Debug)]
enum Action {
    Change,
    Heartbeat,
    Other,
    /// A node that fails saves no checkpoint.
    Capture {
        fails: bool,
    },
    Sync,
    Crash,
    /// Of a standby that lacks no change, but may lack the entries after the last one.
    PromoteCurrent,
    BackUp,
    Restore,
    /// Of a standby that lacks this many entries.
    PromoteLate(usize),
    CreateSlotAgain,
}

#[derive(Default)]
struct World {
    database: Database,
    backup: Database,
    saved: Continuity,
    /// The changes in the topic with their positions.
    topic: Vec<(u64, u64)>,
    /// The position of a repair in the topic.
    repair: Option<Lsn>,
    numbers: u64,
}

impl Database {
    fn end(&self) -> u64 {
        self.log.len() as u64 * STEP
    }

    fn changes(&self) -> Vec<u64> {
        let changes = self.log.iter().filter_map(|entry| match entry {
            Entry::Change(number) => Some(*number),
            Entry::Heartbeat(_) | Entry::Other => None,
        });
        changes.collect()
    }
}

impl World {
    fn new() -> Self {
        let mut world = Self::default();
        world.capture(false).unwrap();
        world
    }

    fn act(&mut self, action: &Action) -> Result<(), ResumeError> {
        self.numbers += 1;
        let database = &mut self.database;
        match *action {
            Action::Change => database.log.push(Entry::Change(self.numbers)),
            Action::Heartbeat => database.log.push(Entry::Heartbeat(self.numbers)),
            Action::Other => database.log.push(Entry::Other),
            Action::Capture { fails } => return self.capture(fails),
            Action::Sync => database.synced = database.slot,
            Action::Crash => self.restart(),
            Action::PromoteCurrent => {
                let mut later = database.log.iter().rev();
                let lost = later.position(|entry| matches!(entry, Entry::Change(_)));
                self.promote(lost.unwrap_or_default());
            }
            Action::BackUp => self.backup = database.clone(),
            Action::Restore => {
                *database = self.backup.clone();
                self.restart();
            }
            Action::PromoteLate(lost) => self.promote(lost),
            Action::CreateSlotAgain => {
                database.log.push(Entry::Other);
                (database.slot, database.synced) = (database.end(), database.end());
            }
        }
        Ok(())
    }

    fn restart(&mut self) {
        self.database.slot = self.database.synced;
        self.database.server.started = self.numbers.to_string();
    }

    fn promote(&mut self, lost: usize) {
        let database = &mut self.database;
        let begin = database
            .ancestors
            .last()
            .map_or(0, |(_, switch)| switch.get() / STEP);
        let kept = database.log.len().saturating_sub(lost).max(begin as usize);
        database.log.truncate(kept);
        let end = database.end();
        database.synced = database.synced.min(end);
        database
            .ancestors
            .push((database.server.timeline, Lsn::new(end)));
        database.server.timeline = self.numbers as u32;
        self.restart();
    }

    /// Reads to the end of the log.
    fn capture(&mut self, fails: bool) -> Result<(), ResumeError> {
        let database = &mut self.database;
        let history = History {
            server: database.server.clone(),
            end: Lsn::new(database.end()),
            ancestors: database.ancestors.clone(),
        };
        let stored = self.topic.last().map(|(position, _)| Lsn::new(*position));
        let written = Written {
            commit: stored,
            record: stored.max(self.repair),
        };
        let slot = Lsn::new(database.slot);
        self.saved.checkpoint = resume(&self.saved, &history, slot, written)?;
        self.saved.server = Some(history.server);
        let mut ledger = Ledger::new(self.saved.checkpoint, slot);
        let entries = (0..).step_by(STEP as usize).zip(&database.log);
        for (position, entry) in entries.filter(|(position, _)| *position >= slot.get()) {
            let record = |digest| Record {
                position,
                digest: Some(digest),
            };
            let checked = match *entry {
                Entry::Change(number) => ledger.on_change(record(number)),
                Entry::Heartbeat(number) => ledger.on_heartbeat(record(number)),
                Entry::Other => ledger.on_reached(Lsn::new(position + STEP)),
            };
            checked.map_err(ResumeError::Loss)?;
            if let Entry::Change(number) = *entry
                && self.topic.last().is_none_or(|(last, _)| *last < position)
            {
                self.topic.push((position, number));
            }
            ledger.on_stored(Lsn::new(position + STEP));
        }
        let (checkpoint, confirmed) = ledger.checkpoint().unwrap();
        if !fails {
            (self.saved.checkpoint, database.slot) = (checkpoint, confirmed.get());
        }
        Ok(())
    }

    fn is_equal(&self) -> bool {
        let events = self.topic.iter().map(|(_, number)| *number);
        events.eq(self.database.changes())
    }

    fn run(actions: &[Action]) -> Result<Self, ResumeError> {
        let mut world = Self::new();
        actions.iter().try_for_each(|action| world.act(action))?;
        world.capture(false).map(|()| world)
    }
}

const CAPTURE: Action = Action::Capture { fails: false };

fn harmless() -> impl Strategy<Value = Action> {
    prop::sample::select(vec![
        Action::Change,
        Action::Heartbeat,
        Action::Other,
        CAPTURE,
        Action::Sync,
        Action::Crash,
        Action::PromoteCurrent,
        Action::BackUp,
    ])
}

proptest! {
    #[test]
    fn crashes_and_promotions_of_current_standbys_never_stop_the_capture(
        actions in prop::collection::vec(prop_oneof![8 => harmless(), 1 => Just(Action::Capture { fails: true })], 0..60),
    ) {
        prop_assert_eq!(World::run(&actions).map(|world| world.is_equal()), Ok(true));
    }

    #[test]
    fn the_topic_has_every_change_or_the_capture_stops(
        before in prop::collection::vec(harmless(), 0..30),
        event in prop_oneof![
            Just(Action::Restore),
            (1..6_usize).prop_map(Action::PromoteLate),
            Just(Action::CreateSlotAgain),
        ],
        after in prop::collection::vec(harmless(), 0..30),
    ) {
        let actions = [before, vec![event], after].concat();
        prop_assert!(World::run(&actions).ok().is_none_or(|world| world.is_equal()));
    }
}

#[test]
fn a_restored_log_that_has_grown_past_its_old_end_is_recognised() {
    let lost = [Action::BackUp, Action::Change, CAPTURE, Action::Restore];
    let actions = [&lost[..], &[Action::Change, Action::Change]].concat();
    assert_eq!(
        World::run(&actions).err(),
        Some(ResumeError::Loss(Loss::Diverged))
    );
}

#[test]
fn a_lost_change_that_only_a_partition_knows_is_recognised() {
    let unsaved = [
        Action::Other,
        Action::Change,
        Action::Capture { fails: true },
    ];
    let actions = [&unsaved[..], &[Action::PromoteLate(1), Action::Change]].concat();
    assert_eq!(
        World::run(&actions).err(),
        Some(ResumeError::Loss(Loss::Diverged))
    );
}

#[test]
fn a_slot_that_is_created_after_a_promotion_is_not_trusted() {
    let quiet = [
        Action::Change,
        Action::Other,
        Action::Other,
        Action::Other,
        CAPTURE,
    ];
    let promoted = [
        Action::PromoteCurrent,
        Action::Change,
        Action::CreateSlotAgain,
    ];
    let stopped = World::run(&[&quiet[..], &promoted].concat()).err();
    assert!(matches!(
        stopped,
        Some(ResumeError::Loss(Loss::SlotAhead { .. }))
    ));
}

#[test]
fn a_repair_beyond_the_end_of_the_old_timeline_would_hide_changes() {
    let mut world = World::run(&[Action::Change, Action::Other, Action::Other]).unwrap();
    world.repair = Some(Lsn::new(world.database.end() - 1));
    world.act(&Action::PromoteCurrent).unwrap();
    world.act(&Action::Change).unwrap();
    assert_eq!(world.capture(false), Err(ResumeError::Loss(Loss::Diverged)));
}

#[test]
fn a_standby_that_is_behind_is_waited_for() {
    let world = World::run(&[Action::Change, Action::Change]).unwrap();
    let mut history = History::default();
    history.server.is_standby = true;
    let resumed = resume(&world.saved, &history, Lsn::default(), Written::default());
    assert_eq!(resumed, Err(ResumeError::Behind));
}
