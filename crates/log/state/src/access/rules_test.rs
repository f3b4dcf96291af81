use flotilla_types::Principal;

use super::{AccessAction, AccessRule, AccessRules, Explanation, Miss, Resource, ResourceKind};
use crate::limits::NEAREST_ACCESS_RULES_MAX;

fn rules(texts: &[&str]) -> AccessRules {
    texts
        .iter()
        .map(|text| AccessRule::parse(text).unwrap())
        .collect()
}

fn subject(text: &str) -> Principal {
    Principal::parse(text).unwrap()
}

fn with_claim(principal: &str, name: &str, value: &str) -> Principal {
    subject(principal).with_facts([], [(name.to_owned(), value.to_owned())])
}

fn with_scope(principal: &str, scope: &str) -> Principal {
    subject(principal).with_facts([scope.to_owned()], [])
}

fn action(text: &str) -> AccessAction {
    AccessAction::parse(text).unwrap()
}

/// Asks as people write it: `publish topic:orders`.
fn allows(rules: &AccessRules, principal: &Principal, what: &str) -> bool {
    let (verb, resource) = what.split_once(' ').unwrap();
    let resource = Resource::parse(resource).unwrap();
    let allowed = rules.allows(principal, action(verb), resource);
    let explained = rules.explain(principal, action(verb), resource);
    assert_eq!(explained.is_allowed(), allowed, "{principal} {what}");
    allowed
}

#[test]
fn an_integration_writes_its_own_topic_and_no_other() {
    let rules = rules(&["token:* publish topic:integrations.{claim:client_id}.data"]);
    let weather = with_claim("token:weather", "client_id", "abc");
    assert!(allows(
        &rules,
        &weather,
        "publish topic:integrations.abc.data"
    ));
    assert!(!allows(
        &rules,
        &weather,
        "publish topic:integrations.abd.data"
    ));
    assert!(!allows(
        &rules,
        &weather,
        "publish topic:integrations.abc.raw"
    ));
    assert!(!allows(
        &rules,
        &weather,
        "consume topic:integrations.abc.data"
    ));
    // What proves the same name in another way is somebody else.
    let key = with_claim("key:weather", "client_id", "abc");
    assert!(!allows(&rules, &key, "publish topic:integrations.abc.data"));
    assert!(!allows(
        &rules,
        &subject("token:weather"),
        "publish topic:integrations.abc.data"
    ));
}

#[test]
fn only_nodes_are_allowed_without_rules() {
    let rules = AccessRules::default();
    for resource in ["topic:a", "group:a", "job:a", "cluster", "access"] {
        let resource = Resource::parse(resource).unwrap();
        for action in AccessAction::EVERY {
            for principal in ["anonymous", "token:a", "key:a", "certificate:a"] {
                assert!(!rules.allows(&subject(principal), *action, resource));
            }
            assert!(rules.allows(&Principal::node(), *action, resource));
        }
    }
}

#[test]
fn wildcard_principal_matches_only_authenticated_callers() {
    let rules = rules(&["* consume group:billing", "anonymous describe cluster"]);
    for principal in ["token:a", "key:a", "certificate:a"] {
        assert!(allows(&rules, &subject(principal), "consume group:billing"));
        assert!(!allows(&rules, &subject(principal), "describe cluster"));
    }
    assert!(!allows(
        &rules,
        &Principal::anonymous(),
        "consume group:billing"
    ));
    assert!(allows(&rules, &Principal::anonymous(), "describe cluster"));
}

#[test]
fn scopes_match_only_tokens() {
    let rules = rules(&["scope:events publish topic:orders"]);
    assert!(allows(
        &rules,
        &with_scope("token:a", "events"),
        "publish topic:orders"
    ));
    assert!(!allows(
        &rules,
        &with_scope("token:a", "event"),
        "publish topic:orders"
    ));
    assert!(!allows(
        &rules,
        &with_scope("key:a", "events"),
        "publish topic:orders"
    ));
}

#[test]
fn any_permission_makes_a_resource_visible() {
    for rule in [
        "key:a publish topic:t",
        "key:a consume topic:t",
        "key:a create topic:t",
        "key:a alter topic:t",
        "key:a delete topic:t",
        "key:a all topic:t",
    ] {
        let rules = rules(&[rule]);
        assert!(rules.visible(&subject("key:a"), ResourceKind::Topic, "t"));
        assert!(!rules.visible(&subject("key:a"), ResourceKind::Topic, "u"));
        assert!(!rules.visible(&subject("key:a"), ResourceKind::Group, "t"));
        assert!(!rules.visible(&subject("key:b"), ResourceKind::Topic, "t"));
    }
    let own = rules(&["key:a own job:j", "key:a alter access"]);
    assert!(allows(&own, &subject("key:a"), "describe job:j"));
    assert!(own.visible(&subject("key:a"), ResourceKind::Access, ""));
    assert!(!own.visible(&subject("key:a"), ResourceKind::Cluster, ""));
    let seeing = rules(&["key:a describe topic:t"]);
    assert!(!allows(&seeing, &subject("key:a"), "publish topic:t"));
}

