//! A journal with its own directory.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::rig::{Rig, World, entries};
use crate::disk::{CrashStyle, Fault};
use crate::error::{Mismatch, OpenError};
use crate::health::write_pressure::WritePressure;
use crate::storage::Storage;
use crate::volumes::journal_files;

fn beside(rig: &Rig, name: &str) -> PathBuf {
    rig.config.data_dir.with_file_name(name)
}

/// Closed, with entries in a journal that has not been moved yet.
fn before_move(world: World) -> Rig {
    let mut rig = Rig::new(world);
    rig.append(7, 1..40, 3_000);
    rig.close();
    rig.config.journal_dir = Some(beside(&rig, "fast"));
    rig
}

fn moved() -> Rig {
    let mut rig = before_move(World::real());
    rig.open().unwrap();
    rig
}

fn copy(from: &Path, to: &Path) {
    assert!(
        Command::new("cp")
            .arg("-r")
            .args([from, to])
            .status()
            .unwrap()
            .success()
    );
}

fn mismatch(rig: &mut Rig) -> Mismatch {
    match rig.open() {
        Err(OpenError::Unpaired { mismatch, .. }) => mismatch,
        other => panic!("{other:?}"),
    }
}

#[test]
fn journal_is_moved_at_the_start_and_can_be_moved_back_by_hand() {
    let mut rig = before_move(World::real());
    let inspected = Storage::open_read_only(rig.config.clone())
        .unwrap()
        .unwrap();
    inspected.close();
    drop(inspected);
    assert!(!beside(&rig, "fast").exists());

    rig.open().unwrap();
    rig.append(7, 40..50, 3_000);
    rig.close();
    let inner = rig.config.inner_journal_directory();
    assert_eq!(fs::read_dir(&inner).unwrap().count(), 0);
    rig.config.journal_dir = None;
    assert_eq!(mismatch(&mut rig), Mismatch::NoJournal);

    fs::rename(beside(&rig, "fast"), inner).unwrap();
    rig.open().unwrap();
    rig.assert_holds(7, &entries(7, 1..50, 3_000));
}

#[test]
fn journal_that_was_copied_back_is_never_replaced_by_its_original() {
    for keeps_stamp in [true, false] {
        let mut rig = moved();
        rig.close();
        let inner = rig.config.inner_journal_directory();
        copy(&beside(&rig, "fast").join("."), &inner);
        if !keeps_stamp {
            fs::remove_file(inner.join("PAIR")).unwrap();
        }
        let files = fs::read_dir(&inner).unwrap().count();
        assert_eq!(mismatch(&mut rig), Mismatch::SecondJournal);
        assert_eq!(fs::read_dir(&inner).unwrap().count(), files);
    }
}

#[test]
fn journal_that_was_moved_back_can_be_moved_out_again() {
    let mut rig = moved();
    rig.close();
    fs::rename(beside(&rig, "fast"), rig.config.inner_journal_directory()).unwrap();
    for _ in 0..2 {
        rig.open().unwrap();
        rig.assert_holds(7, &entries(7, 1..40, 3_000));
        rig.close();
    }
    let inner = rig.config.inner_journal_directory();
    assert_eq!(fs::read_dir(inner).unwrap().count(), 0);
}

#[test]
fn directory_that_another_node_is_moving_to_is_refused() {
    let mut rig = before_move(World::real());
    fs::create_dir(beside(&rig, "fast")).unwrap();
    let other_node = fs::File::open(beside(&rig, "fast")).unwrap();
    other_node.lock().unwrap();
    assert_eq!(mismatch(&mut rig), Mismatch::Foreign);
}

#[test]
fn full_volume_of_the_journal_refuses_producers_and_is_named() {
    let mut rig = before_move(World::simulated());
    // The simulated directories share their space, so only the reserves differ.
    rig.config.disk_reserve_bytes = 0;
    rig.open().unwrap();
    rig.run_for(25);
    rig.leave_free(0);
    rig.storage().engine.space.look();
    assert_eq!(rig.storage().write_pressure(), WritePressure::DiskFull);
    let journal = beside(&rig, "fast");
    assert_eq!(rig.storage().full_directory(), Some((journal.as_path(), 0)));
    rig.leave_free(1 << 30);
    rig.run_for(1);
    assert_eq!(rig.storage().write_pressure(), WritePressure::None);
}

#[test]
fn directory_of_another_node_or_an_empty_one_is_refused() {
    let mut rig = moved();
    rig.close();
    let own = rig.config.clone();
    rig.config.journal_dir = Some(beside(&rig, "empty"));
    assert_eq!(mismatch(&mut rig), Mismatch::NoJournal);

    let mut unmoved = before_move(World::real());
    let other = before_move(World::real());
    for journal in [
        own.journal_directory(),
        other.config.inner_journal_directory(),
    ] {
        unmoved.config.journal_dir = Some(journal);
        assert_eq!(mismatch(&mut unmoved), Mismatch::Foreign);
    }
    rig.config = own.clone();
    rig.config.data_dir = beside(&rig, "replaced");
    assert_eq!(mismatch(&mut rig), Mismatch::Foreign);

    rig.config = own;
    rig.open().unwrap();
    rig.assert_holds(7, &entries(7, 1..40, 3_000));
}

#[test]
fn older_copy_of_either_directory_is_refused_even_without_a_restart_in_between() {
    let mut rig = moved();
    let own = rig.config.clone();
    copy(&own.journal_directory(), &beside(&rig, "old-journal"));
    copy(&own.data_dir, &beside(&rig, "old-data"));
    rig.run_for(25);
    rig.abandon();

    rig.config.journal_dir = Some(beside(&rig, "old-journal"));
    assert_eq!(mismatch(&mut rig), Mismatch::OlderJournal);
    rig.config = own;
    rig.config.data_dir = beside(&rig, "old-data");
    assert_eq!(mismatch(&mut rig), Mismatch::OlderData);
}

#[test]
fn journal_with_only_its_stamp_is_missing() {
    let mut rig = moved();
    rig.close();
    let journal = rig.config.journal_directory();
    for name in journal_files(rig.seams().disk.as_ref(), &journal).unwrap() {
        fs::remove_file(journal.join(name)).unwrap();
    }
    assert!(matches!(rig.open(), Err(OpenError::Incomplete { .. })));
}

#[test]
fn move_survives_a_power_failure_at_every_step() {
    let mut whole = before_move(World::simulated());
    let first = whole.disk().operations();
    whole.open().unwrap();
    for operation in first..whole.disk().operations() {
        for style in [
            CrashStyle::Unsynced,
            CrashStyle::Sectors { seed: operation },
        ] {
            println!("{style:?} after operation {operation}");
            let mut rig = before_move(World::simulated());
            rig.disk().inject(Fault::StopAfter(operation));
            drop(rig.open());
            rig.abandon();
            rig.disk().crash(style);
            rig.tables().crash(0);
            rig.open().unwrap();
            rig.assert_holds(7, &entries(7, 1..40, 3_000));
        }
    }
}
