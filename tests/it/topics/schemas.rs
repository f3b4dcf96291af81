//! Schema versions of a topic must be compatible, and every node uses the latest one.

use std::collections::BTreeMap;

use flotilla_client::{
    ApiError, CheckedSchema, ErrorCode, ProducerConfig, ProducerRecord, RegisteredSchema,
};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::phase::phase;
use flotilla_protocol::v1;
use flotilla_protocol::v1::schema_admin_client::SchemaAdminClient;

use crate::support::raw_api::RawNode;
use crate::support::topics::{create, name};

const ORDER: &str = r#"{"type":"object","properties":{"id":{"type":"string"}},"required":["id"]}"#;
const ORDER_OTHERWISE_SPACED: &str = r#"{ "required": ["id"], "type": "object",
    "properties": { "id": { "type": "string" } } }"#;
const ORDER_WITH_NOTE: &str = r#"{"type":"object","properties":{"id":{"type":"string"},
    "note":{"type":"string"}},"required":["id"]}"#;
const ORDER_WITH_ADDRESSES: &str = r##"{
    "$defs": {"Address": {"type": "object", "properties": {"city": {"type": "string"}}}},
    "properties": {"ship_to": {"$ref": "#/$defs/Address"}, "bill_to": {"$ref": "#/$defs/Address"}}}"##;
const NUMBERED_ORDER: &str =
    r#"{"type":"object","properties":{"id":{"type":"integer"}},"required":["id"]}"#;

/// Goal: compatible versions of the schema of a topic can be registered one after the other. Incompatible ones are
/// refused with the reason.
#[tokio::test(flavor = "multi_thread")]
async fn topic_accepts_only_compatible_schemas() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let admin = client.admin();
    let topic = name("orders");
    create(&client, &topic, 1, 3).await;
    assert!(admin.list_schemas(&topic).await.unwrap().is_empty());

    phase("the first version");
    let checked = admin.check_schema(&topic, ORDER).await.unwrap();
    assert_eq!((checked.version, checked.is_new), (1, true));
    assert!(admin.list_schemas(&topic).await.unwrap().is_empty());
    let first = admin.register_schema(&topic, ORDER, Some(0)).await.unwrap();
    assert_eq!((first.version, first.created), (1, true));

    phase("the same one is no new version, however it is spaced");
    let same = admin.register_schema(&topic, ORDER_OTHERWISE_SPACED, None);
    let expected = RegisteredSchema {
        version: 1,
        created: false,
    };
    assert_eq!(same.await.unwrap(), expected);
    let checked = admin.check_schema(&topic, ORDER).await.unwrap();
    let expected = CheckedSchema {
        version: 1,
        is_new: false,
    };
    assert_eq!(checked, expected);

    phase("what does not fit is refused with its place");
    let checked = admin.check_schema(&topic, NUMBERED_ORDER).await;
    let registered = admin.register_schema(&topic, NUMBERED_ORDER, None).await;
    for refused in [checked.map(drop), registered.map(drop)] {
        let error = refused.unwrap_err();
        assert_eq!(error.code(), ErrorCode::SchemaIncompatible);
        assert!(error.to_string().contains("/properties/id"), "{error}");
        assert!(error.is_definite());
    }
    let wrong = admin.register_schema(&topic, r#"{"type":"colour"}"#, None);
    assert_eq!(wrong.await.unwrap_err().code(), ErrorCode::SchemaInvalid);

    phase("who goes by an old version is told");
    let stale = admin.register_schema(&topic, ORDER_WITH_NOTE, Some(0));
    assert_eq!(stale.await.unwrap_err().code(), ErrorCode::VersionConflict);
    let next = admin.register_schema(&topic, ORDER_WITH_NOTE, Some(1));
    assert_eq!(next.await.unwrap().version, 2);

    phase("a key that is there twice is refused");
    let twice = format!(r#"{{"title":"a","title":"b",{}"#, &ORDER[1..]);
    let refused = admin.register_schema(&topic, &twice, None).await;
    assert_eq!(refused.unwrap_err().code(), ErrorCode::SchemaInvalid);

    phase("another mode lets in what did not fit");
    let none = BTreeMap::from([("schema_compatibility".to_owned(), "none".to_owned())]);
    admin.alter_topic(&topic, none, Vec::new()).await.unwrap();
    let third = admin.register_schema(&topic, NUMBERED_ORDER, None).await;
    assert_eq!(third.unwrap().version, 3);
    let versions = admin.list_schemas(&topic).await.unwrap();
    let texts: Vec<_> = versions.iter().map(|version| &*version.schema).collect();
    assert_eq!(texts, [ORDER, ORDER_WITH_NOTE, NUMBERED_ORDER]);
    let numbers: Vec<_> = versions.iter().map(|version| version.version).collect();
    assert_eq!(numbers, [1, 2, 3]);
    assert!(versions[0].created_at.as_millis() > 0);

    phase("a type is defined once and referred to");
    let registered = admin.register_schema(&topic, ORDER_WITH_ADDRESSES, None);
    assert_eq!(registered.await.unwrap().version, 4);
    let producer = client.producer(ProducerConfig::default()).unwrap();
    for (order, expected) in [
        (r#"{"ship_to": {"city": "Bern"}}"#, None),
        (
            r#"{"ship_to": {"city": 3000}}"#,
            Some(ErrorCode::RecordInvalid),
        ),
    ] {
        let record = ProducerRecord::new(topic.clone(), order);
        let delivered = producer.send(record).await.unwrap().await;
        assert_eq!(delivered.err().map(|error| error.code()), expected);
    }
}

/// Goal: a schema can be registered through any node, and every other node returns it immediately.
#[tokio::test(flavor = "multi_thread")]
async fn every_node_registers_and_returns_schemas() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 1, 3).await;
    let schemas = |node| SchemaAdminClient::new(RawNode::of(node).channel());
    let list = v1::ListSchemasRequest {
        topic: "orders".to_owned(),
    };
    for (node, version) in cluster.nodes().iter().zip(1..) {
        phase(format_args!("version {version}"));
        let properties = (1..=version)
            .map(|number| format!(r#""p{number}":{{"type":"string"}}"#))
            .collect::<Vec<_>>()
            .join(",");
        let request = v1::RegisterSchemaRequest {
            topic: "orders".to_owned(),
            schema: format!(r#"{{"type":"object","properties":{{{properties}}}}}"#),
            latest_version: Some(version - 1),
        };
        let registered = schemas(node).register_schema(request).await.unwrap();
        assert_eq!(registered.into_inner().version, version);
        for node in cluster.nodes() {
            let versions = schemas(node).list_schemas(list.clone()).await.unwrap();
            assert_eq!(versions.into_inner().versions.len(), version as usize);
        }
    }
    for node in cluster.nodes() {
        let missing = v1::ListSchemasRequest {
            topic: "missing".to_owned(),
        };
        let refused = schemas(node).list_schemas(missing).await.unwrap_err();
        assert_eq!(ApiError::from(refused).code, ErrorCode::UnknownTopic);
    }

    phase("they survive a start of all nodes");
    cluster.kill_all();
    cluster.start_all().await;
    let versions = client.admin().list_schemas(&name("orders")).await;
    assert_eq!(versions.unwrap().len(), 3);
}
