//! `connector verify` finds and repairs the differences between tables and their topics.

use std::time::Instant;

use flotilla_client::admin::{
    ConnectorChange, ConnectorPhase, Verification, VerificationOutcome, VerifyOptions,
};
use flotilla_client::{Client, PartitionIndex, ProducerConfig, ProducerRecord};
use flotilla_harness::cluster::{Cluster, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::http::get;
use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;
use flotilla_postgres::Session;
use flotilla_types::partition_of_key;
use serde_json::{Value, json};

use crate::capture::changes::{TIMEOUT, connect, shop, status, wait_for_phase};
use crate::push::delivery::{read, start_cluster, text};
use crate::support::topics::name;

const TABLES: &str = "
    CREATE TABLE orders (id int PRIMARY KEY, item text, stock int);
    INSERT INTO orders SELECT n, 'item ' || n, n FROM generate_series(1, 1500) n;
    CREATE TABLE pages (id int PRIMARY KEY, views int, body text, links int[], weights float8[]);
    ALTER TABLE pages ALTER body SET STORAGE EXTERNAL, ALTER links SET STORAGE EXTERNAL, ALTER weights SET STORAGE EXTERNAL;
    INSERT INTO pages SELECT n, 0, repeat('x', 5000), array_fill(n, ARRAY[900]), array_fill(0.5, ARRAY[900])
        FROM generate_series(1, 9) n;
    CREATE TABLE notes (text text);
    ALTER TABLE notes REPLICA IDENTITY FULL;
    CREATE TABLE drafts (text text);
    CREATE TABLE outbox (id int PRIMARY KEY, aggregateid text, aggregatetype text, type text, payload text);
";

/// Writes a record as if the connector had written it. Without a value, it is a tombstone.
pub(crate) async fn plant(client: &Client, topic: &str, key: &str, value: Option<String>) {
    let partitions = client
        .admin()
        .describe_topic(&name(topic))
        .await
        .unwrap()
        .partitions;
    let partition = partition_of_key(key.as_bytes(), partitions.len() as u32);
    let mut record = ProducerRecord::tombstone(name(topic), key.to_owned()).partition(partition);
    record.value = value.map(Into::into);
    let producer = client.producer(ProducerConfig::default()).unwrap();
    producer.send(record).await.unwrap().await.unwrap();
}

async fn plant_order(client: &Client, id: u64, item: Option<&str>) {
    let event =
        item.map(|item| json!({ "after": { "id": id, "item": item, "stock": id }, "op": "u" }));
    let key = json!({ "id": id }).to_string();
    plant(client, "orders", &key, event.map(|event| event.to_string())).await;
}

pub(crate) async fn verification(client: &Client, options: &VerifyOptions) -> Verification {
    let admin = client.admin();
    let id = admin.start_verification(&shop(), options).await.unwrap().id;
    until("the verification has ended", 20 * TIMEOUT, async || {
        let latest = admin.verification(&shop(), Some(&id)).await.unwrap();
        latest.filter(|latest| latest.outcome != VerificationOutcome::Running)
    })
    .await
}

/// The exit code, and the result or the error.
async fn verify(cluster: &Cluster, options: &str) -> (i32, Value) {
    let bootstrap = cluster.bootstrap_argument();
    let command = format!("connector verify shop -o json {bootstrap} {options}");
    let outcome = flotilla(&command.split_whitespace().collect::<Vec<_>>(), "").await;
    let result = serde_json::from_str(&outcome.stdout).unwrap_or_else(|_| outcome.stderr.into());
    (outcome.code.unwrap(), result)
}

fn differences(result: &Value) -> Vec<String> {
    let listed = result["tables"][0]["differences"]
        .as_array()
        .unwrap()
        .iter();
    let texts = listed.map(|one| {
        [&one["kind"], &one["key"]]
            .map(|part| part.as_str().unwrap())
            .join(" ")
    });
    texts.collect()
}

/// Inserts, updates, deletes and changes of keys. Their number is limited, so that a slow machine does not fall behind. It never
/// returns.
async fn keep_writing(session: &Session) {
    for number in 0..200 {
        let (id, new) = (100 + number * 37 % 1_400, 10_000 + number);
        let sql = format!(
            "UPDATE orders SET stock = stock + 1 WHERE id = {id}; DELETE FROM orders WHERE id = {id} + 1; \
             UPDATE orders SET id = {new} WHERE id = {id} + 2; INSERT INTO orders VALUES (-{new}, 'new', 0); SELECT pg_sleep(0.02)"
        );
        session.execute(&sql).await.unwrap();
    }
    std::future::pending().await
}

/// Goal: while the table changes, exactly the planted differences are found, reported and repaired. Nothing
/// that cannot be compared counts as equal.
#[tokio::test(flavor = "multi_thread")]
async fn planted_differences_are_found_and_repaired_under_load() {
    find_planted_differences(1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes half a minute: make capture-verify"]
async fn planted_differences_are_found_on_three_nodes() {
    find_planted_differences(3).await;
}

async fn find_planted_differences(nodes: u64) {
    let (cluster, postgres) = tokio::join!(start_cluster(nodes), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    session.execute(TABLES).await.unwrap();
    connect(
        &client,
        &postgres,
        &[("outbox", "true"), ("skipped.operations", "none")],
    )
    .await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
    let changes = "UPDATE pages SET views = 1; UPDATE pages SET weights = NULL WHERE id = 9; BEGIN; TRUNCATE orders; \
                   INSERT INTO orders SELECT n, 'item ' || n, n FROM generate_series(1, 1400) n; COMMIT";
    session.execute(changes).await.unwrap();

    phase("a truncate and unchanged large values are no differences");
    let (code, result) = verify(&cluster, "--table orders --table public.pages").await;
    assert_eq!(
        (code, &result["counts"]["equal"]),
        (0, &json!(1_409)),
        "{result}"
    );

    phase("three differences, under load");
    plant_order(&client, 1, None).await;
    plant_order(&client, 2, Some("wrong")).await;
    plant_order(&client, 9_999, Some("gone")).await;
    let expected = [
        r#"missing {"id":1}"#,
        r#"different {"id":2}"#,
        r#"left_over {"id":9999}"#,
    ];
    let checks = async {
        let (code, result) = verify(&cluster, "--table orders --rate 3000").await;
        assert_eq!(
            (code, differences(&result)),
            (9, expected.map(String::from).into()),
            "{result}"
        );
        assert_eq!(
            result["tables"][0]["differences"][1]["fields"],
            json!(["item"])
        );
        assert_reported(&cluster, &client).await;
        let (code, result) = verify(&cluster, "--table orders --repair").await;
        assert_eq!(
            (code, &result["counts"]["repaired"]),
            (0, &json!(3)),
            "{result}"
        );
    };
    let writer = postgres.session().await;
    tokio::select! {
        () = checks => {}
        () = keep_writing(&writer) => {}
    }
    let (code, result) = verify(&cluster, "--table orders --repair").await;
    assert_eq!((code, &result["outcome"]), (0, &json!("equal")), "{result}");
    let records = read(&client, &name("orders")).await;
    let events_of = |key: &str| {
        records
            .iter()
            .filter(|record| record.key.as_deref() == Some(key.as_bytes()))
            .count()
    };
    // The copy, the insert, the planted record and one repair.
    assert_eq!(
        [r#"{"id":1}"#, r#"{"id":2}"#, r#"{"id":9999}"#].map(events_of),
        [4, 4, 2]
    );

    phase("rows and tables that cannot be compared");
    for partition in (0..3).map(PartitionIndex::new) {
        client
            .admin()
            .delete_records(&name("pages"), partition, None)
            .await
            .unwrap();
    }
    let changes =
        "UPDATE pages SET views = 2 WHERE id = 1; ALTER TABLE orders ADD COLUMN added int";
    session.execute(changes).await.unwrap();
    let (code, result) = verify(&cluster, "").await;
    let counts = &result["counts"];
    assert_eq!(
        (code, &counts["different"], &counts["expired"]),
        (6, &json!(0), &json!(8)),
        "{result}"
    );
    for reason in [
        "no primary key",
        "unchanged large values in body",
        "an outbox",
        "it is not captured",
    ] {
        assert!(result.to_string().contains(reason), "{reason}: {result}");
    }
    for table in ["outbox", "unknown"] {
        assert_eq!(verify(&cluster, &format!("--table {table}")).await.0, 2);
    }
}

/// The state and the metrics show that three keys differ.
async fn assert_reported(cluster: &Cluster, client: &Client) {
    let node = until("the state has the differences", TIMEOUT, async || {
        let state = status(client).await.state?;
        state
            .detail
            .contains("differed in 3 keys")
            .then_some(state.node)
    })
    .await;
    let described = client.admin().describe_connector_details(&shop()).await;
    let last = described.unwrap().1.last_verification;
    assert_eq!(last.unwrap().outcome, VerificationOutcome::Different);
    let metrics = get(&cluster.node(node).http_address(), "/metrics")
        .await
        .unwrap()
        .text();
    let mut lines = metrics
        .lines()
        .filter(|line| line.starts_with("flotilla_connector_verify_differences"));
    assert!(lines.any(|line| line.ends_with(" 3")), "{metrics}");
}

/// Goal: with Debezium's form and a transformation, a verification on the schedule repairs the topic with masked values, also
/// for keys whose text is not that of the database. The rows from before a skipped truncate are no differences.
#[tokio::test(flavor = "multi_thread")]
async fn repairs_obey_masks_and_transformations() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    let table = "CREATE TABLE visits (day date PRIMARY KEY, card text, secret text); \
                 INSERT INTO visits VALUES ('1970-01-09', 'truncated', 'hidden')";
    session.execute(table).await.unwrap();
    let properties = [
        (
            "connector.class",
            "io.debezium.connector.postgresql.PostgresConnector",
        ),
        ("topic.prefix", "app"),
        ("key.converter.schemas.enable", "false"),
        ("column.exclude.list", "public.visits.secret"),
        ("column.mask.with.4.chars", "public.visits.card"),
        ("transforms", "unwrap"),
        (
            "transforms.unwrap.type",
            "io.debezium.transforms.ExtractNewRecordState",
        ),
        (
            "transforms.unwrap.delete.tombstone.handling.mode",
            "rewrite",
        ),
        ("transforms.unwrap.add.fields", "op,lsn"),
    ];
    connect(&client, &postgres, &properties).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
    let changes = "TRUNCATE visits; INSERT INTO visits VALUES ('1970-01-02', 'clear', 'hidden'), ('1970-01-03', 'clear', NULL), \
                   ('1970-01-04', NULL, NULL); DELETE FROM visits WHERE day = '1970-01-04'";
    session.execute(changes).await.unwrap();
    let counts = verification(&client, &VerifyOptions::default())
        .await
        .counts;
    assert_eq!(
        (counts.equal, counts.skipped, counts.differences()),
        (2, 1, 0)
    );

    plant(&client, "visits", r#"{"day":1}"#, None).await;
    plant(
        &client,
        "visits",
        r#"{"day":7}"#,
        Some(r#"{"day":7,"card":"****"}"#.to_owned()),
    )
    .await;
    let schedule = [("verify.interval.ms", "3600000"), ("verify.repair", "true")];
    let change = ConnectorChange {
        set: schedule
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into(),
        ..ConnectorChange::default()
    };
    client
        .admin()
        .alter_connector(&shop(), change)
        .await
        .unwrap();
    let last = until("the connector has verified itself", TIMEOUT, async || {
        let last = client.admin().verification(&shop(), None).await.unwrap();
        last.filter(|last| last.is_automatic && last.finished_at.is_some())
    })
    .await;
    assert_eq!(
        (last.counts.differences(), last.counts.repaired),
        (2, 0),
        "the planted records are not its own: {last:?}"
    );
    let mut options = VerifyOptions::default();
    options.repairs = true;
    let repair = verification(&client, &options).await;
    assert_eq!(
        (repair.outcome, repair.counts.repaired),
        (VerificationOutcome::Repaired, 2),
        "{repair:?}"
    );
    let records = read(&client, &name("visits")).await;
    let latest = |key: &str| {
        text(
            records
                .iter()
                .rfind(|record| record.key.as_deref() == Some(key.as_bytes()))
                .unwrap(),
        )
    };
    let (row, deleted) = (latest(r#"{"day":1}"#), latest(r#"{"day":7}"#));
    assert!(
        row.contains(r#""day":1,"card":"****""#) && !row.contains("hidden"),
        "{row}"
    );
    assert!(
        deleted.contains(r#""day":7,"#) && deleted.contains(r#""__deleted":"true""#),
        "{deleted}"
    );
}

/// Goal: flattened changes, and rows whose key is made of their value, are compared too.
#[tokio::test(flavor = "multi_thread")]
async fn transformations_that_keep_the_key_are_verified() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    let tables = "CREATE TABLE flat (id int PRIMARY KEY, v int); CREATE TABLE keyed (LIKE flat INCLUDING ALL); \
                  INSERT INTO flat VALUES (1, 1), (2, 2), (3, 3); INSERT INTO keyed TABLE flat";
    session.execute(tables).await.unwrap();
    let properties = [
        (
            "connector.class",
            "io.debezium.connector.postgresql.PostgresConnector",
        ),
        ("topic.prefix", "app"),
        ("key.converter.schemas.enable", "false"),
        ("transforms", "flatten,unwrap,key"),
        (
            "transforms.flatten.type",
            "org.apache.kafka.connect.transforms.Flatten$Value",
        ),
        ("transforms.flatten.predicate", "flat"),
        (
            "transforms.unwrap.type",
            "io.debezium.transforms.ExtractNewRecordState",
        ),
        (
            "transforms.unwrap.delete.tombstone.handling.mode",
            "rewrite",
        ),
        ("transforms.unwrap.predicate", "keyed"),
        (
            "transforms.key.type",
            "org.apache.kafka.connect.transforms.ValueToKey",
        ),
        ("transforms.key.fields", "id"),
        ("transforms.key.predicate", "keyed"),
        ("predicates", "flat,keyed"),
        (
            "predicates.flat.type",
            "org.apache.kafka.connect.transforms.predicates.TopicNameMatches",
        ),
        ("predicates.flat.pattern", ".*flat"),
        (
            "predicates.keyed.type",
            "org.apache.kafka.connect.transforms.predicates.TopicNameMatches",
        ),
        ("predicates.keyed.pattern", ".*keyed"),
    ];
    connect(&client, &postgres, &properties).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
    for table in ["flat", "keyed"] {
        let changes =
            format!("UPDATE {table} SET v = 7 WHERE id = 2; DELETE FROM {table} WHERE id = 3");
        session.execute(&changes).await.unwrap();
        plant(&client, table, r#"{"id":1}"#, None).await;
    }
    let result = verification(&client, &VerifyOptions::default()).await;
    let counts = result.counts;
    assert_eq!(
        (counts.equal, counts.missing, counts.differences()),
        (2, 2, 2),
        "{result:?}"
    );
}

/// Goal: exactly the planted differences are found in a large table, in at most twice the time of its copy.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes: make capture-verify"]
async fn large_table_has_exactly_the_planted_differences() {
    let rows =
        std::env::var("FLOTILLA_VERIFY_ROWS").map_or(100_000, |rows| rows.parse::<u64>().unwrap());
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    let table = format!(
        "CREATE TABLE orders (id int PRIMARY KEY, item text, stock int); \
         INSERT INTO orders SELECT n, md5(n::text), n FROM generate_series(1, {rows}) n"
    );
    session.execute(&table).await.unwrap();
    session.execute("VACUUM ANALYZE orders").await.unwrap();
    let started = Instant::now();
    connect(&client, &postgres, &[]).await;
    until("the table is copied", 20 * TIMEOUT, async || {
        (status(&client).await.state?.phase == ConnectorPhase::Streaming).then_some(())
    })
    .await;
    let copy = started.elapsed();
    let mut planted = Vec::new();
    for number in 1..=10 {
        let (id, item) = match number % 3 {
            0 => (rows + number, Some("gone")),
            1 => (number * rows / 10, None),
            _ => (number * rows / 10, Some("wrong")),
        };
        plant_order(&client, id, item).await;
        planted.push(id);
    }
    planted.sort_unstable();
    let started = Instant::now();
    let result = verification(&client, &VerifyOptions::default()).await;
    let time = started.elapsed();
    println!("{rows} rows: copied in {copy:.1?}, verified in {time:.1?}");
    let keys = result.tables[0]
        .differences
        .iter()
        .map(|one| one.key.clone());
    assert!(
        keys.eq(planted.iter().map(|id| json!({ "id": id }).to_string())),
        "{result:?}"
    );
    assert_eq!(result.counts.equal, rows - 7);
    assert!(time <= 2 * copy);

    let mut options = VerifyOptions::default();
    options.repairs = true;
    assert_eq!(verification(&client, &options).await.counts.repaired, 10);
    assert_eq!(verification(&client, &options).await.counts.equal, rows);
}
