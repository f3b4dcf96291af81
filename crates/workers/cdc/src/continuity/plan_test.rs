//! A model of the catalog entries of one table, which is changed between surveys.

use std::collections::BTreeSet;

use flotilla_cdc_config::{GapAction, RemovedPartitions};
use flotilla_postgres::Lsn;
use proptest::prelude::*;

use super::{
    Cause, Column, Continuity, Coverage, File, Finding, Operations, Origin, Plan, Policy,
    PublicationMark, Seen, Survey, baseline,
};

const TABLE: &str = "public.orders";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Survey,
    AddColumn,
    VacuumFull,
    AddPartition,
    /// The stream has it.
    Truncate,
    Replace,
    Retype,
    /// `ALTER TABLE` writes all rows again, and the types stay the same.
    Rewrite,
    Unlog,
    Attach,
    Detach,
    TruncatePartition,
    Republish,
    UndoPublishOption,
    /// The stream has a change of it under another name.
    RenameBack,
}

/// A comparison may follow them, but no stop and no copy.
const MILD: [Action; 7] = [
    Action::Survey,
    Action::AddColumn,
    Action::VacuumFull,
    Action::AddPartition,
    Action::Truncate,
    Action::Unlog,
    Action::TruncatePartition,
];
const SERIOUS: [Action; 7] = [
    Action::Replace,
    Action::Retype,
    Action::Attach,
    Action::Detach,
    Action::Republish,
    Action::UndoPublishOption,
    Action::RenameBack,
];

struct World {
    seen: Seen,
    publication: PublicationMark,
    saved: Continuity,
    policy: Policy,
    /// Counts positions, transactions and OIDs.
    now: u32,
}

impl World {
    /// A table with two partitions, whose copy is complete.
    fn new(action: GapAction, removed_partitions: RemovedPartitions) -> Self {
        let operations = Operations::new([true; 4]);
        let mut world = Self {
            seen: Seen {
                name: TABLE.to_owned(),
                id: 1,
                is_partitioned: true,
                may_be_unlogged: true,
                columns: vec![Column::new(2, 1, false)],
                entries: vec![1],
                ..Seen::default()
            },
            publication: PublicationMark {
                operations,
                ..PublicationMark::default()
            },
            saved: Continuity::default(),
            policy: Policy {
                copies: true,
                has_deletes: true,
                needed: operations,
                ..Policy::default()
            },
            now: 1,
        };
        world.policy.gaps.action = action;
        world.policy.gaps.removed_partitions = removed_partitions;
        world.act(Action::AddPartition);
        world.act(Action::AddPartition);
        let findings = baseline::begin(&world.saved, &world.survey(), |_| Some(Coverage::Complete));
        findings
            .iter()
            .for_each(|finding| world.saved.apply(finding));
        world
    }

    fn stopping() -> Self {
        Self::new(GapAction::Stop, RemovedPartitions::Stop)
    }

    fn repairing() -> Self {
        Self::new(GapAction::Repair, RemovedPartitions::Delete)
    }

    fn cause(&self) -> Option<Cause> {
        self.saved.gap(TABLE).map(super::TableGap::cause)
    }

    fn survey(&self) -> Survey {
        let mut seen = self.seen.clone();
        let needed = seen.files_to_read(self.saved.tables.get(TABLE));
        seen.origins.retain(|id, _| needed.contains(id));
        Survey {
            publication: self.publication.clone(),
            tables: vec![seen],
            before: Lsn::new(self.now.into()),
            after: Lsn::new(self.now.into()),
            oldest: self.now.into(),
            next: u64::from(self.now) + 1,
            time_ms: self.now.into(),
        }
    }

    fn check(&mut self) -> Plan {
        let plan = Plan::new(&self.saved, &self.survey(), &self.policy);
        plan.findings
            .iter()
            .for_each(|finding| self.saved.apply(finding));
        self.seen.is_truncated = false;
        plan
    }

    /// Gives the first `count` partitions new files.
    fn renew(&mut self, count: usize, is_rewritten: bool) {
        for file in self.seen.files.values_mut().take(count) {
            file.node = self.now + 1_000;
            file.toast = file.toast.map(|toast| toast + u32::from(is_rewritten));
        }
    }

