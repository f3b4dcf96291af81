//! Change capture writes Avro with the schemas of the registry, and keeps the key of a row in its partition.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_client::admin::{ConnectorChange, ConnectorPhase, VerificationOutcome, VerifyOptions};
use flotilla_client::internal::subjects::{
    self, ConfigureSubjectRequest, DeleteSubjectVersionsRequest, DescribeSubjectRequest,
    RegisterSubjectVersionRequest, SchemaSource, SubjectSettings,
};
use flotilla_client::{Client, ConsumerRecord, ProducerRecord};
use flotilla_codec::Decoder;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;
use flotilla_types::partition_of_key;
use serde_json::{Value, json};

use crate::capture::changes::{TIMEOUT, connect, shop, status, wait_for_phase};
use crate::capture::verify::verification;
use crate::push::delivery::{publish, read, start_cluster};
use crate::support::topics::name;

const AVRO: [(&str, &str); 4] = [
    ("connector.class", "PostgresConnector"),
    ("topic.prefix", "shop"),
    ("key.converter", "io.confluent.connect.avro.AvroConverter"),
    ("value.converter", "io.confluent.connect.avro.AvroConverter"),
];

struct Decoded {
    record: ConsumerRecord,
    key: Value,
    value: Value,
}

/// Waits until the topic has this many changes. It leaves out the rows that the connector repairs after a migration.
async fn records(client: &Client, topic: &str, count: usize) -> Vec<Decoded> {
    let records = until(
        &format!("{topic} has {count} records"),
        TIMEOUT,
        async || {
            client.admin().describe_topic(&name(topic)).await.ok()?;
            let mut records = decode_all(client, read(client, &name(topic)).await).await;
            records.retain(|decoded| decoded.value["__op"] != "r");
            (records.len() >= count).then_some(records)
        },
    )
    .await;
    assert_eq!(records.len(), count);
    records
}

async fn decode_all(client: &Client, records: Vec<ConsumerRecord>) -> Vec<Decoded> {
    let decoder = Decoder::new(client.clone());
    let decode = async |bytes: Option<&[u8]>| match bytes {
        Some(bytes) => {
            serde_json::from_str(&decoder.decode(bytes, None).await.unwrap().json).unwrap()
        }
        None => Value::Null,
    };
    let mut decoded = Vec::new();
    for record in records {
        decoded.push(Decoded {
            key: decode(record.key.as_deref()).await,
            value: decode(record.value.as_deref()).await,
            record,
        });
    }
    decoded
}

fn key_id(decoded: &Decoded) -> u32 {
    let key = decoded.record.key.as_deref().unwrap();
    u32::from_be_bytes(key[1..5].try_into().unwrap())
}

async fn version_count(client: &Client, subject: &str) -> usize {
    let request = DescribeSubjectRequest {
        subject: Some(subject.to_owned()),
    };
    let described = subjects::call(client, request).await.unwrap();
    described.subject.unwrap().versions.len()
}

async fn allow_any_schema(client: &Client, subject: &str) {
    let request = ConfigureSubjectRequest {
        subject: Some(subject.to_owned()),
        set: Some(SubjectSettings {
            compatibility: Some("NONE".to_owned()),
            ..SubjectSettings::default()
        }),
        ..ConfigureSubjectRequest::default()
    };
    subjects::call(client, request).await.unwrap();
}

async fn alter(client: &Client, paused: bool, set: &[(&str, &str)]) {
    let set = set
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    let change = ConnectorChange {
        set: set.collect(),
        paused: Some(paused),
        ..ConnectorChange::default()
    };
    client
        .admin()
        .alter_connector(&shop(), change)
        .await
        .unwrap();
}

async fn wait_for_stop(client: &Client, reason: &str) -> String {
    until(
        &format!("the connector stops with {reason}"),
        TIMEOUT,
        async || {
            let state = status(client).await.state?;
            (state.phase == ConnectorPhase::Stopped && state.detail.contains(reason))
                .then_some(state.detail)
        },
    )
    .await
}

