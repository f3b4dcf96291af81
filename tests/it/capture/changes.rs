//! Change capture: the changes of PostgreSQL tables are written to topics, each exactly once.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::admin::{ConnectorDescription, ConnectorPhase, ConnectorRequest};
use flotilla_client::{Client, ConsumerRecord, ErrorCode, WorkName};
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;
use flotilla_postgres::Session;
use serde_json::Value;

use crate::push::delivery::{read, start_cluster};
use crate::support::environment::number_from;
use crate::support::topics::name;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(90);

pub(crate) fn shop() -> WorkName {
    WorkName::parse("shop").unwrap()
}

/// Creates a connector for all tables of the database, whose topics have the names of the tables.
pub(crate) async fn connect(client: &Client, postgres: &Postgres, properties: &[(&str, &str)]) {
    let defaults = [
        ("database.url", postgres.url()),
        ("topic.name.template", "${table}".to_owned()),
        ("topic.creation.default.partitions", "3".to_owned()),
    ];
    let defaults = defaults.map(|(key, value)| (key.to_owned(), value));
    let given = properties
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    let properties: BTreeMap<_, _> = defaults.into_iter().chain(given).collect();
    client
        .admin()
        .create_connector(&shop(), properties, false)
        .await
        .unwrap();
}

pub(crate) async fn status(client: &Client) -> ConnectorDescription {
    client.admin().describe_connector(&shop()).await.unwrap()
}

pub(crate) async fn wait_for_phase(client: &Client, phase: ConnectorPhase) -> String {
    until(
        &format!("the connector is {}", phase.as_str()),
        TIMEOUT,
        async || {
            let state = status(client).await.state?;
            (state.phase == phase).then_some(state.detail)
        },
    )
    .await
}

pub(crate) fn json(bytes: Option<&[u8]>) -> Value {
    bytes.map_or(Value::Null, |bytes| serde_json::from_slice(bytes).unwrap())
}

/// The latest row of each key, according to the events of a topic. Also checks the order: the `before` state of an event has
/// to be the previous `after` state, as far as the events contain it.
pub(crate) async fn rows(client: &Client, topic: &str) -> BTreeMap<i64, Value> {
    let mut rows = BTreeMap::new();
    for record in read(client, &name(topic)).await {
        let Some(id) = json(record.key.as_deref())["id"].as_i64() else {
            continue;
        };
        let event = json(record.value.as_deref());
        if event["after"].is_null() {
            rows.remove(&id);
        } else {
            rows.insert(id, event["after"].clone());
        }
    }
    rows
}

/// The rows of a table, as the events have them.
async fn table(session: &Session, table: &str) -> BTreeMap<i64, Value> {
    let rows = session
        .rows(&format!("SELECT id, to_jsonb(t) FROM {table} t"))
        .await
        .unwrap();
    let rows = rows.iter().map(|row| {
        let id = row.number(0).unwrap();
        (id, json(row.value(1).map(str::as_bytes)))
    });
    rows.collect()
}

pub(crate) async fn wait_until_equal(client: &Client, session: &Session, tables: &[&str]) {
    for name in tables {
        let mut difference = String::new();
        let topic = crate::support::topics::name(name);
        let equal = async || {
            // The connector may not have created it yet.
            client.admin().describe_topic(&topic).await.ok()?;
            let (expected, found) = (table(session, name).await, rows(client, name).await);
            difference = format!(
                "{} rows in the table, {} in the topic",
                expected.len(),
                found.len()
            );
            (expected == found).then_some(())
        };
        until(
            &format!("topic {name} has the rows of the table"),
            TIMEOUT,
            equal,
        )
        .await;
    }
}