    fn act(&mut self, action: Action) -> Option<Plan> {
        self.now += 1;
        let (now, table) = (self.now, TABLE.to_owned());
        match action {
            Action::Survey => return Some(self.check()),
            Action::AddColumn => {
                self.seen.altered_by = now;
                self.seen
                    .columns
                    .push(Column::new(2 * now as u16, 1, false));
            }
            Action::VacuumFull => self.renew(usize::MAX, false),
            Action::AddPartition | Action::Attach => {
                let file = File {
                    node: now,
                    toast: now.is_multiple_of(2).then_some(now),
                    link: now.into(),
                    ..File::default()
                };
                let origin = match action {
                    Action::Attach => Origin::Earlier,
                    _ => Origin::Streamed,
                };
                self.seen.files.insert(now, file);
                self.seen.origins.insert(now, origin);
            }
            Action::Truncate => {
                self.renew(usize::MAX, false);
                self.seen.is_truncated = true;
            }
            Action::Replace => (self.seen.id, self.seen.created) = (now, now),
            Action::Retype => {
                self.seen.altered_by = now;
                self.seen.columns[0] = Column::new(2, now as u16, false);
                self.renew(usize::MAX, true);
            }
            Action::Rewrite => {
                self.seen.altered_by = now;
                self.renew(usize::MAX, true);
            }
            Action::Unlog => self.renew(1, true),
            Action::Detach => drop(self.seen.files.pop_first()),
            Action::TruncatePartition => self.renew(1, false),
            Action::Republish => self.seen.entries = vec![now.into()],
            Action::UndoPublishOption => self.publication.version = now,
            Action::RenameBack => {
                let mark = &self.saved.tables[TABLE];
                let cause = mark.conflict(TABLE, self.seen.id, None, now.into())?;
                self.saved.apply(&Finding::Missed { table, cause });
            }
        }
        None
    }
}

fn mild() -> impl Strategy<Value = Vec<Action>> {
    prop::collection::vec(prop::sample::select(&MILD[..]), 0..20)
}

fn serious() -> impl Strategy<Value = Action> {
    prop::sample::select(&SERIOUS[..])
}

proptest! {
    #[test]
    fn mild_changes_neither_stop_nor_copy(actions in mild()) {
        let mut world = World::stopping();
        for action in actions.into_iter().chain([Action::Survey]) {
            let plan = world.act(action).unwrap_or_default();
            prop_assert_eq!(Plan { findings: Vec::new(), ..plan }, Plan::default());
        }
        prop_assert_eq!(world.check(), Plan::default());
    }

    #[test]
    fn a_stop_lasts_until_a_copy_or_an_acceptance(before in mild(), harm in serious(), after in mild(), way in 0..3) {
        let mut world = World::stopping();
        for action in before.into_iter().chain([harm, Action::Survey]).chain(after) {
            world.act(action);
        }
        let stopped = world.check();
        prop_assert_eq!((stopped.gaps.len(), stopped.copy.len()), (1, 0));
        let named = BTreeSet::from([TABLE.to_owned()]);
        match way {
            0 => world.policy.gaps.copies_again = true,
            1 => world.policy.requested = named,
            _ => world.policy.accepted = named,
        }
        let mended = world.check();
        prop_assert_eq!((mended.gaps.len(), mended.copy.len()), (0, usize::from(way < 2)));
        prop_assert!(way == 2 || world.saved.gap(TABLE).is_some_and(|gap| gap.is_copied && gap.lacks_deletes));
        world.policy.requested.clear();
        let next = world.check();
        prop_assert!(next.gaps.is_empty() && next.copy.is_empty());
    }

    #[test]
    fn a_gap_marks_its_table_and_stops_nothing(before in mild(), harm in serious(), after in mild()) {
        let mut world = World::repairing();
        for action in before.into_iter().chain([harm]).chain(after).chain([Action::Survey]) {
            prop_assert!(world.act(action).is_none_or(|plan| plan.gaps.is_empty()));
        }
        let gap = world.saved.gap(TABLE).unwrap();
        prop_assert!(gap.needs_comparison() && (gap.lacks_rows || gap.lacks_deletes));
        world.check();
        prop_assert_eq!(world.check(), Plan::default());
    }
}

