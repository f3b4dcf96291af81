use std::collections::BTreeMap;

use flotilla_types::{ErrorCode, Principal, Timestamp, WorkName};

use super::{WorkCommand, WorkId, WorkKind, WorkOwner};
use crate::limits::WORK_REQUESTS_MAX;
use crate::metadata::{MetadataCommand, MetadataOutcome, MetadataState};

fn id() -> WorkId {
    WorkId {
        kind: WorkKind::Subscription,
        name: WorkName::parse("billing").unwrap(),
    }
}

fn config(endpoint: &str) -> BTreeMap<String, String> {
    BTreeMap::from([("endpoint".to_owned(), endpoint.to_owned())])
}

fn create() -> WorkCommand {
    WorkCommand::Create {
        id: id(),
        config: config("http://a/"),
        creator: "key:ci".to_owned(),
        now: Timestamp::from_millis(7),
        owner: None,
    }
}

/// The version or request number that the command was assigned, or the error code if it was refused.
fn apply(state: &mut MetadataState, command: WorkCommand) -> Result<u64, ErrorCode> {
    let command = MetadataCommand::Work(command);
    assert_eq!(MetadataCommand::decode(&command.encode()).unwrap(), command);
    let outcome = state.apply(&command).outcome;
    assert_eq!(MetadataState::decode(&state.encode()).unwrap(), *state);
    match outcome {
        MetadataOutcome::WorkChanged { version } => Ok(version),
        MetadataOutcome::Rejected(rejection) => Err(rejection.code()),
        outcome => panic!("{outcome:?}"),
    }
}

#[test]
fn a_configuration_that_has_changed_since_it_was_read_is_not_replaced() {
    let mut state = MetadataState::new();
    let first = apply(&mut state, create()).unwrap();
    assert_eq!(
        apply(&mut state, create()),
        Err(ErrorCode::SubscriptionExists)
    );
    let configure = |version, endpoint: &str| WorkCommand::Configure {
        id: id(),
        version,
        config: config(endpoint),
        owner: None,
    };
    let second = apply(&mut state, configure(first, "http://b/")).unwrap();
    assert!(second > first);
    let late = apply(&mut state, configure(first, "http://c/"));
    assert_eq!(late, Err(ErrorCode::VersionConflict));
    assert_eq!(
        apply(&mut state, configure(second, "http://b/")),
        Ok(second)
    );
}

#[test]
fn request_stays_until_it_is_handled() {
    let mut state = MetadataState::new();
    apply(&mut state, create()).unwrap();
    let request = || WorkCommand::Request {
        id: id(),
        request: "rewind".into(),
    };
    let numbers: Vec<_> = (0..WORK_REQUESTS_MAX)
        .map(|_| apply(&mut state, request()).unwrap())
        .collect();
    assert!(numbers.is_sorted());
    assert_eq!(apply(&mut state, request()), Err(ErrorCode::Overloaded));
    let finish = || WorkCommand::FinishRequest {
        id: id(),
        number: numbers[0],
    };
    apply(&mut state, finish()).unwrap();
    apply(&mut state, finish()).unwrap();
    let work = state.work().get(&id()).unwrap();
    assert!(work.requests.keys().eq(&numbers[1..]));

    apply(&mut state, WorkCommand::Delete { id: id() }).unwrap();
    assert_eq!(
        apply(&mut state, request()),
        Err(ErrorCode::UnknownSubscription)
    );
}

#[test]
fn a_refused_transfer_keeps_the_owner() {
    let mut state = MetadataState::new();
    let version = apply(&mut state, create()).unwrap();
    let owner = |principal: Principal| WorkOwner {
        principal,
        secrets_author: Some("key:ci".to_owned()),
        has_created_dead_letters: true,
    };
    let transfer = |version, principal| WorkCommand::Transfer {
        id: id(),
        version,
        owner: owner(principal),
        request: Some("redrive max=0".into()),
    };
    let claims = [("team".to_owned(), "a".to_owned())];
    let token = Principal::parse("token:shop").unwrap();
    let token = token.with_facts(["orders.read".to_owned()], claims);

    let stale = apply(&mut state, transfer(version + 1, Principal::node()));
    assert_eq!(stale, Err(ErrorCode::VersionConflict));
    assert_eq!(state.work().get(&id()).unwrap().owner, None);

    apply(&mut state, transfer(version, Principal::node())).unwrap();
    for _ in 1..WORK_REQUESTS_MAX {
        apply(&mut state, transfer(version, token.clone())).unwrap();
    }
    let too_many = apply(&mut state, transfer(version, Principal::node()));
    assert_eq!(too_many, Err(ErrorCode::Overloaded));
    assert_eq!(state.work().get(&id()).unwrap().owner, Some(owner(token)));
}
