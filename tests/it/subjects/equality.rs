//! Which schemas the registry takes for the same, and the schemas that it stores without being able to use them.

use flotilla_client::Client;
use flotilla_client::internal::subjects::{
    self, FindSubjectVersionRequest, GetRegisteredSchemaRequest, ImportSubjectVersionRequest,
    RegisterSubjectVersionRequest, SchemaReference, SchemaSource,
};
use flotilla_harness::cluster::{Cluster, flotilla};
use flotilla_harness::phase::phase;

use super::registry::delete;

/// A reference is a name, a subject and a version.
fn source(schema_type: &str, text: &str, references: &[(&str, &str, u32)]) -> SchemaSource {
    let references = references
        .iter()
        .map(|&(name, subject, version)| SchemaReference {
            name: name.to_owned(),
            subject: subject.to_owned(),
            version,
        });
    let mut source = SchemaSource::default();
    schema_type.clone_into(&mut source.schema_type);
    text.clone_into(&mut source.text);
    source.references.extend(references);
    source
}

fn proto(text: &str, references: &[(&str, &str, u32)]) -> SchemaSource {
    source(
        "PROTOBUF",
        &format!("syntax = 'proto3'; {text}"),
        references,
    )
}

/// Returns the version and the warnings.
async fn register(client: &Client, subject: &str, source: SchemaSource) -> (u32, String) {
    let request = RegisterSubjectVersionRequest {
        subject: subject.to_owned(),
        source: Some(source),
        ..Default::default()
    };
    let response = subjects::call(client, request).await.unwrap();
    (
        response.version.unwrap().version,
        response.warnings.join("\n"),
    )
}

async fn find(
    client: &Client,
    subject: &str,
    source: SchemaSource,
    include_deleted: bool,
) -> Option<u32> {
    let request = FindSubjectVersionRequest {
        subject: subject.to_owned(),
        source: Some(source),
        include_deleted,
        ..Default::default()
    };
    let response = subjects::call(client, request).await.ok()?;
    Some(response.version.unwrap().version)
}

#[tokio::test(flavor = "multi_thread")]
async fn schemas_are_equal_if_their_resolved_forms_are() {
    let cluster = Cluster::start(1).await;
    let client = &cluster.client().await;

    phase(
        "a referenced Avro type is the same as one that is written out, also in a deleted version",
    );
    let money = r#"{"type":"fixed","name":"Money","size":8}"#;
    let inlined = source("AVRO", &format!(r#"["null",{money}]"#), &[]);
    let referring = source("AVRO", r#"["null","Money"]"#, &[("Money", "money", 1)]);
    register(client, "money", source("AVRO", money, &[])).await;
    register(client, "a", referring.clone()).await;
    assert_eq!(register(client, "a", inlined.clone()).await.0, 1);
    register(client, "b", inlined).await;
    delete(client, "b", false).await.unwrap();
    assert_eq!(find(client, "b", referring, true).await, Some(1));

    phase("the content of an import counts, and not its subject");
    let first = "message Money { int32 cents = 1; }";
    let second = "message Money { int32 cents = 1; string currency = 2; }";
    for (subject, text) in [("m", first), ("m", second), ("copy", first)] {
        register(client, subject, proto(text, &[])).await;
    }
    let item = |subject, version| {
        let text = "import 'm'; message Item { Money price = 1; }";
        proto(text, &[("m", subject, version)])
    };
    register(client, "item", item("m", 1)).await;
    assert_eq!(find(client, "item", item("copy", 1), false).await, Some(1));
    assert_eq!(find(client, "item", item("m", 2), false).await, None);

    phase("a version that another reference hides counts too");
    let order = |version| {
        let text = "import 'item'; import 'm'; message Order { Money total = 1; }";
        proto(text, &[("item", "item", 1), ("m", "m", version)])
    };
    assert_eq!(
        register(client, "order", order(1)).await,
        (1, String::new())
    );
    let (version, warnings) = register(client, "order", order(2)).await;
    assert!(
        version == 2 && warnings.contains("two versions of m"),
        "{warnings}"
    );

    phase("the positions of messages count");
    let short = "message M { map<string, string> tags = 1; message Paid {} }";
    let explicit = "message M { repeated TagsEntry tags = 1;
        message TagsEntry { option map_entry = true; string key = 1; string value = 2; } message Paid {} }";
    register(client, "nested", proto(short, &[])).await;
    assert_eq!(register(client, "nested", proto(explicit, &[])).await.0, 2);

    phase("the oldest of many versions is found");
    for number in 0..40 {
        let text = format!(r#"{{"type":"string","title":"{number}"}}"#);
        register(client, "many", source("JSON", &text, &[])).await;
    }
    let reordered = source("JSON", r#"{"title":"0","type":"string"}"#, &[]);
    assert_eq!(find(client, "many", reordered, false).await, Some(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn schema_that_nodes_cannot_use_is_stored_with_a_warning() {
    let cluster = Cluster::start(1).await;
    let client = &cluster.client().await;
    let large = format!(r#"{{"const":"{}"}}"#, "a".repeat(70_000));
    let (_, warnings) = register(client, "large", source("JSON", &large, &[])).await;
    assert!(warnings.contains("cannot validate"), "{warnings}");

    phase("doctor names a topic that would refuse all records");
    let bootstrap = cluster.bootstrap_argument();
    let settings = [
        "--config=value_subjects=large",
        "--config=value_validation=full",
    ];
    flotilla(
        &["topic", "create", "t", settings[0], settings[1], &bootstrap],
        "",
    )
    .await;
    let doctor = flotilla(&["doctor", &bootstrap], "").await.stdout;
    assert!(doctor.contains("topic t refuses all records"), "{doctor}");

    phase("it can be a reference, and be followed by other versions");
    let referring = source("JSON", r#"{"items":{"$ref":"a"}}"#, &[("a", "large", 1)]);
    let (_, warnings) = register(client, "list", referring).await;
    assert!(warnings.contains("referenced schema a"), "{warnings}");
    let (_, warnings) = register(client, "large", source("JSON", "{}", &[])).await;
    assert!(warnings.contains("version 1 is not checked"), "{warnings}");

    phase("an invalid schema of another registry is served as it was imported");
    let invalid = source("AVRO", r#"{"type":"fixed","name":"a-b","size":1}"#, &[]);
    let request = ImportSubjectVersionRequest {
        subject: "old".to_owned(),
        source: Some(invalid.clone()),
        id: 50,
        ..Default::default()
    };
    subjects::call(client, request).await.unwrap();
    let request = GetRegisteredSchemaRequest {
        id: 50,
        ..Default::default()
    };
    let served = subjects::call(client, request).await.unwrap().schema;
    assert_eq!(served.unwrap().source, Some(invalid.clone()));
    assert_eq!(find(client, "old", invalid, false).await, Some(1));
}
