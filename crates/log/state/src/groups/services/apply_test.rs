//! The invariants of the registry, for any sequence of commands.

use std::collections::BTreeSet;

use flotilla_types::{ErrorCode, ServiceType, Timestamp};
use proptest::prelude::*;

use super::{InstanceDescription, InstanceKey, ServiceCommand, Services};
use crate::groups::{CoordinatorCommand, CoordinatorOutcome, CoordinatorState};
use crate::limits::COORDINATOR_INSTANCES_MAX;

const NOW: Timestamp = Timestamp::from_millis(7);

fn key(id: &str, registration_id: &str) -> InstanceKey {
    InstanceKey {
        id: id.to_owned(),
        registration_id: registration_id.to_owned(),
    }
}

fn register(key: InstanceKey) -> ServiceCommand {
    ServiceCommand::Register {
        key,
        description: InstanceDescription::default(),
        lease_ms: 1_000,
        error: None,
        unchecked: None,
    }
}

fn register_with_check(key: InstanceKey, check: &str) -> ServiceCommand {
    ServiceCommand::Register {
        key,
        description: InstanceDescription {
            check: Some(check.to_owned()),
            ..InstanceDescription::default()
        },
        lease_ms: 1_000,
        error: None,
        unchecked: Some("unchecked".to_owned()),
    }
}

fn apply(services: &mut Services, command: &ServiceCommand) -> Result<(), ErrorCode> {
    let auth = ServiceType::parse("auth").unwrap();
    services
        .apply(&auth, command, NOW)
        .map_err(|rejection| rejection.code())
}

fn commands() -> impl Strategy<Value = ServiceCommand> {
    let keys = || ("[ab]", "[xy]").prop_map(|(id, registration)| key(&id, &registration));
    prop_oneof![
        keys().prop_map(register),
        (keys(), "[uv]").prop_map(|(key, check)| register_with_check(key, &check)),
        (keys(), prop::option::of("ill"))
            .prop_map(|(key, error)| ServiceCommand::Report { key, error }),
        keys().prop_map(|key| ServiceCommand::Deregister { key }),
        ("[ab]", 0..20_u64).prop_map(|(id, registered)| ServiceCommand::Expire { id, registered }),
        ("[ab]", 0..20_u64, prop::option::of("refused")).prop_map(|(id, registered, error)| {
            ServiceCommand::Checked {
                id,
                registered,
                error,
            }
        }),
        Just(ServiceCommand::Delete),
    ]
}

#[test]
fn an_expiry_does_not_end_a_later_registration() {
    let mut services = Services::default();
    let own = key("a", "x");
    apply(&mut services, &register(own.clone())).unwrap();
    let registered = services.instance("auth", &own).unwrap().registered;
    apply(&mut services, &register(own.clone())).unwrap();
    apply(
        &mut services,
        &ServiceCommand::Expire {
            id: own.id.clone(),
            registered,
        },
    )
    .unwrap();
    assert!(services.instance("auth", &own).is_some());
}

#[test]
fn a_registration_keeps_the_result_of_the_same_check_only() {
    let mut services = Services::default();
    let own = key("a", "x");
    let error_after = |services: &mut Services, command| {
        apply(services, &command).unwrap();
        services.instance("auth", &own).unwrap().check_error.clone()
    };
    for (check, result) in [("u", None), ("v", Some("refused".to_owned()))] {
        let registration = || register_with_check(own.clone(), check);
        assert_eq!(
            error_after(&mut services, registration()).unwrap(),
            "unchecked"
        );
        let checked = ServiceCommand::Checked {
            id: own.id.clone(),
            registered: services.instance("auth", &own).unwrap().registered,
            error: result.clone(),
        };
        assert_eq!(error_after(&mut services, checked), result);
        assert_eq!(error_after(&mut services, registration()), result);
    }
    assert_eq!(error_after(&mut services, register(own.clone())), None);
}

#[test]
fn a_registration_of_format_level_1_is_decoded() {
    // [0, [["a", "x"], ["", "", [], {}], 1000]]
    let released = b"\x82\x00\x83\x82\x61a\x61x\x84\x60\x60\x80\xa0\x19\x03\xe8";
    let decoded: ServiceCommand = minicbor::decode(released).unwrap();
    assert_eq!(decoded, register(key("a", "x")));
}

#[test]
fn a_full_coordinator_still_takes_changes_of_its_instances() {
    let mut services = Services::default();
    for id in 0..COORDINATOR_INSTANCES_MAX {
        apply(&mut services, &register(key(&id.to_string(), "x"))).unwrap();
    }
    assert_eq!(
        apply(&mut services, &register(key("more", "x"))),
        Err(ErrorCode::CoordinatorFull)
    );
    assert_eq!(apply(&mut services, &register(key("0", "x"))), Ok(()));
}

proptest! {
    #[test]
    fn the_invariants_hold_and_survive_the_image(steps in prop::collection::vec(("[st]", commands()), 0..40)) {
        let mut state = CoordinatorState::new();
        let mut revisions = BTreeSet::new();
        for (name, inner) in steps {
            let service = ServiceType::parse(&name).unwrap();
            let command = CoordinatorCommand::Service { service, command: inner.clone(), now: NOW };
            prop_assert_eq!(&CoordinatorCommand::decode(&command.encode()).unwrap(), &command);
            let before = state.services().clone();
            if state.apply(&command) != CoordinatorOutcome::Service(Ok(())) {
                prop_assert_eq!(state.services(), &before);
            }
            let (old, new) = (before.service(&name), state.services().service(&name));
            if let Some(new) = new.filter(|new| old != Some(new)) {
                prop_assert!(revisions.insert(new.revision));
            }
            prop_assert!(new.is_some() || old.is_none_or(|old| old.instances.is_empty()));
            if let ServiceCommand::Register { key, .. } | ServiceCommand::Report { key, .. } | ServiceCommand::Deregister { key } = &inner {
                let instances = old.iter().flat_map(|old| &old.instances);
                for (id, other) in instances.filter(|(_, one)| one.registration_id != key.registration_id) {
                    prop_assert_eq!(new.and_then(|new| new.instances.get(id)), Some(other));
                }
            }
            prop_assert_eq!(&CoordinatorState::decode(&state.encode()).unwrap(), &state);
        }
    }
}