/// Goal: values of many types arrive as Avro, even in required columns that a delete or an update lacks. A verification reads
/// them back, and repairs what is planted.
#[tokio::test(flavor = "multi_thread")]
async fn avro_events_are_verified_and_repaired() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let client = cluster.client().await;
    let session = postgres.session().await;
    let table = r#"
        CREATE TABLE orders (id int PRIMARY KEY, "first-name" text NOT NULL, price numeric(9,2) NOT NULL, exact numeric NOT NULL,
            ratio real NOT NULL, day date NOT NULL, place point NOT NULL, data bytea, state text DEFAULT 'new',
            body text NOT NULL, weights float8[] NOT NULL);
        ALTER TABLE orders ALTER body SET STORAGE EXTERNAL, ALTER weights SET STORAGE EXTERNAL;
        INSERT INTO orders SELECT n, E'"ü"\n\b', n + 0.5, 1.25, 'NaN', '1970-01-03', '(1,2)', '\x00ff', NULL,
            repeat('x', 3000), array_fill(0.5, ARRAY[CASE n WHEN 1 THEN 1 ELSE 900 END]) FROM generate_series(1, 5) n"#;
    session.execute(table).await.unwrap();
    let more = [
        ("field.name.adjustment.mode", "avro"),
        ("value.converter.schema.registry.url", "http://127.0.0.1:1"),
    ];
    connect(&client, &postgres, &[&AVRO[..], &more].concat()).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
    let changes =
        "UPDATE orders SET price = -3 WHERE id IN (1, 2, 5); DELETE FROM orders WHERE id = 2";
    session.execute(changes).await.unwrap();

    let all = records(&client, "orders", 10).await;
    let of_row = |id: i64| Vec::from_iter(all.iter().filter(|decoded| decoded.key["id"] == id));
    let updated = &of_row(1)[1].value["after"];
    for (field, expected) in [
        ("first_name", json!("\"ü\"\n\u{8}")),
        ("price", json!("-3.00")),
        ("exact", json!({"scale": 2, "value": "fQ=="})),
        ("ratio", json!("NaN")),
        ("day", json!(2)),
        ("data", json!("AP8=")),
        ("state", json!("new")),
        ("body", json!("__debezium_unavailable_value")),
        ("weights", json!([0.5])),
    ] {
        assert_eq!(updated[field], expected, "{field}");
    }
    assert_eq!(of_row(5)[1].value["after"]["weights"], Value::Null);
    assert_eq!(of_row(2)[2].value["op"], "d");
    assert_eq!(of_row(2)[3].record.value, None);
    assert_eq!(version_count(&client, "orders-value").await, 1);
    let result = verification(&client, &VerifyOptions::default()).await;
    assert_eq!(
        (result.outcome, result.counts.equal),
        (VerificationOutcome::Equal, 4)
    );

    phase("a missing, a different, an unreadable and a left-over row are repaired");
    let other_value = of_row(5)[0].record.value.clone();
    let planted = [
        (1, None),
        (3, other_value.clone()),
        (4, Some("{}".into())),
        (2, other_value),
    ];
    let planted = planted.map(|(id, value)| {
        let key = of_row(id)[0].record.key.clone().unwrap();
        let partition = partition_of_key(&key, 3);
        let mut record = ProducerRecord::tombstone(name("orders"), key).partition(partition);
        record.value = value;
        record
    });
    publish(&client, planted.into()).await;
    let mut options = VerifyOptions::default();
    options.repairs = true;
    let counts = verification(&client, &options).await.counts;
    let found = [
        counts.missing,
        counts.different,
        counts.left_over,
        counts.repaired,
    ];
    assert_eq!(found, [1, 2, 1, 4]);
    let result = verification(&client, &VerifyOptions::default()).await;
    assert_eq!(
        (result.outcome, result.counts.equal),
        (VerificationOutcome::Equal, 4)
    );
    assert_eq!(version_count(&client, "orders-value").await, 1);

    phase("the subject cannot be deleted permanently");
    let deletion = |permanent| DeleteSubjectVersionsRequest {
        subject: "orders-key".to_owned(),
        version: None,
        permanent,
    };
    subjects::delete(&client, deletion(false)).await.unwrap();
    let refusal = subjects::delete(&client, deletion(true)).await.unwrap_err();
    assert!(refusal.to_string().contains("shop"), "{refusal}");
}