#[test]
fn action_all_covers_the_actions_of_the_resource_kind() {
    let rules = rules(&["key:ci all topic:test-*"]);
    for action in ResourceKind::Topic.actions() {
        assert!(rules.allows(&subject("key:ci"), *action, Resource::Topic("test-1")));
    }
    assert!(!rules.allows(
        &subject("key:ci"),
        AccessAction::Own,
        Resource::Topic("test-1")
    ));
    assert!(!allows(&rules, &subject("key:ci"), "publish topic:orders"));
}

#[test]
fn denial_names_the_nearest_rules() {
    let rules = rules(&[
        "key:a consume topic:orders",
        "key:a publish topic:payments",
        "key:b publish topic:orders",
        "key:b consume group:orders",
    ]);
    let publish = AccessAction::Publish;
    let orders = Resource::Topic("orders");
    let Explanation::Denied { nearest } = rules.explain(&subject("key:a"), publish, orders) else {
        panic!("it is denied");
    };
    let nearest: Vec<_> = nearest
        .iter()
        .map(|near| (near.rule.to_string(), near.miss))
        .collect();
    let expected = [
        ("key:a consume topic:orders".to_owned(), Miss::Action),
        ("key:a publish topic:payments".to_owned(), Miss::Resource),
        ("key:b publish topic:orders".to_owned(), Miss::Principal),
    ];
    assert_eq!(nearest, expected);
    let allowed = rules.explain(&subject("key:b"), publish, orders);
    let rule = AccessRule::parse("key:b publish topic:orders").unwrap();
    assert_eq!(allowed, Explanation::Allowed(&rule));
    let node = Principal::node();
    assert_eq!(rules.explain(&node, publish, orders), Explanation::Node);
}

#[test]
fn an_explanation_stays_short() {
    let texts: Vec<_> = (0..100)
        .map(|n| format!("key:a publish topic:t{n}"))
        .collect();
    let texts: Vec<_> = texts.iter().map(String::as_str).collect();
    let rules = rules(&texts);
    let denied = rules.explain(
        &subject("key:a"),
        AccessAction::Publish,
        Resource::Topic("x"),
    );
    let Explanation::Denied { nearest } = denied else {
        panic!("it is denied");
    };
    assert_eq!(nearest.len(), NEAREST_ACCESS_RULES_MAX);
}

#[test]
fn requested_resources_parse_from_strings() {
    for text in [
        "topic:orders",
        "group:billing",
        "job:nightly",
        "cluster",
        "access",
    ] {
        assert_eq!(Resource::parse(text).unwrap().to_string(), text);
    }
    for text in [
        "topic",
        "topic:",
        "topic:a*",
        "cluster:a",
        "queue:a",
        "",
        "topic:..",
    ] {
        assert!(Resource::parse(text).is_err(), "{text}");
    }
}

#[test]
fn wildcards_and_templates_do_not_reach_internal_names() {
    let caller = subject("key:_flotilla");
    for (resource, asked, expected) in [
        ("topic:*", "topic:_flotilla.audit", true),
        ("topic:_flotilla.*", "topic:_flotilla.audit", true),
        ("topic:*.audit", "topic:_flotilla.audit", false),
        ("topic:{name}.audit", "topic:_flotilla.audit", false),
        ("topic:*", "topic:_flotilla.scheduled", false),
        ("topic:_*", "topic:_flotilla.scheduled", false),
        ("topic:_*", "topic:_schemas", true),
        ("topic:_flotilla.*", "topic:_flotilla.service.a", false),
        (
            "topic:_flotilla.service.a",
            "topic:_flotilla.service.a",
            true,
        ),
        (
            "topic:_flotilla.service.{name}",
            "topic:_flotilla.service._flotilla",
            true,
        ),
        ("group:*", "group:_flotilla.service.a", false),
        ("job:*", "job:_flotilla.scheduled.0", false),
    ] {
        let rules = rules(&[&format!("key:* all {resource}")]);
        let is_allowed = allows(&rules, &caller, &format!("describe {asked}"));
        assert_eq!(is_allowed, expected, "{resource} for {asked}");
    }
}

#[test]
fn a_denial_overrides_every_rule_that_allows() {
    let denial = "key:a deny-publish topic:pay*";
    let mut rules = rules(&["key:a all topic:payments", "* all topic:*", denial]);
    let (a, b) = (subject("key:a"), subject("key:b"));
    assert!(!allows(&rules, &a, "publish topic:payments"));
    assert!(allows(&rules, &a, "consume topic:payments"));
    assert!(allows(&rules, &a, "describe topic:payments"));
    assert!(allows(&rules, &a, "publish topic:orders"));
    assert!(allows(&rules, &b, "publish topic:payments"));

    let rule = AccessRule::parse(denial).unwrap();
    assert_eq!(rule.to_string(), denial);
    let explained = rules.explain(&a, action("publish"), Resource::Topic("payments"));
    assert_eq!(explained, Explanation::Forbidden(&rule));
    assert_eq!(rules.revoke([&rule]), 1);
    assert!(allows(&rules, &a, "publish topic:payments"));
}

