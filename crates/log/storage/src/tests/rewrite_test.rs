//! Shared segments: their number, their rewriting, and crashes on the way.

use std::io::ErrorKind;

use flotilla_types::{LogIndex, RaftGroupId};

use super::rig::{Rig, World, entries, ignore_result, log_id};
use crate::disk::{CrashStyle, Fault};
use crate::retention::Retention;
use crate::seams::Worker;
use crate::tables::memory::Moment;

fn rig() -> Rig {
    Rig::simulated().with_shared_segments()
}

/// Of groups 1 to 20, the odd ones were just removed.
fn half_dead() -> Rig {
    let rig = rig();
    rig.trickle(1..21, 1..21, 500);
    rig.remove((1..21).step_by(2));
    assert!(rig.storage().usage().segment_dead_bytes > 50_000);
    rig
}

fn assert_recovers(rig: &Rig) {
    rig.run_for(80);
    let usage = rig.storage().usage();
    assert!(
        usage.segment_dead_bytes <= usage.segment_bytes / 8,
        "{usage:?}"
    );
    let files = rig.storage().engine.tables.shared_segments().unwrap();
    assert_eq!(files.len() as u64, usage.segment_count);
    for group in (2..21).step_by(2) {
        rig.assert_holds(group, &entries(group, 1..21, 500));
    }
    assert_eq!(rig.storage().damaged_groups(), []);
}

#[test]
fn number_of_files_follows_the_bytes() {
    for world in World::both() {
        let mut rig = Rig::new(world).with_shared_segments();
        rig.trickle(1..101, 1..21, 400);
        let usage = rig.storage().usage();
        assert!(
            usage.run_count >= 300 && usage.leftover_bytes == 0,
            "{usage:?}"
        );
        assert!(
            usage.segment_bytes / usage.segment_count > 24_000,
            "{usage:?}"
        );
        rig.reopen();
        assert_eq!(rig.storage().usage().segment_bytes, usage.segment_bytes);
        for group in 1..101 {
            rig.assert_holds(group, &entries(group, 1..21, 400));
        }
    }
}

#[test]
fn groups_with_a_short_retention_leave_nothing_to_rewrite() {
    let rig = rig();
    rig.storage().set_retentions((1..21).map(|group| {
        let age_ms = (group % 2 == 1).then_some(60_000);
        (
            RaftGroupId::new(group),
            Retention {
                age_ms,
                ..Retention::default()
            },
        )
    }));
    rig.trickle(1..21, 1..21, 500);
    let before = rig.storage().usage().segment_bytes;
    for group in (1..21).step_by(2) {
        rig.durably(|done| rig.group(group).purge_to(log_id(1, 20), done));
    }
    assert_recovers(&rig);
    let usage = rig.storage().usage();
    assert!(before > 0);
    assert_eq!(
        (usage.segment_bytes, usage.rewritten_bytes),
        (before / 2, 0)
    );
}

#[test]
fn quiet_groups_beside_a_busy_one_do_not_collect_runs_or_files() {
    // The files of few groups are merged because they are small, and those of many because their runs are.
    for quiet in [3, 150] {
        let mut rig = rig();
        for round in 1..61 {
            rig.trickle(1..quiet + 1, round..round + 1, 20);
            rig.append(999, round..round + 1, 300_000);
            rig.run_for(2);
            rig.durably(|done| rig.group(999).purge_to(log_id(1, round), done));
        }
        assert!(rig.storage().usage().rewritten_bytes > 0);
        rig.reopen();
        let usage = rig.storage().usage();
        assert!(
            usage.run_count <= 20 * u64::from(quiet) && usage.segment_count <= 30,
            "{usage:?}"
        );
        rig.assert_holds(2, &entries(2, 1..61, 20));
    }
}