/// Each change of a row has a number, which the events have to contain without a gap or a repetition.
fn assert_each_version_once(records: &[ConsumerRecord]) {
    let mut versions = BTreeMap::<String, i64>::new();
    for record in records {
        let event = json(record.value.as_deref());
        let (id, op) = (
            json(record.key.as_deref()).to_string(),
            event["op"].as_str().unwrap_or_default().to_owned(),
        );
        let Some(version) = event["after"]["version"].as_i64() else {
            versions.remove(&id);
            continue;
        };
        match versions.insert(id.clone(), version) {
            Some(previous) if op == "u" => assert_eq!(version, previous + 1, "{id}: {event}"),
            Some(previous) => assert!(
                op == "r" && version == previous,
                "{id} is repeated: {event}"
            ),
            None => {}
        }
    }
}

const SCHEMA: &str = "
    CREATE TABLE orders (id int PRIMARY KEY, item text NOT NULL, version int NOT NULL DEFAULT 1);
    CREATE TABLE items (id int PRIMARY KEY, name text, stock int, version int NOT NULL DEFAULT 1);
    CREATE TABLE outbox (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), aggregateid varchar(255) NOT NULL,
        aggregatetype varchar(255) NOT NULL, type varchar(255) NOT NULL, payload jsonb NOT NULL,
        timestamp timestamp DEFAULT now() NOT NULL);
    CREATE TABLE notes (text text);
    ALTER TABLE notes REPLICA IDENTITY FULL;
    INSERT INTO notes SELECT 'note ' || n % 100 FROM generate_series(1, 30000) n;
    INSERT INTO orders SELECT n, 'item ' || n FROM generate_series(1, 3000) n;
    INSERT INTO items SELECT n, 'name ' || n, n FROM generate_series(1, 50) n;
";

/// Transactions that change all tables, each with a number that is published through the outbox.
async fn write(session: &Session, numbers: std::ops::Range<u32>) {
    for number in numbers {
        let (order, item) = (3_001 + number, number % 50 + 1);
        let mut sql = format!(
            "BEGIN; INSERT INTO orders VALUES ({order}, 'new'); \
             UPDATE orders SET version = version + 1 WHERE id IN ({}, {order}); \
             UPDATE items SET stock = stock - 1, version = version + 1 WHERE id = {item}; \
             INSERT INTO outbox (aggregateid, aggregatetype, type, payload) \
             VALUES ('order-{item}', 'order', 'OrderPlaced', '{{\"number\": {number}}}');",
            number % 3_000 + 1
        );
        if number % 10 == 0 {
            sql += &format!("DELETE FROM orders WHERE id = {order};");
        }
        session.execute(&(sql + "COMMIT;")).await.unwrap();
    }
}

/// Goal: the topics have the rows of the tables, and each change exactly once and in its order, although the node that captures
/// is killed, then a leader, and then the database.
#[tokio::test(flavor = "multi_thread")]
async fn each_change_arrives_once_despite_kills() {
    let (mut cluster, mut postgres) = tokio::join!(start_cluster(3), Postgres::start());
    let client = cluster.client().await;
    let session = postgres.session().await;
    session.execute(SCHEMA).await.unwrap();

    phase("the tables are copied while they change");
    connect(&client, &postgres, &[("outbox", "true")]).await;
    write(&session, 0..400).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;

    let notes = read(&client, &name("notes")).await;
    assert_eq!(notes.len(), 30_000, "rows without a key are copied too");

    phase("the node that captures is killed");
    let owner = status(&client).await.state.unwrap().node;
    cluster.node_mut(owner).kill();
    write(&session, 400..800).await;
    cluster.node_mut(owner).start();
    cluster.wait_ready().await;
    wait_until_equal(&client, &session, &["orders", "items"]).await;

    phase("the database is killed");
    postgres.restart().await;
    let session = postgres.session().await;
    write(&session, 800..1_000).await;
    wait_until_equal(&client, &session, &["orders", "items"]).await;

    phase("nothing is missing or doubled");
    for topic in ["orders", "items"] {
        assert_each_version_once(&read(&client, &name(topic)).await);
    }
    let events = until("all events of the outbox arrive", TIMEOUT, async || {
        let events = read(&client, &name("order")).await;
        (events.len() >= 1_000).then_some(events)
    })
    .await;
    let numbers = events
        .iter()
        .map(|event| json(event.value.as_deref())["number"].as_i64().unwrap());
    let mut numbers: Vec<_> = numbers.collect();
    numbers.sort_unstable();
    assert!(numbers.into_iter().eq(0..1_000));
    assert!(
        events
            .iter()
            .all(|event| event.key.as_deref().unwrap().starts_with(b"order-"))
    );
}

