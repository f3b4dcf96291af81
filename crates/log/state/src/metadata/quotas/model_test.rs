//! Quotas and the creators of topics under arbitrary commands.

use std::collections::BTreeSet;

use flotilla_config::{QuotaKind, QuotaLimits, QuotaSubject};
use flotilla_types::Principal;
use proptest::prelude::*;

use super::{OnBehalf, QuotaUpdate};
use crate::metadata::test_commands::{cluster, create, delete, name};
use crate::metadata::{MetadataCommand, MetadataOutcome, MetadataRejection, MetadataState};

const CALLERS: [&str; 2] = ["token:a", "token:b"];

fn limit(subject: &str, partitions: u64) -> MetadataCommand {
    let set = QuotaLimits::default().with(QuotaKind::Partitions, partitions);
    MetadataCommand::Quotas(vec![QuotaUpdate {
        subject: QuotaSubject::parse(subject).unwrap(),
        set: set.unwrap_or_default(),
        unset: vec![QuotaKind::Partitions],
    }])
}

fn on_behalf(caller: &str, command: MetadataCommand) -> MetadataCommand {
    MetadataCommand::OnBehalf(Box::new(OnBehalf {
        caller: Principal::parse(caller).unwrap(),
        shared: BTreeSet::new(),
        command,
    }))
}

fn command() -> impl Strategy<Value = MetadataCommand> {
    let subject = prop::sample::select(vec!["*", "token:*", "token:a"]);
    let change = ("[xyz]", 1..5_u32, 0..3).prop_map(|(topic, total, kind)| match kind {
        0 => create(&topic, total, 1),
        1 => delete(&topic),
        _ => MetadataCommand::AddPartitions {
            name: name(&topic),
            total,
        },
    });
    prop_oneof![
        1 => (subject, 0..8_u64).prop_map(|(subject, partitions)| limit(subject, partitions)),
        3 => (prop::sample::select(&CALLERS[..]), change).prop_map(|(caller, change)| on_behalf(caller, change)),
    ]
}

fn partitions_of(state: &MetadataState, owner: &Principal) -> u64 {
    let topics = state.topics();
    let owned = topics.filter(|topic| state.owner_of(topic) == Some(owner));
    owned.map(|topic| u64::from(topic.partition_count())).sum()
}

#[test]
fn most_specific_quota_applies() {
    let mut state = cluster(1);
    for command in [limit("*", 1), limit("token:*", 2), limit("token:a", 3)] {
        let _ = state.apply(&command);
    }
    for (principal, expected) in [
        ("anonymous", 1),
        ("key:a", 1),
        ("token:b", 2),
        ("token:a", 3),
    ] {
        let limits = state
            .quotas()
            .limits_of(&Principal::parse(principal).unwrap());
        assert_eq!(limits.get(QuotaKind::Partitions), Some(expected));
    }
}

#[test]
fn nested_callers_are_refused() {
    let inner = on_behalf("token:a", create("x", 1, 1));
    let together = MetadataCommand::Together {
        topics_version: 0,
        commands: vec![inner.clone()],
    };
    for command in [on_behalf("token:b", inner), together] {
        assert!(MetadataCommand::decode(&command.encode()).is_err());
    }
}

proptest! {
    #[test]
    fn no_command_adds_partitions_beyond_a_quota(commands in prop::collection::vec(command(), 1..30)) {
        let mut state = cluster(1);
        for command in commands {
            prop_assert_eq!(&MetadataCommand::decode(&command.encode()).unwrap(), &command);
            let before = state.clone();
            let outcome = state.apply(&command).outcome;
            if let MetadataOutcome::Rejected(rejection) = outcome {
                prop_assert_eq!(&state, &before);
                if let MetadataRejection::PartitionQuota { partitions, limit, .. } = rejection {
                    prop_assert!(partitions > limit);
                }
            }
            for owner in CALLERS.map(|caller| Principal::parse(caller).unwrap()) {
                let limit = state.quotas().limits_of(&owner).get(QuotaKind::Partitions);
                let allowed = limit.unwrap_or(u64::MAX).max(partitions_of(&before, &owner));
                prop_assert!(partitions_of(&state, &owner) <= allowed);
            }
            prop_assert!(state.topics().all(|topic| topic.creator.is_some()));
            prop_assert_eq!(&MetadataState::decode(&state.encode()).unwrap(), &state);
        }
    }
}
