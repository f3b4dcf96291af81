use proptest::prelude::*;

use super::*;
use crate::metadata::test_commands::{cluster, create, delete};

fn is_rejected(state: &mut MetadataState, part: &TransactionPart) -> bool {
    let command = MetadataCommand::decode(&MetadataCommand::Part(part.clone()).encode()).unwrap();
    matches!(state.apply(&command).outcome, MetadataOutcome::Rejected(_))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn parts_have_the_effect_of_one_transaction(
        steps in prop::collection::vec((0..8_u8, 0..30_u8), 1..8),
        bytes_max in 0..60_usize,
    ) {
        let commands = steps.iter().map(|(kind, topic)| match kind {
            0 => delete(&format!("t{topic}")),
            _ => create(&format!("t{topic}"), 2, 2),
        });
        let commands: Vec<_> = commands.collect();
        let (mut state, mut model) = (cluster(3), cluster(3));
        let mut has_failed = false;
        for part in TransactionPart::split(7, 0, &commands, bytes_max) {
            prop_assert_eq!(state.topics().count(), 0);
            has_failed = is_rejected(&mut state, &part);
            let restored = MetadataState::decode(&state.encode()).unwrap();
            prop_assert_eq!(&restored, &state);
            state = restored;
        }
        let expected = model.apply(&MetadataCommand::Together { topics_version: 0, commands });
        prop_assert_eq!(has_failed, matches!(expected.outcome, MetadataOutcome::Rejected(_)));
        prop_assert!(state.topics().eq(model.topics()));
        prop_assert_eq!(state.topics_version(), model.topics_version());
    }
}

#[test]
fn parts_of_two_transactions_are_never_mixed() {
    let parts = |transaction, names: [&str; 2]| {
        TransactionPart::split(transaction, 0, &names.map(|name| create(name, 1, 1)), 0)
    };
    let (first, second) = (parts(1, ["a", "b"]), parts(2, ["c", "d"]));
    let mut state = cluster(1);
    assert!(is_rejected(&mut state, &first[1]));
    assert!(!is_rejected(&mut state, &first[0]) && !is_rejected(&mut state, &second[0]));
    assert!(is_rejected(&mut state, &first[1]));

    let mut changed = state.clone();
    let _ = changed.apply(&create("e", 1, 1));
    assert_eq!(changed.staged, Staged::default());
    assert!(is_rejected(&mut changed, &second[1]));

    assert!(!is_rejected(&mut state, &second[1]));
    let names: Vec<_> = state.topics().map(|topic| topic.name.as_str()).collect();
    assert_eq!(names, ["c", "d"]);
}