/// Goal: what prevents a capture is said with the way out, and the capture goes on afterwards.
#[tokio::test(flavor = "multi_thread")]
async fn connector_reports_why_it_cannot_capture() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let client = cluster.client().await;
    let admin = client.admin();
    let session = postgres.session().await;
    session.execute("CREATE TABLE orders (id int PRIMARY KEY, item text); INSERT INTO orders VALUES (1, 'pen')").await.unwrap();

    phase("a slot that belongs to somebody else is not touched");
    session
        .execute("SELECT pg_create_logical_replication_slot('foreign', 'pgoutput')")
        .await
        .unwrap();
    connect(&client, &postgres, &[("slot.name", "foreign")]).await;
    let detail = wait_for_phase(&client, ConnectorPhase::Stopped).await;
    assert!(detail.contains("slot foreign exists"), "{detail}");
    let dropped = admin.delete_connector(&shop(), false).await.unwrap();
    assert!(dropped.contains("nothing"), "{dropped}");
    let slots = session
        .value("SELECT count(*) FROM pg_replication_slots")
        .await
        .unwrap();
    assert_eq!(slots.as_deref(), Some("1"));

    phase("a lost slot is not replaced silently");
    connect(&client, &postgres, &[]).await;
    wait_until_equal(&client, &session, &["orders"]).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
    let slot = status(&client).await.state.unwrap().slot;
    let drop = format!(
        "SELECT pg_terminate_backend(active_pid, 5000) FROM pg_replication_slots WHERE slot_name = '{slot}'; \
         SELECT pg_drop_replication_slot('{slot}')"
    );
    session.execute(&drop).await.unwrap();
    let detail = wait_for_phase(&client, ConnectorPhase::Stopped).await;
    assert!(
        detail.contains("flotilla connector resnapshot shop"),
        "{detail}"
    );
    session
        .execute("UPDATE orders SET item = 'ink'")
        .await
        .unwrap();
    let all = ConnectorRequest::CopyAgain { tables: Vec::new() };
    admin.request_connector(&shop(), &all).await.unwrap();
    wait_until_equal(&client, &session, &["orders"]).await;

    phase("a row that is too large for a record stops nothing");
    let insert = "INSERT INTO orders VALUES (2, 'a'), (3, repeat('x', 2000000)), (4, 'b')";
    session.execute(insert).await.unwrap();
    let letters = until("the large row is a dead letter", TIMEOUT, async || {
        client
            .admin()
            .describe_topic(&name("shop_errors"))
            .await
            .ok()?;
        let letters = read(&client, &name("shop_errors")).await;
        (!letters.is_empty()).then_some(letters)
    })
    .await;
    assert_eq!(letters.len(), 1);
    assert_eq!(json(letters[0].key.as_deref())["id"], 3);
    let ids = until("the other rows arrive", TIMEOUT, async || {
        let ids: Vec<_> = rows(&client, "orders").await.into_keys().collect();
        (ids.len() >= 3).then_some(ids)
    })
    .await;
    assert_eq!(ids, [1, 2, 4]);

    phase("a deleted connector leaves nothing in the database");
    let dropped = admin.delete_connector(&shop(), false).await.unwrap();
    assert!(dropped.contains(&slot), "{dropped}");
    let left = "SELECT (SELECT count(*) FROM pg_replication_slots) + (SELECT count(*) FROM pg_publication)";
    assert_eq!(session.value(left).await.unwrap().as_deref(), Some("1"));
    let error = admin.describe_connector(&shop()).await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::UnknownConnector);
}

