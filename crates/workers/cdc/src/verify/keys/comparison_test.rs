//! The verdicts for histories of changes, with and without a loss.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::{Comparison, Content, Entry, Rules, Stamp, Verdict};
use crate::verify::events::{ABSENT, DEFAULT, Deletes, NOT_SENT, NULL, OR_NULL, UNCHANGED};

const PARTITIONS: u32 = 3;

#[derive(Clone, Copy, Debug)]
enum Step {
    Write(u8),
    /// An update that leaves the large value alone.
    Touch(u8),
    Delete(u8),
    Move(u8, u8),
    Truncate,
}

/// A table of two columns, and the records of its changes.
#[derive(Default)]
struct Model {
    table: BTreeMap<u8, [u32; 2]>,
    records: Vec<(u8, Stamp, Option<[u32; 2]>, bool)>,
    ends: [u64; PARTITIONS as usize],
    truncate: Option<Stamp>,
    clock: u32,
}

impl Model {
    fn apply(&mut self, step: Step) {
        self.clock += 1;
        let value = self.clock + NULL;
        match step {
            Step::Write(key) => self.write(key, [value, value]),
            Step::Touch(key) if self.table.contains_key(&key) => {
                self.table.entry(key).and_modify(|row| row[0] = value);
                let stamp = self.stamp(key);
                self.records
                    .push((key, stamp, Some([value, UNCHANGED]), false));
            }
            Step::Delete(key) if self.table.remove(&key).is_some() => {
                let stamp = self.stamp(key);
                self.records.push((key, stamp, None, false));
            }
            Step::Move(from, to) if !self.table.contains_key(&to) => {
                if let Some(row) = self.table.remove(&from) {
                    self.write(to, row);
                    let stamp = self.records.last().unwrap().1;
                    self.records.push((from, stamp, None, true));
                }
            }
            Step::Truncate => {
                self.table.clear();
                self.truncate = Some(self.stamp(0));
            }
            Step::Touch(_) | Step::Delete(_) | Step::Move(..) => {}
        }
    }

    fn write(&mut self, key: u8, row: [u32; 2]) {
        self.table.insert(key, row);
        let stamp = self.stamp(key);
        self.records.push((key, stamp, Some(row), false));
    }

    fn stamp(&mut self, key: u8) -> Stamp {
        let partition = u32::from(key) % PARTITIONS;
        self.ends[partition as usize] += 1;
        Stamp {
            partition,
            offset: self.ends[partition as usize] - 1,
            // Several changes have one time.
            time_ms: (self.clock / 4).into(),
            lsn: Some(self.clock.into()),
            is_copy: false,
            may_be_foreign: false,
        }
    }

    fn rules(&self) -> Rules {
        Rules {
            began_at: self.ends.to_vec(),
            log_start: Vec::new(),
            truncate: self.truncate,
            skipped_truncate: None,
            removal: None,
            has_statement: false,
            needs_large_values: false,
            skips_inserts: false,
            skips_updates: false,
            deletes: Deletes::Written,
            is_copied: true,
        }
    }

    fn verdicts(&self, table: &BTreeMap<u8, [u32; 2]>, rules: &Rules) -> BTreeMap<u8, Verdict> {
        let bytes = |row: [u32; 2]| row.map(u32::to_le_bytes).concat();
        let mut comparison = Comparison::new(rules, 0);
        for (key, row) in table {
            comparison.add(&Entry::Row {
                key: &[*key],
                chunk: 0,
                partition: u32::from(*key) % PARTITIONS,
                checksums: &bytes(*row),
            });
        }
        let mut records = self.records.clone();
        records.sort_by_key(|(_, stamp, ..)| stamp.partition);
        for (key, stamp, row, is_moved) in records {
            let checksums = row.map(bytes);
            let content = match &checksums {
                Some(checksums) => Content::Checksums(checksums),
                None if is_moved => Content::Moved,
                None => Content::Deleted,
            };
            comparison.add(&Entry::Record {
                key: &[key],
                stamp,
                content,
            });
        }
        comparison
            .verdicts()
            .map(|(key, verdict)| (key[0], verdict))
            .collect()
    }
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        8 => (0..6_u8).prop_map(Step::Write),
        4 => (0..6_u8).prop_map(Step::Touch),
        3 => (0..6_u8).prop_map(Step::Delete),
        3 => (0..6_u8, 0..6_u8).prop_map(|(from, to)| Step::Move(from, to)),
        1 => Just(Step::Truncate),
    ];
    prop::collection::vec(step, 0..30)
}

fn model(steps: &[Step]) -> Model {
    let mut model = Model::default();
    steps.iter().for_each(|step| model.apply(*step));
    model
}

proptest! {
    #[test]
    fn changes_during_a_verification_are_no_differences(earlier in steps(), during in steps()) {
        let mut model = model(&earlier);
        let mut rules = model.rules();
        // Each key is read at another moment.
        let mut read = model.table.clone();
        for (index, step) in during.into_iter().enumerate() {
            model.apply(step);
            let key = (index % 7) as u8;
            read.remove(&key);
            read.extend(model.table.get(&key).map(|row| (key, *row)));
        }
        rules.truncate = model.truncate;
        for (key, verdict) in model.verdicts(&read, &rules) {
            prop_assert!(matches!(verdict, Verdict::Equal | Verdict::Changed), "{key}: {verdict:?}");
        }
    }

    #[test]
    fn lost_changes_are_exactly_the_differences(captured in steps(), lost in steps()) {
        let model = model(&captured);
        let table = self::model(&[captured, lost].concat()).table;
        let verdicts = model.verdicts(&table, &model.rules());
        for key in 0..6 {
            let verdict = verdicts.get(&key);
            let is_right = match (table.get(&key), model.table.get(&key)) {
                (None, None) => verdict.is_none(),
                (Some(_), None) => matches!(verdict, Some(Verdict::Missing { .. })),
                (None, Some(_)) => verdict == Some(&Verdict::LeftOver),
                (Some(row), Some(known)) if row == known => verdict == Some(&Verdict::Equal),
                (Some(_), Some(_)) => matches!(verdict, Some(Verdict::Different { .. })),
            };
            prop_assert!(is_right, "{key}: {verdict:?}");
        }
    }
}

