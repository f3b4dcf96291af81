use flotilla_types::Principal;
use flotilla_types::group_names::stored_id;
use flotilla_types::kafka_acl::{AclOperation, AclPurpose, CallContext};

use super::AccessAction::{Alter, Consume, Create, Describe, Publish};
use super::{AccessRule, AccessRules, AclVerdict, Resource};

const ORDERS: Resource<'_> = Resource::Topic("orders");

fn rules(texts: &[&str]) -> AccessRules {
    texts
        .iter()
        .map(|text| AccessRule::parse(text).unwrap())
        .collect()
}

fn principal(text: &str) -> Principal {
    Principal::parse(text).unwrap()
}

fn with_subject(text: &str, subject: &str) -> Principal {
    principal(text).with_facts([], [("sub".to_owned(), subject.to_owned())])
}

fn caller(purpose: AclPurpose, address: &str) -> Principal {
    let address = address.parse().unwrap();
    principal("key:a").in_context(CallContext::new(address, purpose))
}

#[test]
fn user_covers_all_methods_of_authentication() {
    let rules = rules(&[
        "User:a Write Topic:orders",
        "User:CN=b,O=My%20Shop Write Topic:orders",
    ]);
    for (caller, expected) in [
        (principal("key:a"), true),
        (with_subject("token:client", "a"), true),
        (with_subject("token:a", "other"), false),
        (with_subject("certificate:b", "CN=b,O=My Shop"), true),
        (with_subject("certificate:b", "CN=b,O=Other"), false),
        (with_subject("certificate:a", "CN=a"), false),
        (principal("certificate:b"), false),
    ] {
        assert_eq!(rules.allows(&caller, Publish, ORDERS), expected, "{caller}");
        assert_eq!(
            rules.explain(&caller, Publish, ORDERS).is_allowed(),
            expected
        );
    }
}

#[test]
fn denial_in_either_form_overrides_the_other() {
    for texts in [
        ["* all topic:*", "User:CN=b,O=Shop deny-Write Topic:ord*"],
        [
            "User:* All Topic:*",
            "certificate:b deny-publish topic:orders",
        ],
    ] {
        for caller in [
            with_subject("certificate:b", "CN=b,O=Shop"),
            principal("certificate:b"),
        ] {
            assert!(!rules(&texts).allows(&caller, Publish, ORDERS));
            assert!(rules(&texts).allows(&caller, Consume, ORDERS));
        }
    }
}

#[test]
fn purpose_selects_the_operation() {
    for (acl, purpose, action, expected) in [
        (
            "Alter Topic:orders",
            AclPurpose::CreatePartitions,
            Alter,
            true,
        ),
        ("Alter Topic:orders", AclPurpose::AlterConfigs, Alter, false),
        (
            "Alter Topic:orders",
            AclPurpose::OtherInterface,
            Alter,
            false,
        ),
        (
            "AlterConfigs Topic:orders",
            AclPurpose::DescribeConfigs,
            Describe,
            true,
        ),
        (
            "AlterConfigs Topic:orders",
            AclPurpose::Plain,
            Describe,
            false,
        ),
        ("Read Topic:orders", AclPurpose::Plain, Describe, true),
        (
            "Read Topic:orders",
            AclPurpose::DescribeConfigs,
            Describe,
            false,
        ),
        (
            "Create Cluster:kafka-cluster",
            AclPurpose::OtherInterface,
            Create,
            true,
        ),
        (
            "All Cluster:kafka-cluster",
            AclPurpose::Read,
            Consume,
            false,
        ),
    ] {
        let rules = rules(&[&format!("User:a {acl}")]);
        let is_allowed = rules.allows(&caller(purpose, "10.0.0.1"), action, ORDERS);
        assert_eq!(is_allowed, expected, "{acl} for {purpose:?}");
    }
}

#[test]
fn denied_settings_are_not_shown_by_other_interfaces() {
    let rules = rules(&[
        "User:a All Topic:*",
        "User:a deny-DescribeConfigs Topic:orders",
    ]);
    let sees = |purpose| rules.allows(&caller(purpose, "10.0.0.1"), Describe, ORDERS);
    assert!(sees(AclPurpose::Plain));
    assert!(!sees(AclPurpose::OtherInterface));
}

#[test]
fn hosts_restrict_callers_but_not_their_work() {
    let rules = rules(&[
        "User:a Read@10.0.0.0/24 Topic:orders",
        "User:* deny-All@10.0.0.9 Topic:*",
    ]);
    let reads = |address| {
        rules.allows(
            &caller(AclPurpose::OtherInterface, address),
            Consume,
            ORDERS,
        )
    };
    assert_eq!(
        ["10.0.0.1", "10.0.0.9", "10.0.1.1"].map(reads),
        [true, false, false]
    );
    assert!(rules.allows(&principal("key:a"), Consume, ORDERS));
}

#[test]
fn groups_are_matched_by_the_id_of_the_client() {
    let rules = rules(&[
        "User:a Read Group:my_shop:*",
        "User:a Read Group:a%20b",
        "User:a Read Group:x_*",
    ]);
    let long = format!("my_shop:{}", "y".repeat(300));
    for (id, expected) in [
        ("my_shop:1", true),
        (long.as_str(), true),
        ("a b", true),
        ("my_shop1", false),
        ("x:1", false),
    ] {
        let is_allowed = rules.allows(
            &principal("key:a"),
            Consume,
            Resource::Group(&stored_id(id)),
        );
        assert_eq!(is_allowed, expected, "{id}");
    }
}

#[test]
fn wildcards_allow_nothing_internal() {
    let rules = rules(&[
        "User:* All Topic:*",
        "User:* All Topic:_*",
        "User:* All Cluster:kafka-cluster",
    ]);
    for purpose in AclPurpose::EVERY {
        let audit_log = Resource::Topic("_flotilla.audit");
        assert!(!rules.allows(&caller(*purpose, "10.0.0.1"), Consume, audit_log));
    }
}

#[test]
fn any_topic_needs_an_allowance_that_no_denial_covers() {
    for (denied, expected) in [
        ("shop*", false),
        ("*", false),
        ("shop.", true),
        ("shop.a*", true),
    ] {
        let rules = rules(&[
            "User:a Write Topic:shop.*",
            &format!("User:* deny-All Topic:{denied}"),
        ]);
        let verdict = rules
            .acls()
            .authorize_any_topic(&principal("key:a"), AclOperation::Write);
        assert_eq!(verdict != AclVerdict::NoMatch, expected, "{denied}");
    }
}

#[test]
fn work_cannot_write_what_the_host_of_its_creator_cannot() {
    let rules = rules(&[
        "User:a Write@10.0.0.0/24 Topic:shop.*",
        "User:a Write@10.0.1.1 Topic:shop.news",
        "User:a deny-Write@10.0.0.9 Topic:shop.ledger",
    ]);
    let restrict = |address| {
        rules
            .acls()
            .restrict_writing_by_host(&caller(AclPurpose::OtherInterface, address), "shop.")
    };
    assert_eq!(
        ["10.0.0.1", "10.0.0.9", "10.0.1.1"].map(restrict),
        [false, true, true]
    );
}

#[test]
fn change_of_a_topic_gives_no_right_to_access() {
    let rules = rules(&["User:a AlterConfigs Cluster:kafka-cluster"]);
    assert!(!rules.allows(
        &caller(AclPurpose::AlterConfigs, "10.0.0.1"),
        Alter,
        Resource::Access
    ));
}