/// Goal: keys get the id that their subject has, and keep it through migrations. An incompatible change and a new id stop the
/// connector until an operator allows them, and no change is lost or repeated.
#[tokio::test(flavor = "multi_thread")]
async fn migrations_keep_the_key_id_or_stop_the_connector() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let client = cluster.client().await;
    let session = postgres.session().await;
    let execute = async |sql: &str| session.execute(sql).await.unwrap();
    execute("CREATE TABLE orders (id serial PRIMARY KEY, stock int NOT NULL)").await;
    let text = r#"{"type":"record","name":"old.Key","doc":"Of another converter","fields":[{"name":"id","type":"int"}]}"#;
    let request = RegisterSubjectVersionRequest {
        subject: "orders-key".to_owned(),
        source: Some(SchemaSource {
            schema_type: "AVRO".to_owned(),
            text: text.to_owned(),
            references: Vec::new(),
            metadata: None,
        }),
        ..RegisterSubjectVersionRequest::default()
    };
    let registered = subjects::call(&client, request).await.unwrap();
    let first_id = registered.version.unwrap().id;
    let rows = [
        ("transforms", "rows"),
        ("transforms.rows.type", "ExtractNewRecordState"),
        ("transforms.rows.add.fields", "op"),
    ];
    connect(&client, &postgres, &[&AVRO[..], &rows].concat()).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
    execute("INSERT INTO orders VALUES (1, 1), (2, 1)").await;
    records(&client, "orders", 2).await;

    phase("changes from before a compatible migration keep their schema");
    alter(&client, true, &[]).await;
    wait_for_phase(&client, ConnectorPhase::Paused).await;
    execute("UPDATE orders SET stock = 2").await;
    execute("ALTER TABLE orders ALTER stock TYPE bigint, ALTER id DROP DEFAULT").await;
    execute("UPDATE orders SET stock = 3").await;
    alter(&client, false, &[]).await;
    let all = records(&client, "orders", 6).await;
    assert_eq!(
        BTreeSet::from_iter(all.iter().map(key_id)),
        [first_id].into()
    );
    assert_eq!(version_count(&client, "orders-key").await, 1);

    phase("an incompatible migration");
    execute("ALTER TABLE orders ADD rank int NOT NULL DEFAULT 0; ALTER TABLE orders ALTER rank DROP DEFAULT").await;
    execute("UPDATE orders SET stock = 4").await;
    let detail = wait_for_stop(&client, "orders-value").await;
    assert!(
        detail.contains("lack `rank`") && detail.contains("--compatibility NONE"),
        "{detail}"
    );
    allow_any_schema(&client, "orders-value").await;

    phase("a key of another type");
    execute("ALTER TABLE orders ALTER id TYPE bigint; INSERT INTO orders VALUES (3, 1, 0)").await;
    let detail = wait_for_stop(&client, "key.schema.change.action").await;
    assert!(detail.contains("from (id int) to (id long)"), "{detail}");
    alter(&client, false, &[("key.schema.change.action", "accept")]).await;
    let mut stocks = BTreeMap::<_, Vec<_>>::new();
    for decoded in records(&client, "orders", 9).await {
        let id = decoded.key["id"].as_i64().unwrap();
        assert_eq!(key_id(&decoded) == first_id, id < 3);
        stocks
            .entry(id)
            .or_default()
            .push(decoded.value["stock"].clone());
    }
    assert_eq!(
        json!(stocks),
        json!({"1": [1, 2, 3, 4], "2": [1, 2, 3, 4], "3": [1]})
    );
}