#[test]
fn a_denial_allows_nothing() {
    let (rules, a) = (rules(&["key:a deny-publish topic:a"]), subject("key:a"));
    assert!(!allows(&rules, &a, "describe topic:a"));
    assert!(!rules.mention(&a));
    assert!(!rules.allows_topic_with_prefix(&a, action("publish"), "a"));
}

#[test]
fn wildcards_of_a_denial_include_anonymous_callers_and_internal_names() {
    let rules = rules(&[
        "anonymous all topic:a",
        "key:a consume topic:_flotilla.inbox.a",
        "* deny-all topic:*",
    ]);
    assert!(!allows(&rules, &Principal::anonymous(), "describe topic:a"));
    assert!(!allows(
        &rules,
        &subject("key:a"),
        "consume topic:_flotilla.inbox.a"
    ));
}

#[test]
fn a_denied_prefix_applies_to_escaped_ids() {
    let rules = rules(&["key:a all group:*", "key:a deny-all group:pay_*"]);
    assert!(!allows(
        &rules,
        &subject("key:a"),
        "consume group:pay_5Fa_3Ab.escaped"
    ));
}

#[test]
fn underscore_in_a_pattern_matches_no_other_escaped_character() {
    let team = subject("key:team");
    for (pattern, stored, is_match) in [
        ("shop_*", "shop_3Abilling.escaped", false),
        ("shop_3*", "shop_3Abilling.escaped", false),
        ("shop_*", "shop_5Fa_3Ab.escaped", true),
        ("my_shop*", "my_5Fshop_3A1.escaped", true),
        ("shop_3A*", "shop_3Abilling.escaped", true),
        ("shop*", "shop_3Abilling.escaped", true),
        ("shop_*", "shop_3Abilling", true),
    ] {
        let wanted = format!("consume group:{stored}");
        let granted = rules(&[&format!("key:team consume group:{pattern}")]);
        assert_eq!(
            allows(&granted, &team, &wanted),
            is_match,
            "{pattern} {stored}"
        );
        let denied = rules(&[
            "key:team consume group:*",
            &format!("key:team deny-consume group:{pattern}"),
        ]);
        assert_eq!(
            allows(&denied, &team, &wanted),
            !is_match,
            "{pattern} {stored}"
        );
    }
}

#[test]
fn allowance_for_a_kafka_user_needs_the_exact_subject() {
    let rules = rules(&[
        "certificate:user=CN=pay,O=A%20B publish topic:orders",
        "token:user=pay publish topic:orders",
        "certificate:CN=pay publish topic:orders",
        "key:CN=pay publish topic:orders",
    ]);
    for (principal, expected) in [
        (with_claim("certificate:pay", "sub", "CN=pay,O=A B"), true),
        (with_claim("certificate:pay", "sub", "CN=pay,O=C"), false),
        (with_claim("certificate:pay", "sub", "CN=pay"), false),
        (subject("certificate:pay"), false),
        (subject("certificate:user=CN=pay,O=A%20B"), false),
        (with_claim("token:app", "sub", "pay"), true),
        (with_claim("token:pay", "sub", "ann"), false),
        (subject("token:pay"), true),
        (subject("token:user=pay"), false),
        (subject("key:pay"), false),
    ] {
        let allowed = allows(&rules, &principal, "publish topic:orders");
        assert_eq!(
            allowed,
            expected,
            "{principal} {:?}",
            principal.claim("sub")
        );
    }
}

#[test]
fn denial_for_a_kafka_user_covers_every_caller_that_it_may_mean() {
    let rules = rules(&[
        "* publish topic:orders",
        "certificate:user=CN=pay,O=A%20B deny-publish topic:orders",
        "certificate:user=shop deny-publish topic:orders",
        "token:user=pay deny-publish topic:orders",
    ]);
    for (principal, expected) in [
        (with_claim("certificate:pay", "sub", "CN=pay,O=A B"), false),
        (with_claim("certificate:pay", "sub", "CN=pay,O=C"), true),
        (subject("certificate:pay"), false),
        (with_claim("certificate:shop", "sub", "CN=shop"), false),
        (with_claim("token:app", "sub", "pay"), false),
        (with_claim("token:pay", "sub", "ann"), false),
        (with_claim("token:app", "sub", "ann"), true),
        (subject("key:pay"), true),
    ] {
        let allowed = allows(&rules, &principal, "publish topic:orders");
        assert_eq!(
            allowed,
            expected,
            "{principal} {:?}",
            principal.claim("sub")
        );
    }
}
