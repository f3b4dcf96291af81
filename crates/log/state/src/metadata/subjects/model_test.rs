//! Random commands keep the invariants of the registry.

use std::collections::BTreeMap;

use flotilla_types::{SchemaId, SchemaType, SubjectName, Timestamp, TopicName};
use proptest::prelude::*;

use super::*;
use crate::metadata::{MetadataCommand, MetadataOutcome, MetadataRejection, MetadataState};

#[derive(Clone, Debug)]
enum Step {
    Register {
        subject: u8,
        text: u8,
        refers_to: Option<u8>,
    },
    Import {
        subject: u8,
        text: u8,
        id: u32,
        version: Option<u32>,
    },
    Delete {
        subject: u8,
        version: Option<u32>,
        is_permanent: bool,
    },
}

fn step() -> impl Strategy<Value = Step> {
    let version = || proptest::option::of(1..4_u32);
    prop_oneof![
        (0..3_u8, 0..4_u8, proptest::option::of(0..3_u8)).prop_map(|(subject, text, refers_to)| {
            Step::Register {
                subject,
                text,
                refers_to,
            }
        }),
        (0..3_u8, 0..4_u8, 1..6_u32, version()).prop_map(|(subject, text, id, version)| {
            Step::Import {
                subject,
                text,
                id,
                version,
            }
        }),
        (0..3_u8, version(), any::<bool>()).prop_map(|(subject, version, is_permanent)| {
            Step::Delete {
                subject,
                version,
                is_permanent,
            }
        }),
    ]
}

fn name(subject: u8) -> SubjectName {
    SubjectName::of_values(&topic(subject))
}

fn topic(subject: u8) -> TopicName {
    TopicName::parse(&format!("t{subject}")).unwrap()
}

fn schema(table: &SubjectTable, text: u8, refers_to: Option<u8>) -> NewSchema {
    let mut digest = [text; 32];
    let mut references = Vec::new();
    if let Some(subject) = refers_to
        && let Ok(version) = table.require_version(&name(subject), None, false)
    {
        let target = table.schema(version.id).unwrap().digest.to_bytes();
        digest[1] = subject + 100;
        digest[2] = version.number as u8;
        digest[3..].copy_from_slice(&target[..29]);
        references.push(SchemaReference {
            name: "other".into(),
            subject: name(subject),
            version: version.number,
            id: version.id,
        });
    }
    NewSchema {
        digest: SchemaDigest::from_bytes(digest),
        schema_type: SchemaType::Avro,
        text: text.to_string().into(),
        references,
        metadata: None,
    }
}

fn command(table: &SubjectTable, step: &Step) -> Option<SubjectCommand> {
    let now = Timestamp::from_millis(1);
    Some(match *step {
        Step::Register {
            subject,
            text,
            refers_to,
        } => SubjectCommand::Register(Registration {
            subject: name(subject),
            revision: table.subject(&name(subject)).map_or(0, |one| one.revision),
            schema: schema(table, text, refers_to),
            payer: Some("key:team".into()),
            now,
        }),
        Step::Import {
            subject,
            text,
            id,
            version,
        } => SubjectCommand::Import(Import {
            subject: name(subject),
            schema: schema(table, text, None),
            id: SchemaId::new(id),
            guid: None,
            version,
            is_deleted: false,
            requires_import_mode: false,
            now,
        }),
        Step::Delete {
            subject,
            version: None,
            is_permanent,
        } => SubjectCommand::Delete(
            table
                .plan_subject_deletion(&name(subject), is_permanent)
                .ok()?,
        ),
        Step::Delete {
            subject,
            version,
            is_permanent,
        } => SubjectCommand::Delete(
            table
                .plan_version_deletion(&name(subject), version, is_permanent)
                .ok()?,
        ),
    })
}

fn apply(state: &mut MetadataState, command: SubjectCommand) -> MetadataOutcome {
    let command = MetadataCommand::Subjects(command);
    assert_eq!(MetadataCommand::decode(&command.encode()).unwrap(), command);
    let before = state.clone();
    let applied = state.apply(&command);
    assert_eq!(applied.change.is_none(), *state == before);
    applied.outcome
}

/// Applies the steps, and checks the invariants after each.
fn run(steps: &[Step]) -> MetadataState {
    let mut state = MetadataState::new();
    let mut meanings = BTreeMap::new();
    for step in steps {
        let Some(command) = command(state.subjects(), step) else {
            continue;
        };
        apply(&mut state, command);
        assert_eq!(MetadataState::decode(&state.encode()).unwrap(), state);
        check(state.subjects(), &mut meanings);
    }
    state
}