#[test]
fn rewriting_survives_a_power_cut_or_a_failure_at_each_operation() {
    let rig = half_dead();
    let first = rig.tables().operations();
    rig.run_for(20);
    let end = rig.tables().operations();
    assert!(rig.storage().usage().rewritten_bytes > 50_000);
    for at in first..end {
        for (fault, rows_kept) in [(Fault::StopBefore(at), 9), (Fault::StopAfter(at), 0)] {
            println!("{fault:?}");
            let mut rig = half_dead();
            rig.tables().inject(fault);
            rig.run_for(20);
            rig.abandon();
            rig.disk().crash(CrashStyle::Unsynced);
            rig.tables().crash(rows_kept);
            rig.open().unwrap();
            assert_recovers(&rig);
        }
        println!("operation {at} fails");
        let rig = half_dead();
        rig.tables().inject(Fault::Fail(at, ErrorKind::StorageFull));
        assert_recovers(&rig);
    }
}

#[test]
fn read_continues_while_its_files_are_rewritten() {
    let rig = half_dead();
    rig.pass(std::time::Duration::from_secs(20));
    let storage = rig.storage().clone();
    rig.tables()
        .interrupt(Moment::Scan, move || while storage.step() {});
    let all = LogIndex::new(1)..LogIndex::new(21);
    assert!(rig.group(2).read(all, 1 << 20).unwrap() == entries(2, 1..21, 500));
    assert!(rig.storage().usage().rewritten_bytes > 0);
}

#[test]
fn rewriting_uses_the_reserved_space_of_a_full_disk() {
    let mut rig = half_dead();
    rig.config.disk_reserve_bytes = 6 << 20;
    rig.reopen();
    rig.storage().engine.space.restore_ballast();
    rig.leave_free(0);
    assert_recovers(&rig);
}

#[test]
fn lost_file_closes_only_its_groups_and_keeps_their_other_files() {
    let mut rig = rig();
    rig.trickle(1..21, 1..61, 500);
    let tables = &rig.storage().engine.tables;
    let files = tables.shared_segments().unwrap();
    tables.drop_shared_segment(files[0].0).unwrap();
    rig.reopen();
    rig.run_for(30);
    let damaged = rig.storage().damaged_groups();
    assert!(
        damaged.contains(&RaftGroupId::new(1)) && damaged.len() < 10,
        "{damaged:?}"
    );
    assert_eq!(
        rig.storage().engine.tables.shared_segments().unwrap(),
        files[1..]
    );
    rig.assert_holds(20, &entries(20, 1..61, 500));
}

#[test]
fn reset_during_a_rewrite_is_whole_or_undone() {
    for moment in [Moment::Scan, Moment::Ingest] {
        for is_durable in [false, true] {
            let mut rig = half_dead();
            let storage = rig.storage().clone();
            rig.tables().interrupt(moment, move || {
                for group in storage.groups() {
                    storage.reset_group(group, ignore_result());
                    storage
                        .group(group)
                        .unwrap()
                        .append(entries(99, 1..31, 10), ignore_result());
                }
            });
            rig.pass(std::time::Duration::from_secs(20));
            while rig.storage().step_worker(Worker::Sealer) {}
            assert!(!rig.tables().awaits_interruption());
            if is_durable {
                rig.run_for(1);
                assert_eq!(rig.storage().usage().segment_count, 0);
            }
            rig.abandon();
            rig.disk().crash(CrashStyle::Unsynced);
            rig.tables().crash(0);
            rig.open().unwrap();
            if is_durable {
                rig.assert_holds(2, &entries(99, 1..31, 10));
            } else {
                assert_recovers(&rig);
            }
        }
    }
}

#[test]
fn space_returns_after_a_purge_inside_a_run() {
    let rig = rig();
    rig.append(7, 1..31, 1_000);
    rig.seal(7, &[30]);
    rig.durably(|done| rig.group(7).purge_to(log_id(1, 27), done));
    assert!(rig.storage().usage().segment_dead_bytes > 27_000);
    rig.run_for(40);
    assert!(rig.storage().usage().segment_bytes < 3_500);
    rig.assert_holds(7, &entries(7, 28..31, 1_000));
}
