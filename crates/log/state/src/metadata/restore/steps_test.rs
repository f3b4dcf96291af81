use flotilla_types::{FoundingId, NodeId, SchemaId, SchemaType, SubjectName, Timestamp};
use proptest::prelude::*;

use super::super::test_commands::{add_key, cluster, create, delete, name};
use super::super::{
    FormatLevel, MetadataCommand, NewSchema, Registration, ReplicaCommand, SchemaDigest,
};
use super::*;

fn founded(number: u64) -> MetadataState {
    founded_with(1, number)
}

fn founded_with(nodes: u64, number: u64) -> MetadataState {
    let mut state = cluster(nodes);
    apply(
        &mut state,
        &MetadataCommand::RaiseFormatLevel {
            level: FormatLevel::CURRENT,
            founding: FoundingId::new(number << 32),
        },
    );
    state
}

fn saved() -> MetadataState {
    let mut state = founded(2);
    assert!(
        apply(&mut state, &create("orders", 2, 1))
            && apply(&mut state, &add_key("billing", "id", 1))
            && apply(&mut state, &register("orders-value", 1))
    );
    state
}

fn register(subject: &str, digest: u8) -> MetadataCommand {
    MetadataCommand::Subjects(SubjectCommand::Register(Registration {
        subject: SubjectName::parse(subject).unwrap(),
        revision: 0,
        schema: NewSchema {
            digest: SchemaDigest::from_bytes([digest; 32]),
            schema_type: SchemaType::Json,
            text: "{}".into(),
            references: Vec::new(),
            metadata: None,
        },
        payer: None,
        now: Timestamp::from_millis(1),
    }))
}

fn apply(state: &mut MetadataState, command: &MetadataCommand) -> bool {
    let before = state.clone();
    let is_rejected = matches!(
        state
            .apply(&MetadataCommand::decode(&command.encode()).unwrap())
            .outcome,
        MetadataOutcome::Rejected(_)
    );
    assert!(!is_rejected || *state == before);
    assert_eq!(MetadataState::decode(&state.encode()).unwrap(), *state);
    !is_rejected
}

fn steps(restore: u64, scope: RestoreScope) -> [MetadataCommand; 4] {
    let (image, id) = (
        saved().encode(),
        saved().topic_named(&name("orders")).unwrap().id.get(),
    );
    let part = |position: usize, bytes: &[u8]| {
        RestoreCommand::Load(ImagePart {
            restore,
            position: position as u64,
            bytes: bytes.to_vec(),
        })
    };
    let topics = vec![RestoredTopic {
        id,
        name: "orders".into(),
        replication_factor: 1,
        ends: vec![5, 0],
        has_offsets: true,
    }];
    let plan = RestorePlan {
        scope,
        topics,
        keeps_expired: false,
        began_at_ms: 0,
        source: None,
        leaves_subjects: None,
        pauses: Default::default(),
    };
    [
        part(0, &image[..9]),
        part(9, &image[9..]),
        RestoreCommand::Begin(restore, plan),
        RestoreCommand::Finish(restore),
    ]
    .map(MetadataCommand::Restore)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn restore_succeeds_after_any_interrupted_ones(earlier in prop::collection::vec((1_u64..3, 0_usize..3), 0..10)) {
        let (mut state, scope) = (founded(1), RestoreScope::Cluster(1));
        for (restore, step) in earlier {
            apply(&mut state, &steps(restore, scope)[step]);
        }
        for step in steps(3, scope) {
            prop_assert_eq!(state.public_topics().count() + state.access_keys().len(), 0);
            prop_assert!(apply(&mut state, &step) && apply(&mut state, &step));
        }
        let ids = |state: &MetadataState| state.topics().map(|topic| topic.id).collect::<Vec<_>>();
        prop_assert_eq!(ids(&state), ids(&saved()));
        prop_assert_eq!((state.access_keys().len(), state.last_recovery(), state.unfinished_restore()), (1, 1, None));
        prop_assert!(state.next_topic() > saved().next_topic());
    }

    #[test]
    fn new_and_restored_partitions_have_a_majority_that_runs(absent in prop::collection::btree_set(1_u64..=5, 0..=2), factor in 1_u32..=5) {
        let mut state = founded_with(5, 1);
        let absent = Vec::from_iter(absent.into_iter().map(NodeId::new));
        let commands = [MetadataCommand::Replicas(ReplicaCommand::SetAbsent(absent.clone())), create("new", 5, factor)];
        for command in commands.iter().chain(&steps(1, RestoreScope::Topics)) {
            prop_assert!(apply(&mut state, command));
        }
        for placed in state.placements() {
            let down = placed.replicas.iter().filter(|node| absent.contains(node)).count();
            prop_assert!(2 * down < placed.replicas.len());
        }
    }
}

#[test]
fn producers_cannot_create_a_topic_that_is_being_restored() {
    let mut state = founded(1);
    assert!(
        steps(1, RestoreScope::Topics)[..3]
            .iter()
            .all(|step| apply(&mut state, step))
    );
    assert!(
        !apply(&mut state, &create("orders", 1, 1)) && apply(&mut state, &create("other", 1, 1))
    );
    assert!(apply(
        &mut state,
        &MetadataCommand::Restore(RestoreCommand::Cancel(None))
    ));
    assert!(apply(&mut state, &create("orders", 1, 1)));
    assert_eq!(state.topics().count(), 2);
}

#[test]
fn registration_during_a_restore_gets_no_id_of_the_backup() {
    for scope in [RestoreScope::Cluster(1), RestoreScope::Topics] {
        let mut state = founded(1);
        let [load, load_rest, begin, finish] = steps(1, scope);
        assert!(
            [load, load_rest, begin]
                .iter()
                .all(|step| apply(&mut state, step))
        );
        assert_eq!(
            apply(&mut state, &register("other", 2)),
            scope == RestoreScope::Topics
        );
        assert!(apply(&mut state, &finish));
        let first = SchemaId::new(1);
        assert_eq!(
            state.subjects().schema(first),
            saved().subjects().schema(first)
        );
    }
}

#[test]
fn saved_cluster_gets_neither_old_ids_nor_revoked_keys_back() {
    let mut state = saved();
    apply(&mut state, &delete("orders"));
    apply(
        &mut state,
        &MetadataCommand::RemoveKey {
            name: flotilla_types::KeyName::parse("billing").unwrap(),
        },
    );
    assert!(
        !steps(1, RestoreScope::Cluster(1))
            .iter()
            .all(|step| apply(&mut state, step))
    );
    assert!(
        steps(2, RestoreScope::TopicsAndAccess)
            .iter()
            .all(|step| apply(&mut state, step))
    );
    assert!(
        state.topic_named(&name("orders")).unwrap().id >= saved().next_topic()
            && state.access_keys().is_empty()
    );
}
