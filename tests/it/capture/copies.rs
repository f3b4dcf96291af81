//! Change capture: copies and dead letters have all that they should have, and nothing else.

use std::collections::BTreeSet;

use flotilla_client::Client;
use flotilla_client::admin::{ConnectorPhase, ConnectorRequest};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;
use serde_json::{Value, json};

use crate::capture::changes::{TIMEOUT, connect, json, shop, status, wait_for_phase};
use crate::capture::publications::wait_for_detail;
use crate::push::delivery::{header, read, start_cluster, text};
use crate::support::topics::{create, name};

pub(crate) async fn restart(client: &Client) {
    let admin = client.admin();
    let request = ConnectorRequest::Restart;
    admin.request_connector(&shop(), &request).await.unwrap();
}

/// The new row of each event. Empty if there is no such topic.
async fn new_rows(client: &Client, topic: &str) -> Vec<Value> {
    if client.admin().describe_topic(&name(topic)).await.is_err() {
        return Vec::new();
    }
    let records = read(client, &name(topic)).await;
    let events = records.iter().map(|one| json(one.value.as_deref()));
    events.map(|mut event| event["after"].take()).collect()
}

pub(crate) async fn column(client: &Client, topic: &str, column: &str) -> Vec<Value> {
    let rows = new_rows(client, topic).await;
    rows.iter().map(|row| row[column].clone()).collect()
}

async fn wait_for_stop(client: &Client, reason: &str) {
    until(&format!("the state says {reason}"), TIMEOUT, async || {
        let state = status(client).await.state?;
        (state.phase == ConnectorPhase::Stopped && state.detail.contains(reason)).then_some(())
    })
    .await;
}

/// The tables are copied in the order of their names. A row of `stops` makes the statement of `b_visits` fail at that row.
const SCHEMA: &str = r#"
    CREATE ROLE reader LOGIN REPLICATION;
    CREATE SCHEMA extensions; CREATE EXTENSION citext SCHEMA extensions; CREATE SCHEMA "s.t";
    CREATE TABLE a_guarded (id int PRIMARY KEY); INSERT INTO a_guarded VALUES (1);
    ALTER TABLE a_guarded ENABLE ROW LEVEL SECURITY;
    CREATE TABLE b_visits (id int, filler text); ALTER TABLE b_visits REPLICA IDENTITY FULL;
    INSERT INTO b_visits SELECT n, repeat('x', 1000) FROM generate_series(1, 1000) n;
    DELETE FROM b_visits WHERE id % 10 <> 0;
    CREATE TABLE stops (id int); INSERT INTO stops VALUES (1000);
    CREATE TABLE names (tenant int, name extensions.citext COLLATE "C", PRIMARY KEY (tenant, name));
    INSERT INTO names SELECT 1, CASE WHEN n <= 2050 THEN 'a' ELSE 'B' END || n FROM generate_series(1, 2100) n;
    CREATE TABLE "s.t".orders (id int PRIMARY KEY, seen int); INSERT INTO "s.t".orders VALUES (1, 0), (2, 0);
    CREATE TABLE users (id int PRIMARY KEY, name text, pin text, note text);
    INSERT INTO users VALUES (1, 'a', '1111', 'x'), (20, 'b', '2222', 'y');
    CREATE TABLE chosen (id int PRIMARY KEY, kind text, secret text NOT NULL);
    INSERT INTO chosen VALUES (1, 'old', 's'), (2, 'new', 's');
    CREATE TABLE skipped (id int PRIMARY KEY); INSERT INTO skipped VALUES (1);
    GRANT USAGE ON SCHEMA extensions, "s.t" TO reader;
    GRANT SELECT ON a_guarded, b_visits, stops, names, "s.t".orders, chosen, skipped TO reader;
    GRANT SELECT (id, name) ON users TO reader;
    CREATE PUBLICATION theirs FOR TABLE a_guarded, b_visits, names, "s.t".orders, chosen, skipped,
        users (id, name, note) WHERE (id < 10);
"#;

const PROPERTIES: [(&str, &str); 11] = [
    ("database.user", "reader"),
    ("publication.name", "theirs"),
    ("publication.autocreate.mode", "disabled"),
    ("topic.creation.default.partitions", "1"),
    ("table.exclude.list", "public.stops"),
    ("column.exclude.list", "public.users.note"),
    ("skipped.operations", "u"),
    (
        "snapshot.include.collection.list",
        ".*(guarded|visits|names|orders|users|chosen)",
    ),
    (
        "snapshot.select.statement.overrides",
        "public.b_visits,public.chosen",
    ),
    (
        "snapshot.select.statement.overrides.public.b_visits",
        "SELECT * FROM b_visits WHERE 1 / (id - (SELECT id FROM stops)) < 2",
    ),
    (
        "snapshot.select.statement.overrides.public.chosen",
        "SELECT c.id, kind FROM public.chosen c WHERE kind = 'new' ORDER BY id DESC;",
    ),
];