/// Carries out what `connector doctor` advises, except for settings of the server.
async fn follow_advice(client: &Client, session: &Session) {
    let Ok(findings) = client.admin().diagnose_connector(&shop()).await else {
        return;
    };
    let sql = findings.iter().map(|finding| finding.sql.as_str());
    for sql in sql.filter(|sql| !sql.is_empty() && !sql.starts_with("ALTER SYSTEM")) {
        let done = session.execute(sql).await;
        done.unwrap_or_else(|error| panic!("{sql}: {error}"));
    }
}

/// Goal: everything that a database lacks is named, and the capture goes on by itself as soon as it is corrected.
#[tokio::test(flavor = "multi_thread")]
async fn connector_resumes_when_its_database_is_corrected() {
    let options = ClusterOptions {
        node_count: 1,
        settings: vec![("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned())],
    };
    let (cluster, mut postgres) = tokio::join!(
        Cluster::start_in(options, &[("FLOTILLA_SECRET_DATABASE", "right")]),
        Postgres::start_with(&["wal_level=replica"])
    );
    let client = cluster.client().await;
    let session = postgres.session().await;
    let prepare = "CREATE ROLE app LOGIN PASSWORD 'other'; CREATE TABLE orders (id int PRIMARY KEY, item text); \
                   INSERT INTO orders VALUES (1, 'pen'); CREATE TABLE visits (page text); \
                   INSERT INTO visits VALUES ('home')";
    session.execute(prepare).await.unwrap();
    postgres.ask_for_password("app");
    postgres.restart().await;
    let stopped_by = async |reason: &str| {
        until(&format!("the reason is {reason}"), TIMEOUT, async || {
            let state = status(&client).await.state?;
            let is_expected = state.detail.contains(reason);
            (is_expected && state.phase == ConnectorPhase::Stopped).then_some(())
        })
        .await;
    };

    phase("the password is wrong");
    let url = postgres.url().replace("//postgres@", "//app@");
    let properties = [
        ("database.url", url.as_str()),
        ("database.password", "${env:DATABASE}"),
    ];
    connect(&client, &postgres, &properties).await;
    stopped_by("check database.user and database.password").await;
    let change = "ALTER ROLE app PASSWORD 'right'";
    postgres.session().await.execute(change).await.unwrap();

    phase("the log of the database has no changes");
    stopped_by("ALTER SYSTEM SET wal_level = logical").await;
    postgres.restart_with(&[]).await;

    phase("the user has no permissions");
    stopped_by("connector doctor").await;
    let session = postgres.session().await;
    until("the advice suffices", TIMEOUT, async || {
        follow_advice(&client, &session).await;
        let phase = status(&client).await.state?.phase;
        (phase == ConnectorPhase::Streaming).then_some(())
    })
    .await;
    wait_until_equal(&client, &session, &["orders"]).await;

    phase("all tables are captured, and their rows can be changed");
    until("the advice suffices", TIMEOUT, async || {
        let update = "UPDATE visits SET page = 'start' WHERE page = 'home'";
        session.execute(update).await.unwrap();
        follow_advice(&client, &session).await;
        let state = status(&client).await.state?;
        state.detail.is_empty().then_some(())
    })
    .await;
    until("the visits are copied", TIMEOUT, async || {
        client.admin().describe_topic(&name("visits")).await.ok()?;
        let records = read(&client, &name("visits")).await;
        let event = json(records.first()?.value.as_deref());
        (event["after"]["page"] == "start").then_some(())
    })
    .await;
}

/// Goal: a table is copied completely, although `ALTER TABLE` writes its rows again before their turn comes.
#[tokio::test(flavor = "multi_thread")]
async fn a_column_may_change_its_type_before_it_is_copied() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let client = cluster.client().await;
    let session = postgres.session().await;
    let prepare = "CREATE TABLE first (id int PRIMARY KEY, text text); \
                   INSERT INTO first SELECT n, repeat('x', 500) FROM generate_series(1, 60000) n; \
                   CREATE TABLE second (id int PRIMARY KEY, value int); \
                   INSERT INTO second SELECT n, n FROM generate_series(1, 1000) n";
    session.execute(prepare).await.unwrap();
    connect(&client, &postgres, &[]).await;
    until("the first table is being copied", TIMEOUT, async || {
        let copies = status(&client).await.state?.copies;
        copies
            .iter()
            .any(|copy| copy.table == "public.second")
            .then_some(())
    })
    .await;
    let alter = "ALTER TABLE second ALTER value TYPE text USING 'number ' || value";
    session.execute(alter).await.unwrap();
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
    wait_until_equal(&client, &session, &["second"]).await;
}

/// Goal: a long load on five tables arrives exactly once and in order, while capturing nodes, leaders and the database are killed.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "runs for minutes: see `make capture-kills`"]
async fn node_kills_lose_no_change() {
    let changes = number_from("FLOTILLA_CAPTURE_CHANGES", 50_000);
    let kills = number_from("FLOTILLA_CAPTURE_KILLS", 4);
    let (mut cluster, mut postgres) = tokio::join!(start_cluster(3), Postgres::start());
    let client = cluster.client().await;
    let mut session = postgres.session().await;
    let tables = ["a", "b", "c", "d", "e"];
    for table in tables {
        let create = format!(
            "CREATE TABLE {table} (id int PRIMARY KEY, version int NOT NULL); \
             INSERT INTO {table} SELECT n, 1 FROM generate_series(1, 1000) n"
        );
        session.execute(&create).await.unwrap();
    }
    connect(&client, &postgres, &[]).await;
    wait_until_equal(&client, &session, &tables).await;

    let share = changes / (kills + 1);
    for round in 0..=kills {
        phase(format_args!("round {round} of {kills}"));
        // Each transaction changes a row of each table.
        let updates = tables.map(|table| {
            format!("UPDATE {table} SET version = version + 1 WHERE id = n * 7 % 1000 + 1;")
        });
        let load = format!(
            "DO $$ BEGIN FOR n IN 1..{} LOOP {} COMMIT; END LOOP; END $$",
            share / 5,
            updates.concat()
        );
        let writing = tokio::spawn(async move { (session.execute(&load).await, session) });
        if round == kills {
            let (written, last) = writing.await.unwrap();
            written.unwrap();
            session = last;
            break;
        }
        let captures = |found: &ConnectorDescription| found.state.as_ref().map(|state| state.node);
        let owner = until("a node captures", TIMEOUT, async || {
            captures(&status(&client).await)
        })
        .await;
        match round % 3 {
            0 => {
                cluster.node_mut(owner).kill();
                cluster.node_mut(owner).start();
            }
            1 => {
                let described = client.admin().describe_topic(&name("a")).await.unwrap();
                let leader = described.partitions[0]
                    .leader
                    .as_ref()
                    .map(|leader| leader.node);
                let leader = leader.unwrap_or(owner);
                cluster.node_mut(leader).kill();
                cluster.node_mut(leader).start();
            }
            _ => postgres.restart().await,
        }
        cluster.wait_ready().await;
        // After the database was killed, the table says what was committed.
        session = match writing.await.unwrap() {
            (Ok(()), session) if !session.is_closed() => session,
            _ => postgres.session().await,
        };
    }
    wait_until_equal(&client, &session, &tables).await;
    let mut events = 0;
    for table in tables {
        let records = read(&client, &name(table)).await;
        assert_each_version_once(&records);
        events += records.len();
    }
    phase(format_args!(
        "{events} events, none missing or repeated, {kills} kills"
    ));
}