fn check(table: &SubjectTable, meanings: &mut BTreeMap<SchemaId, SchemaDigest>) {
    for schema in table.schemas.values() {
        assert_eq!(
            *meanings.entry(schema.id).or_insert(schema.digest),
            schema.digest
        );
        assert!(table.subjects_of(schema.id).next().is_some());
        for reference in &schema.references {
            let version = table.require_version(&reference.subject, Some(reference.version), true);
            let target = table.schema(version.unwrap().id).unwrap();
            assert_eq!(target.digest, table.schema(reference.id).unwrap().digest);
        }
    }
    for version in table.subjects().flat_map(|subject| &subject.versions) {
        assert!(table.schema(version.id).is_some());
    }
}

fn register(state: &MetadataState, subject: u8, text: u8) -> SubjectCommand {
    let refers_to = None;
    command(
        state.subjects(),
        &Step::Register {
            subject,
            text,
            refers_to,
        },
    )
    .unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn ids_keep_their_meaning_and_references_their_targets(steps in proptest::collection::vec(step(), 0..40)) {
        run(&steps);
    }

    #[test]
    fn restored_topic_has_all_its_ids_or_is_refused(
        steps in proptest::collection::vec(step(), 0..40),
        saved_after in 0..40_usize,
        is_same_cluster: bool,
        new_name in 0..3_u8,
    ) {
        let (earlier, later) = steps.split_at(saved_after.min(steps.len()));
        let saved = run(earlier);
        let mut table = (**run(if is_same_cluster { &steps } else { later }).subjects()).clone();
        let mut meanings = BTreeMap::new();
        check(&table, &mut meanings);
        let restored = table.restore_topic(saved.subjects(), &topic(0), &topic(new_name));
        if restored.is_ok() {
            check(&table, &mut meanings);
            prop_assert!(table.subjects_missing_from(saved.subjects()).all(|missing| *missing != name(0)));
        }
    }

    #[test]
    fn restored_id_has_its_saved_meaning_or_is_refused(
        steps in proptest::collection::vec(step(), 0..40),
        saved_after in 0..40_usize,
        is_same_cluster: bool,
    ) {
        let (earlier, later) = steps.split_at(saved_after.min(steps.len()));
        let saved = run(earlier);
        let mut table = (**run(if is_same_cluster { &steps } else { later }).subjects()).clone();
        let mut meanings = BTreeMap::new();
        check(&table, &mut meanings);
        for old in saved.subjects().schemas() {
            let mut restored = table.clone();
            if restored.restore_id(saved.subjects(), old.id).is_ok() {
                check(&restored, &mut meanings);
                prop_assert_eq!(restored.schema(old.id).map(|own| own.digest), Some(old.digest));
                table = restored;
            }
        }
    }
}

#[test]
fn second_of_two_concurrent_registrations_must_be_compared_again() {
    let mut state = MetadataState::new();
    let first = register(&state, 0, 1);
    let second = register(&state, 0, 2);
    assert_eq!(apply(&mut state, first), MetadataOutcome::DoneTogether);
    let changed = SubjectRejection::Changed { subject: name(0) };
    assert_eq!(
        apply(&mut state, second),
        MetadataOutcome::Rejected(MetadataRejection::Subjects(changed))
    );
}

#[test]
fn recovery_skips_the_ids_that_may_be_lost() {
    let mut table = SubjectTable::default();
    table.skip_ids_of_recovery(1, 0);
    assert_eq!(table.last_id, 1 << 24);
    table.skip_ids_of_recovery(1, 0);
    assert_eq!(table.last_id, 1 << 24);
    table.last_id = 1 << 30;
    table.skip_ids_of_recovery(2, 5);
    assert_eq!(table.last_id, (1 << 30) + (1 << 16) + 5);
}

#[test]
fn principal_cannot_fill_the_registry() {
    let mut state = MetadataState::new();
    let text: std::sync::Arc<str> = "x".repeat(1 << 20).into();
    let outcomes: Vec<_> = (0..16)
        .map(|number| {
            let SubjectCommand::Register(mut registration) = register(&state, 0, number) else {
                unreachable!()
            };
            registration.schema.text = text.clone();
            state
                .apply(&MetadataCommand::Subjects(SubjectCommand::Register(
                    registration,
                )))
                .outcome
        })
        .collect();
    assert_eq!(outcomes[14], MetadataOutcome::DoneTogether);
    assert!(matches!(
        &outcomes[15],
        MetadataOutcome::Rejected(MetadataRejection::Subjects(
            SubjectRejection::ShareUsedUp { .. }
        ))
    ));
}