#[test]
fn new_files_are_compared_unless_the_catalog_rules_out_a_gap() {
    let with_toast = File {
        toast: Some(7),
        ..File::default()
    };
    for (file, may_be_unlogged, action, expected) in [
        (with_toast, true, Action::VacuumFull, None),
        (with_toast, true, Action::Unlog, Some(Cause::NewFile)),
        (with_toast, false, Action::Retype, Some(Cause::Retyped)),
        (File::default(), false, Action::VacuumFull, None),
        (
            File::default(),
            false,
            Action::Rewrite,
            Some(Cause::NewFile),
        ),
        (
            File::default(),
            true,
            Action::VacuumFull,
            Some(Cause::NewFile),
        ),
        (File::default(), true, Action::Truncate, None),
    ] {
        let mut world = World::repairing();
        (world.seen.is_partitioned, world.seen.may_be_unlogged) = (false, may_be_unlogged);
        world.seen.files = [(1, file)].into();
        world.saved.tables.get_mut(TABLE).unwrap().files = world.seen.files.clone();
        world.act(action);
        world.check();
        assert_eq!(
            world.cause(),
            expected,
            "{file:?} {may_be_unlogged} {action:?}"
        );
    }
}

#[test]
fn a_new_file_marks_an_outbox_only_if_it_may_have_been_unlogged() {
    for (toast, actions, expected) in [
        (Some(7), &[Action::VacuumFull][..], None),
        (Some(7), &[Action::Truncate], None),
        (None, &[Action::Truncate], None),
        (Some(7), &[Action::Retype], None),
        (Some(7), &[Action::Rewrite], None),
        (Some(7), &[Action::Unlog], Some(Cause::NewFile)),
        (
            None,
            &[Action::Truncate, Action::Survey, Action::Unlog],
            Some(Cause::NewFile),
        ),
    ] {
        let mut world = World::repairing();
        world.seen.is_outbox = true;
        world.seen.is_partitioned = false;
        world.seen.files = [(
            1,
            File {
                toast,
                ..File::default()
            },
        )]
        .into();
        world.saved.tables.get_mut(TABLE).unwrap().files = world.seen.files.clone();
        for action in actions {
            world.act(*action);
        }
        world.check();
        assert_eq!(world.cause(), expected, "{toast:?} {actions:?}");
    }
}

#[test]
fn columns_that_change_old_rows_mark_the_table() {
    let (first, other) = (Column::new(2, 1, false), Column::new(4, 1, false));
    for (columns, last_filled_column, is_marked) in [
        (vec![first, other], 1, false),
        (vec![Column::DROPPED, other], 0, false),
        (vec![first, other], 2, true),
        (vec![Column::DROPPED, first], 0, true),
        (vec![other], 0, true),
    ] {
        for mut world in [World::repairing(), World::stopping()] {
            (world.seen.columns, world.seen.last_filled_column) =
                (columns.clone(), last_filled_column);
            world.check();
            let is_marked = is_marked && world.policy.gaps.action == GapAction::Repair;
            assert_eq!(
                world.cause(),
                is_marked.then_some(Cause::ColumnsChanged),
                "{columns:?}"
            );
        }
    }
}

#[test]
fn a_renamed_key_needs_all_rows_and_a_retype_removes_no_partition() {
    let mut world = World::new(GapAction::Repair, RemovedPartitions::Ignore);
    world.seen.columns = vec![Column::new(4, 1, true)];
    world.check();
    assert!(world.saved.gap(TABLE).unwrap().lacks_rows);
    world.act(Action::Retype);
    world.check();
    assert!(world.saved.removals.is_empty());
}

#[test]
fn a_new_type_in_an_empty_table_is_no_reason_to_stop() {
    let mut world = World::stopping();
    world.act(Action::Retype);
    world.seen.empty = world.seen.files.keys().copied().collect();
    assert_eq!(world.check().gaps, []);
}

#[test]
fn a_table_is_compared_if_no_survey_has_seen_its_first_columns() {
    let mut world = World::repairing();
    world.saved.tables.clear();
    world.policy.surveyed = Some(2);
    (world.seen.created, world.seen.is_published_from_start) = (3, true);
    assert!(world.check().copy.is_empty());
    assert_eq!(world.cause(), Some(Cause::NewTable));
}

#[test]
fn a_new_table_that_cannot_be_read_is_marked_and_not_copied() {
    let mut world = World::repairing();
    world.saved.tables.clear();
    world.seen.is_unreadable = true;
    assert!(world.check().copy.is_empty());
    assert_eq!(world.cause(), Some(Cause::Skipped));
}

#[test]
fn a_gap_starts_no_copy_that_the_properties_forbid() {
    let mut world = World::repairing();
    world.policy.uncopied.insert(TABLE.to_owned());
    world.act(Action::Replace);
    assert!(world.check().copy.is_empty());
    assert_eq!(world.cause(), Some(Cause::Replaced));
}

