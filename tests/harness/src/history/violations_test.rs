//! Histories with planted faults, which must be found after their translation for the checker.

use bytes::Bytes;
use flotilla_types::Offset;

use super::samples::{acknowledged, history, refused, unknown, whole};
use super::{Extent, Fate, History, Reading, RecordId};

/// A history in which the records 0 to 9 have an unknown outcome.
fn of_unknown<const N: usize>(readings: [Reading; N]) -> History {
    let sent: Vec<_> = (0..10).map(unknown).collect();
    history(&sent, readings)
}

fn part(partition: u32, start: u64, numbers: &[u64]) -> Reading {
    Reading {
        extent: Extent::Part,
        ..whole(partition, start, numbers)
    }
}

#[track_caller]
fn assert_found(history: &History, invariant: &str) {
    let violations = history.violations();
    let is_found = violations.iter().any(|found| found.invariant == invariant);
    assert!(is_found, "no {invariant} in {violations:?}");
}

#[test]
fn kept_records_are_valid() {
    history(&[acknowledged(0, 0, 5)], [whole(0, 5, &[0])]).assert_promise_kept();
    let sent = [acknowledged(0, 0, 0), unknown(1), unknown(2), refused(3)];
    history(&sent, [whole(0, 0, &[0, 1]), whole(1, 0, &[])]).assert_promise_kept();
}

#[test]
fn lost_record_is_found() {
    let sent = [acknowledged(0, 0, 5), acknowledged(1, 0, 6)];
    assert_found(&history(&sent, [whole(0, 5, &[0])]), "unseen");
    assert_found(&history(&sent, [whole(0, 6, &[1])]), "lost-write");
    assert_found(&history(&sent, [whole(0, 0, &[])]), "unseen");
}

#[test]
fn record_that_one_whole_reading_lacks_is_found() {
    let sent = [acknowledged(0, 0, 0), acknowledged(1, 0, 1)];
    for short in [whole(0, 0, &[0]), whole(0, 1, &[1]), whole(0, 0, &[])] {
        let readings = [whole(0, 0, &[0, 1]), short];
        assert_found(&history(&sent, readings), "replica-equality");
    }
    let readings = [part(0, 0, &[0, 1]), whole(0, 0, &[0])];
    assert_found(&history(&sent, readings), "durable-reads");
}

#[test]
fn record_at_another_place_is_found() {
    let sent = [acknowledged(0, 0, 5)];
    assert_found(&history(&sent, [whole(0, 4, &[0])]), "duplicate");
    assert_found(&history(&sent, [whole(0, 8, &[0])]), "duplicate");
    let readings = [whole(0, 5, &[0]), whole(1, 5, &[0])];
    assert_found(&history(&sent, readings), "invented-read");
}

#[test]
fn partition_without_a_whole_reading_is_found() {
    let sent = [acknowledged(0, 1, 5)];
    assert_found(&history(&sent, [whole(0, 0, &[])]), "not covered");
    assert_found(&history(&sent, [part(1, 5, &[0])]), "not covered");
}

#[test]
fn foreign_and_refused_records_are_found() {
    assert_found(&history(&[], [whole(0, 0, &[0])]), "invented-read");
    assert_found(&history(&[refused(0)], [whole(0, 0, &[0])]), "aborted-read");
    let mut reading = whole(0, 0, &[0]);
    reading.records[0].id = None;
    assert_found(&of_unknown([reading]), "invented-read");
}

#[test]
fn changed_key_is_found() {
    let mut reading = whole(0, 0, &[0]);
    reading.records[0].key = Some(Bytes::from_static(b"other"));
    assert_found(&of_unknown([reading]), "invented-read");
}

#[test]
fn consecutive_offsets_are_valid() {
    of_unknown([whole(0, 7, &[0, 1, 2])]).assert_promise_kept();
}

#[test]
fn gaps_repetitions_and_steps_back_are_found() {
    for offset in [9, 7, 6] {
        let mut reading = whole(0, 7, &[0, 1]);
        reading.records[1].offset = Offset::new(offset);
        assert_found(&of_unknown([reading]), "dense");
    }
}

#[test]
fn gaps_and_steps_back_in_a_partial_reading_are_found() {
    for (first, second, invariant) in [(0, 2, "int-poll-skip"), (1, 0, "int-nonmonotonic-poll")] {
        let mut reading = part(0, first, &[first, second]);
        reading.records[1].offset = Offset::new(second);
        assert_found(&of_unknown([whole(0, 0, &[0, 1, 2]), reading]), invariant);
    }
}

#[test]
fn ascending_numbers_are_valid() {
    of_unknown([whole(0, 0, &[0, 2, 5]), whole(1, 0, &[1, 3])]).assert_promise_kept();
}

#[test]
fn overtaken_record_is_found() {
    let readings = [whole(0, 0, &[0, 2, 1, 3])];
    assert_found(&of_unknown(readings), "int-nonmonotonic-send");
}

#[test]
fn order_is_checked_across_batches() {
    let stored_as = |numbers: &[u64]| {
        let places = (0..).zip(numbers);
        let sent: Vec<(RecordId, Fate)> = places
            .map(|(offset, number)| acknowledged(*number, 0, offset))
            .collect();
        history(&sent, [whole(0, 0, numbers)])
    };
    let mut numbers: Vec<_> = (0..2_500).collect();
    stored_as(&numbers).assert_promise_kept();
    numbers.swap(999, 1_000);
    assert_found(&stored_as(&numbers), "nonmonotonic-send");
}

#[test]
fn readings_that_agree_are_valid() {
    of_unknown([whole(0, 0, &[0, 1]), whole(0, 0, &[0, 1])]).assert_promise_kept();
    of_unknown([
        part(0, 0, &[0, 1]),
        part(0, 1, &[1, 2]),
        whole(0, 0, &[0, 1, 2]),
    ])
    .assert_promise_kept();
}

#[test]
fn offset_with_two_records_is_found() {
    let readings = [whole(0, 0, &[0, 1]), whole(0, 1, &[2])];
    assert_found(&of_unknown(readings), "inconsistent-offsets");
}

#[test]
fn second_copy_is_found_in_the_same_partition_and_in_another() {
    assert_found(&of_unknown([whole(0, 0, &[0, 1, 0])]), "duplicate");
    let readings = [whole(0, 0, &[0]), whole(1, 0, &[0])];
    assert_found(&of_unknown(readings), "invented-read");
}
