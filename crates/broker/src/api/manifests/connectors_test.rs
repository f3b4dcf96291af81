//! Plans with connectors: they are changed together with the topics, or not at all.

use std::io::Write;
use std::slice::from_ref;

use flotilla_cdc_config::{HIDDEN, Properties};
use flotilla_protocol::v1;
use flotilla_protocol::v1::topic_change::Kind;
use flotilla_secrets::{SecretKeys, connector_place};
use flotilla_state::metadata::MetadataState;
use flotilla_types::{ErrorCode, WorkName};
use tempfile::NamedTempFile;

use super::messages::write_manifest;
use super::plan::Rules;
use super::plan_test::{KEEP, PRUNE, cluster, spec};
use super::subscriptions_test::{apply, topic_names};
use crate::api::connectors::{Config, work_id};

const DATABASE: [(&str, &str); 4] = [
    ("database.hostname", "db"),
    ("database.user", "app"),
    ("database.dbname", "shop"),
    ("database.password", "hunter2"),
];

fn keys() -> SecretKeys {
    let mut file = NamedTempFile::new().unwrap();
    writeln!(file, "{}", "k".repeat(40)).unwrap();
    SecretKeys::load(file.path()).unwrap()
}

fn connector(name: &str, properties: &[(&str, &str)]) -> v1::ConnectorSpec {
    let properties = DATABASE.iter().chain(properties);
    let properties = properties.map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    v1::ConnectorSpec {
        name: name.to_owned(),
        properties: properties.collect(),
        paused: None,
    }
}

fn manifest(topics: &[&str], connectors: &[v1::ConnectorSpec]) -> v1::Manifest {
    v1::Manifest {
        topics: topics.iter().map(|name| spec(name)).collect(),
        subscriptions: None,
        quotas: None,
        rules: None,
        connectors: Some(v1::ConnectorSpecs {
            connectors: connectors.to_vec(),
        }),
    }
}

fn changes(response: &v1::ApplyManifestResponse) -> Vec<(&str, Kind)> {
    let connectors = response.connector_changes.iter();
    connectors
        .map(|change| (change.connector.as_str(), change.kind()))
        .collect()
}

/// `name: before -> after` of every field of the only change.
fn fields(response: &v1::ApplyManifestResponse) -> Vec<String> {
    let [change] = &response.connector_changes[..] else {
        panic!("{:?}", response.connector_changes);
    };
    let text = |value: &Option<String>| value.clone().unwrap_or_default();
    let fields = change.fields.iter();
    fields
        .map(|field| {
            let (before, after) = (text(&field.before), text(&field.after));
            format!("{}: {before} -> {after}", field.name)
        })
        .collect()
}

fn config_of(state: &MetadataState, name: &str) -> Config {
    let id = work_id(WorkName::parse(name).unwrap());
    Config::read(state.work().get(&id).unwrap())
}

#[test]
fn the_same_manifest_changes_nothing_and_secrets_are_never_shown() {
    let keys = keys();
    let rules = Rules {
        secret_keys: Some(&keys),
        ..KEEP
    };
    let mut state = cluster();
    let shop = connector("shop", &[]);
    let response = apply(&mut state, manifest(&[], from_ref(&shop)), &rules).unwrap();
    assert_eq!(changes(&response), [("shop", Kind::Create)]);
    let expected = [
        "database.dbname:  -> shop",
        "database.hostname:  -> db",
        "database.password:  -> ********",
        "database.user:  -> app",
    ];
    assert_eq!(fields(&response), expected);
    let sealed = config_of(&state, "shop").properties["database.password"].clone();
    let place = connector_place("shop", "database.password");
    assert_eq!(keys.open(&place, &sealed).as_deref(), Ok("hunter2"));

    let again = apply(&mut state, manifest(&[], from_ref(&shop)), &rules).unwrap();
    assert_eq!((changes(&again), again.unchanged_connectors), (vec![], 1));
    let exported = write_manifest(&state).unwrap();
    let written = &exported.connectors.as_ref().unwrap().connectors[0].properties;
    assert_eq!(written["database.password"], HIDDEN);
    let again = apply(&mut state, exported.clone(), &KEEP).unwrap();
    assert_eq!((changes(&again), again.unchanged_connectors), (vec![], 1));

    let mut other = shop;
    other.properties.remove("database.dbname");
    let more = [
        ("database.dbname", "sales"),
        ("database.password", "hunter3"),
    ];
    let more = more.map(|(key, value)| (key.to_owned(), value.to_owned()));
    other.properties.extend(Properties::from(more));
    other.paused = Some(true);
    let response = apply(&mut state, manifest(&[], &[other]), &rules).unwrap();
    let expected = [
        "database.dbname: shop -> sales",
        "database.password: ******** -> ********",
        "paused: false -> true",
    ];
    assert_eq!(fields(&response), expected);

    // Another cluster does not know the secret.
    let error = apply(&mut cluster(), exported, &rules).unwrap_err();
    assert_eq!(error.code, ErrorCode::ConfigInvalid);
    assert!(
        error.message.contains("connector shop: database.password"),
        "{}",
        error.message
    );
}

#[test]
fn nothing_is_changed_if_one_connector_is_refused() {
    let mut state = cluster();
    let (reference, wrong) = (
        connector("a", &[("database.password", "${file:db}")]),
        connector("b", &[("database.port", "many")]),
    );
    for (other, expected) in [
        (
            wrong,
            "connector b: database.port: `many` is not a whole number",
        ),
        (
            connector("b", &[]),
            "connector b: database.password cannot be stored, because the nodes have no key",
        ),
        (reference.clone(), "contains connector a twice"),
    ] {
        let both = manifest(&["orders"], &[reference.clone(), other]);
        let error = apply(&mut state, both, &KEEP).unwrap_err();
        assert!(error.message.contains(expected), "{}", error.message);
        assert_eq!(topic_names(&state), Vec::<&str>::new());
    }
    apply(&mut state, manifest(&["orders"], &[reference]), &KEEP).unwrap();
    assert_eq!(topic_names(&state), ["_flotilla.connector.a", "orders"]);
}

#[test]
fn prune_keeps_the_topics_of_connectors_that_remain() {
    let mut state = cluster();
    let password = ("database.password", "${file:db}");
    let (shop, old) = (
        connector("shop", &[password]),
        connector("old", &[password]),
    );
    let topics = [
        "cdc_old-shop_items",
        "cdc_shop-shop_orders",
        "orders",
        "shop_errors",
        "stray",
    ];
    apply(&mut state, manifest(&topics, &[shop.clone(), old]), &KEEP).unwrap();
    let mut topics_only = manifest(&topics, &[]);
    topics_only.connectors = None;
    let response = apply(&mut state, topics_only, &PRUNE).unwrap();
    assert_eq!(changes(&response), []);
    let response = apply(&mut state, manifest(&["orders"], &[shop]), &PRUNE).unwrap();
    assert_eq!(changes(&response), [("old", Kind::Delete)]);
    let kept = [
        "_flotilla.connector.shop",
        "cdc_shop-shop_orders",
        "orders",
        "shop_errors",
    ];
    assert_eq!(topic_names(&state), kept);
}