#[test]
fn repeated_changes_of_the_publication_repeat_no_old_events_of_an_outbox() {
    let mut world = World::repairing();
    world.seen.is_outbox = true;
    world.saved.checkpoint.delivered = Some(2);
    world.check();
    for _ in 0..2 {
        world.act(Action::UndoPublishOption);
        assert_eq!(world.check().copy, [TABLE]);
        assert_eq!(world.saved.tables[TABLE].delivered_before, Some(2));
        world.policy.copying.insert(TABLE.to_owned());
        world.saved.checkpoint.delivered = Some(9);
    }
}

#[test]
fn the_rows_of_a_removed_partition_are_kept_unless_deletes_are_asked_for() {
    for (removed, cause, is_kept) in [
        (RemovedPartitions::Ignore, None, true),
        (RemovedPartitions::Stop, Some(Cause::PartitionRemoved), true),
        (
            RemovedPartitions::Delete,
            Some(Cause::PartitionRemoved),
            false,
        ),
    ] {
        let mut world = World::new(GapAction::Repair, removed);
        world.act(Action::Detach);
        world.check();
        world.saved.on_new_slot();
        assert_eq!(
            (world.cause(), world.saved.removals.contains_key(TABLE)),
            (cause, is_kept)
        );
    }
}

#[test]
fn the_removal_of_an_empty_partition_is_no_reason_to_stop() {
    let mut world = World::stopping();
    world.seen.empty = world.seen.files.keys().take(1).copied().collect();
    world.check();
    world.act(Action::Detach);
    assert_eq!(world.check().gaps, []);
    assert_eq!(world.cause(), Some(Cause::PartitionChanged));
}

#[test]
fn ignoring_removed_partitions_ends_their_gap_and_no_other() {
    for (others, gaps) in [(None, 0), (Some(Action::Attach), 1)] {
        let mut world = World::stopping();
        for action in [Action::Detach, Action::Survey].into_iter().chain(others) {
            world.act(action);
        }
        world.policy.gaps.removed_partitions = RemovedPartitions::Ignore;
        assert_eq!(world.check().gaps.len(), gaps);
    }
}

#[test]
fn a_gap_that_has_stopped_the_connector_outlives_its_slot() {
    let mut world = World::stopping();
    world.act(Action::Retype);
    world.check();
    world.saved.on_new_slot();
    assert_eq!(world.cause(), Some(Cause::Retyped));
}

#[test]
fn without_copies_only_tables_that_are_created_later_are_copied() {
    for (created, copies) in [(1, 0), (3, 1)] {
        let mut world = World::stopping();
        world.saved.tables.clear();
        (world.policy.copies, world.policy.surveyed) = (false, Some(2));
        world.seen.created = created;
        assert_eq!(world.check().copy.len(), copies);
    }
}

#[test]
fn a_table_that_was_unlogged_before_its_first_survey_is_repaired() {
    for was_unlogged in [false, true] {
        let mut world = World::stopping();
        world.saved.tables.clear();
        world.policy.surveyed = Some(2);
        (world.seen.created, world.seen.is_published_from_start) = (3, true);
        if was_unlogged {
            world.act(Action::Unlog);
        }
        assert_eq!(world.check().copy.len(), usize::from(was_unlogged));
        assert_eq!(world.cause().is_some(), was_unlogged);
    }
}

#[test]
fn a_table_that_was_unlogged_and_altered_during_its_copy_is_repaired() {
    let mut world = World::stopping();
    world.policy.copying.insert(TABLE.to_owned());
    for action in [Action::Survey, Action::Unlog, Action::Retype] {
        world.act(action);
    }
    assert_eq!(world.check().copy, [TABLE]);
    assert!(world.saved.gap(TABLE).unwrap().lacks_deletes);
}

#[test]
fn an_upgraded_cluster_differs_from_one_that_the_same_script_has_set_up() {
    let mut world = World::stopping();
    world.saved.checkpoint.surveyed = Some(2);
    let needed = world.policy.needed;
    assert_eq!(
        baseline::upgrade(&world.saved, &world.survey(), needed),
        None
    );
    (world.seen.created, world.seen.entries) = (3, vec![7]);
    world.publication.version = 3;
    let findings = baseline::upgrade(&world.saved, &world.survey(), needed).unwrap();
    findings
        .iter()
        .for_each(|finding| world.saved.apply(finding));
    assert_eq!(world.check(), Plan::default());
}