#[test]
fn stand_ins_are_named_and_equal_only_what_they_stand_for() {
    const OTHER: u32 = 99;
    let verdict = |in_event, in_table: Option<u32>| {
        let mut model = model(&[Step::Write(0), Step::Touch(0)]);
        model.records[1].2.as_mut().unwrap()[1] = in_event;
        let [small, large] = model.table[&0];
        let table = BTreeMap::from([(0, [small, in_table.unwrap_or(large)])]);
        model.verdicts(&table, &model.rules()).remove(&0).unwrap()
    };
    let stand_ins = |not_sent, defaults| Verdict::StandIns { not_sent, defaults };
    let different = Verdict::Different {
        chunk: 0,
        fields: vec![1],
    };
    let marked_unchanged = UNCHANGED | NOT_SENT;
    let marked_null = NULL | DEFAULT;
    let unmarked_default = OTHER | OR_NULL | DEFAULT;
    for (in_event, in_table, expected) in [
        (marked_unchanged, None, stand_ins(vec![1], vec![])),
        (marked_unchanged, Some(NULL), different.clone()),
        (marked_null, Some(NULL), stand_ins(vec![], vec![1])),
        (marked_null, Some(OTHER), different),
        (unmarked_default, Some(NULL), stand_ins(vec![], vec![1])),
        (unmarked_default, Some(unmarked_default), Verdict::Equal),
        (NULL, Some(NULL), Verdict::Equal),
    ] {
        assert_eq!(verdict(in_event, in_table), expected, "{in_event:x}");
    }
}

#[test]
fn ambiguous_null_equals_null_and_the_previous_value() {
    let mut model = model(&[Step::Write(0), Step::Touch(0), Step::Touch(0)]);
    for record in &mut model.records[1..] {
        record.2.as_mut().unwrap()[1] = UNCHANGED | OR_NULL;
    }
    let [small, large] = model.table[&0];
    let verdict = |model: &Model, value| {
        let table = BTreeMap::from([(0, [small, value])]);
        model.verdicts(&table, &model.rules()).remove(&0).unwrap()
    };
    assert_eq!(verdict(&model, large), Verdict::Equal);
    assert_eq!(verdict(&model, NULL), Verdict::Equal);
    assert!(matches!(verdict(&model, 99), Verdict::Different { .. }));

    model.records.remove(0);
    assert_eq!(verdict(&model, large), Verdict::LacksValues(vec![1]));
    assert_eq!(verdict(&model, NULL), Verdict::Equal);
}

#[test]
fn values_that_no_event_has_are_not_equal() {
    let mut model = model(&[Step::Write(0), Step::Touch(0), Step::Write(1)]);
    model.records[2].2.as_mut().unwrap()[1] = ABSENT;
    let mut rules = model.rules();
    rules.log_start = vec![1, 0, 1];
    let mut table = model.table.clone();
    table.extend([(2, [9, 9]), (4, [9, 9])]);
    let expected = [
        (0, Verdict::LacksValues(vec![1])),
        (
            1,
            Verdict::Different {
                chunk: 0,
                fields: vec![1],
            },
        ),
        (2, Verdict::Expired),
        (4, Verdict::Missing { chunk: 0 }),
    ];
    assert_eq!(model.verdicts(&table, &rules), expected.into());
}

#[test]
fn a_column_that_is_newer_than_an_event_equals_null() {
    let mut model = model(&[Step::Write(0)]);
    model.records[0].2.as_mut().unwrap()[1] = ABSENT;
    model.table.get_mut(&0).unwrap()[1] = NULL;
    assert_eq!(
        model.verdicts(&model.table, &model.rules())[&0],
        Verdict::Equal
    );
}

#[test]
fn only_rows_from_before_a_removed_partition_are_kept() {
    let model = model(&[Step::Write(0), Step::Write(1)]);
    let mut rules = model.rules();
    rules.removal = Some(model.records[0].1);
    let expected = [(0, Verdict::Removed), (1, Verdict::LeftOver)];
    assert_eq!(model.verdicts(&BTreeMap::new(), &rules), expected.into());
}

#[test]
fn a_row_that_has_moved_to_another_database_is_not_left_over() {
    let model = model(&[Step::Write(0), Step::Write(0)]);
    let rules = model.rules();
    let mut comparison = Comparison::new(&rules, 0);
    for (record, content) in model
        .records
        .iter()
        .zip([Content::Checksums(&[9; 8]), Content::Unrelated])
    {
        let (key, stamp) = (&[0][..], record.1);
        comparison.add(&Entry::Record {
            key,
            stamp,
            content,
        });
    }
    assert!(comparison.may_be_foreign(&[0]));
    assert_eq!(comparison.verdicts().count(), 0);
}

#[test]
fn keys_in_several_partitions_are_not_equal() {
    let mut model = model(&[0, 0, 3, 6].map(Step::Write));
    model.apply(Step::Delete(3));
    model.records[0].1.partition = 1;
    model.records[2].1.partition = 1;
    let mut rules = model.rules();
    rules.began_at = vec![9; 3];
    let expected = [
        (0, Verdict::Scattered),
        (3, Verdict::Scattered),
        (6, Verdict::Equal),
    ];
    assert_eq!(model.verdicts(&model.table, &rules), expected.into());
}