/// Goal: whatever hides, moves or orders rows, the copy has exactly the published and selected ones, or the connector stops.
#[tokio::test(flavor = "multi_thread")]
async fn copy_has_exactly_the_published_rows() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    session.execute(SCHEMA).await.unwrap();
    connect(&client, &postgres, &PROPERTIES).await;
    wait_for_stop(&client, "row-level security").await;

    phase("rows change without an event, and a table moves during its copy");
    let changes = r#"UPDATE "s.t".orders SET seen = 1 WHERE id = 2; ALTER ROLE reader BYPASSRLS"#;
    session.execute(changes).await.unwrap();
    restart(&client).await;
    wait_for_stop(&client, "division by zero").await;
    session.execute("VACUUM FULL b_visits").await.unwrap();
    session.execute("UPDATE stops SET id = 0").await.unwrap();
    restart(&client).await;
    let detail = wait_for_phase(&client, ConnectorPhase::Streaming).await;
    assert!(detail.contains("b_visits has started again"), "{detail}");

    let distinct = |values: Vec<Value>| BTreeSet::from_iter(values.iter().map(Value::to_string));
    assert_eq!(column(&client, "a_guarded", "id").await, [1]);
    assert_eq!(distinct(column(&client, "b_visits", "id").await).len(), 100);
    let names = column(&client, "names", "name").await;
    assert_eq!((names.len(), distinct(names).len()), (2_100, 2_100));
    assert_eq!(column(&client, "orders", "id").await, [1, 2]);
    assert_eq!(
        new_rows(&client, "users").await,
        [json!({"id": 1, "name": "a"})]
    );
    let chosen = json!({"id": 2, "kind": "new", "secret": null});
    assert_eq!(new_rows(&client, "chosen").await, [chosen]);
    assert!(new_rows(&client, "skipped").await.is_empty());
}

/// Goal: a dead letter is complete and masked, the state tells of it, and its row stays in the outbox.
#[tokio::test(flavor = "multi_thread")]
async fn row_without_an_event_is_kept_and_reported() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    let schema = "CREATE TABLE outbox (id int PRIMARY KEY, aggregateid text, aggregatetype text, payload text, pin text, \
                  phone text); CREATE TABLE archive () INHERITS (outbox); INSERT INTO archive (id) VALUES (3); \
                  INSERT INTO outbox VALUES (1, 'a', NULL, 'no topic', '1234', '5678'), \
                  (2, 'b', 'order', repeat('x', 1100000), NULL, NULL), (3, 'c', 'order', 'fine', NULL, NULL)";
    session.execute(schema).await.unwrap();
    create(&client, &name("shop_errors"), 1, 1).await;
    let properties = [
        ("outbox", "true"),
        ("outbox.delete.after.capture", "true"),
        ("table.include.list", "public.outbox"),
        ("column.exclude.list", "public.outbox.pin"),
        ("column.mask.with.2.chars", "public.outbox.phone"),
        ("heartbeat.interval.ms", "100"),
    ];
    connect(&client, &postgres, &properties).await;
    let left = until("the row with an event is deleted", TIMEOUT, async || {
        let ids =
            "SELECT string_agg(tableoid::regclass || ' ' || id, ', ' ORDER BY id) FROM outbox";
        let ids = session.value(ids).await.unwrap().unwrap_or_default();
        (!ids.contains("outbox 3")).then_some(ids)
    })
    .await;
    assert_eq!(left, "outbox 1, outbox 2, archive 3");
    wait_for_detail(&client, |detail| detail.contains("topic shop_errors")).await;

    let letters = read(&client, &name("shop_errors")).await;
    let (row, parts) = letters.split_first().unwrap();
    let row = json(row.value.as_deref());
    assert_eq!((row.get("pin"), &row["phone"]), (None, &json!("**")));
    let numbers: Vec<_> = parts.iter().map(|part| header(part, "part")).collect();
    assert_eq!(numbers, ["1/3", "2/3", "3/3"]);
    assert!(parts.iter().map(text).collect::<String>() == "x".repeat(1_100_000));
}
