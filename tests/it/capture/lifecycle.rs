//! Change capture: taking over from Debezium, offsets, signals, and slots that outlive their connectors.

use flotilla_client::admin::ConnectorPhase;
use flotilla_client::{Client, ErrorCode};
use flotilla_harness::cluster::{CommandOutcome, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;
use flotilla_postgres::Session;
use serde_json::{Value, json};

use super::changes::{TIMEOUT, json, shop, status, wait_for_phase};
use super::connect_rest::{Response, Worker};
use crate::push::delivery::read;
use crate::support::topics::name;

const OFFSETS: &str = "/connectors/shop/offsets";
/// Its bytes select the partition.
const DEBEZIUM_KEY: &str = r#"{"schema":{"type":"struct","fields":[{"type":"int32","optional":false,"field":"id"}],"optional":false,"name":"shop.public.orders.Key"},"payload":{"id":4}}"#;

impl Worker {
    fn send_json(&self, method: &str, path: &str, body: &Value) -> Response {
        self.curl(&["-X", method, "-d", &body.to_string()], path)
    }

    async fn run(&self, command: &str, input: &str) -> CommandOutcome {
        let bootstrap = self.cluster.bootstrap_argument();
        let words = [bootstrap.as_str()].into_iter().chain(command.split(' '));
        flotilla(&words.collect::<Vec<_>>(), input).await
    }
}

fn debezium(postgres: &Postgres) -> Value {
    json!({
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "database.url": postgres.url(),
        "topic.prefix": "shop",
        "table.include.list": "public.orders",
        "value.converter.schemas.enable": false,
        "topic.creation.default.partitions": 1,
        "signal.data.collection": "public.signals",
        "slot.drop.on.stop": false,
    })
}

fn offsets(fields: &Value) -> Value {
    json!([{"partition": {"server": "shop"}, "offset": fields}])
}

#[track_caller]
fn assert_refused(response: &Response, reason: &str) {
    let message = response.body["message"].as_str().unwrap_or_default();
    assert!(
        response.status == 400 && message.contains(reason),
        "{} {message}",
        response.status
    );
}

/// Waits for the last of the events, which are written as in `c1 r2`, and compares all of them.
async fn expect_events(client: &Client, expected: &str) {
    let topic = name("shop.public.orders");
    let events = until(expected, TIMEOUT, async || {
        client.admin().describe_topic(&topic).await.ok()?;
        let records = read(client, &topic).await;
        let events = records.iter().map(|record| {
            let event = json(record.value.as_deref());
            format!("{}{}", event["op"].as_str().unwrap(), event["after"]["id"])
        });
        let events: Vec<_> = events.collect();
        (events.len() >= expected.split(' ').count()).then_some(events)
    });
    assert_eq!(events.await.join(" "), expected);
}

async fn slot_count(session: &Session) -> String {
    let count = session.value("SELECT count(*) FROM pg_replication_slots");
    count.await.unwrap().unwrap()
}

/// Leaves the slot of a Debezium that has written the rows 1 to 3. Returns its offset. The transaction of row 3 began before
/// that of row 1, and the rows 2 to 4 have the same position.
async fn stop_debezium_in_a_transaction(postgres: &Postgres) -> Value {
    let (session, other) = (postgres.session().await, postgres.session().await);
    for statement in [
        "CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (0); \
         CREATE TABLE signals (id text PRIMARY KEY, type text, data text); \
         CREATE PUBLICATION dbz_publication FOR ALL TABLES",
        "SELECT pg_create_logical_replication_slot('debezium', 'pgoutput')",
        "BEGIN; COPY orders FROM PROGRAM 'seq 2 4'",
    ] {
        session.execute(statement).await.unwrap();
    }
    let insert = other.execute("INSERT INTO orders VALUES (1)");
    insert.await.unwrap();
    let rest = session.execute("INSERT INTO orders VALUES (5); COMMIT");
    rest.await.unwrap();
    let messages = "SELECT chr(get_byte(data, 0)), lsn - '0/0', xid FROM pg_logical_slot_peek_binary_changes('debezium', \
                    NULL, NULL, 'proto_version', '1', 'publication_names', 'dbz_publication')";
    let messages = session.rows(messages).await.unwrap();
    let nth = |kind: &str, place: usize, column: usize| {
        let mut found = messages.iter().filter(|row| row.text(0) == kind);
        found.nth(place).unwrap().number::<u64>(column).unwrap()
    };
    json!({
        "lsn": nth("I", 2, 1), "lsn_proc": nth("I", 2, 1), "lsn_commit": nth("C", 0, 1), "txId": nth("I", 2, 2),
        "lsn_events_processed": 2, "messageType": "INSERT",
    })
}

/// Goal: a connector continues in the middle of Debezium's transaction, and after it was deleted and created again, without a
/// gap or a repeat. It takes no slot by accident.
#[tokio::test(flavor = "multi_thread")]
async fn a_connector_continues_where_debezium_or_its_predecessor_has_stopped() {
    let (worker, postgres) = tokio::join!(Worker::start(), Postgres::start());
    let (client, session) = (worker.cluster.client().await, postgres.session().await);
    let offset = stop_debezium_in_a_transaction(&postgres).await;
    let config = debezium(&postgres);
    let create = |name: &str, offset: &Value| {
        let body = json!({"name": name, "config": config, "initial_offsets": offsets(offset)});
        worker.send_json("POST", "/connectors", &body)
    };

    phase("offsets that would leave a gap create no connector");
    let unfinished =
        json!({"lsn": offset["lsn"], "snapshot": "INITIAL", "snapshot_completed": false});
    assert_refused(&create("shop", &unfinished), "has not finished");
    assert_refused(&create("early", &json!({"lsn": 1})), "before the position");
    assert_eq!(worker.get("/connectors"), json!([]));

    phase("the move");
    let created = create("shop", &offset);
    assert_eq!(created.status, 201, "{}", created.body);
    expect_events(&client, "c4 c5").await;
    let first = read(&client, &name("shop.public.orders")).await.remove(0);
    assert_eq!(first.key.unwrap(), DEBEZIUM_KEY);
    assert_refused(&worker.send("DELETE", OFFSETS), "STOPPED state");

    phase("a signal copies the rows of its condition");
    let signal = r#"INSERT INTO signals VALUES ('1', 'execute-snapshot', '{"data-collections": ["public.orders"],
        "additional-conditions": [{"data-collection": "public.orders", "filter": "id < 2"}]}')"#;
    session.execute(signal).await.unwrap();
    expect_events(&client, "c4 c5 r0 r1").await;

    phase("a deleted connector keeps its slot for itself");
    assert_eq!(worker.send("DELETE", "/connectors/shop").status, 204);
    assert_eq!(worker.send("GET", "/connectors/shop").status, 404);
    let insert = session.execute("INSERT INTO orders VALUES (6)");
    insert.await.unwrap();
    assert_refused(&create("other", &offset), "another connector");
    let doctor = worker.run("doctor", "").await.stdout;
    assert!(doctor.contains("connector drop-slot shop"), "{doctor}");
    let body = json!({"name": "shop", "config": config});
    assert_eq!(worker.send_json("POST", "/connectors", &body).status, 201);
    expect_events(&client, "c4 c5 r0 r1 c6").await;

    change_offsets(&worker, &session).await;

    phase("a kept slot is dropped on request");
    assert_eq!(worker.send("DELETE", "/connectors/shop").status, 204);
    let dropped = worker.run("connector drop-slot shop", "").await;
    assert_eq!(dropped.code, Some(0), "{}", dropped.stderr);
    assert_eq!(slot_count(&session).await, "0");
}

async fn change_offsets(worker: &Worker, session: &Session) {
    let client = worker.cluster.client().await;
    phase("a later offset skips a change");
    assert_eq!(worker.send("PUT", "/connectors/shop/stop").status, 204);
    let present = worker.get(OFFSETS);
    let stopped = until("the status follows", TIMEOUT, async || {
        let status = worker.get("/connectors/shop/status");
        (status["connector"]["state"] == "STOPPED").then_some(status)
    })
    .await;
    assert_eq!(stopped["tasks"], json!([]));
    let same = worker.send_json("PATCH", OFFSETS, &present);
    assert_eq!(same.status, 200, "{}", same.body);
    let skipped = session.execute("INSERT INTO orders VALUES (7)");
    skipped.await.unwrap();
    let end = session.value("SELECT pg_current_wal_lsn()").await.unwrap();
    let command = format!("connector set-offsets shop --lsn {}", end.unwrap());
    let set = worker.run(&command, "").await;
    assert_eq!(set.code, Some(0), "{}", set.stderr);
    let next = session.execute("INSERT INTO orders VALUES (8)");
    next.await.unwrap();
    worker.send("PUT", "/connectors/shop/resume");
    expect_events(&client, "c4 c5 r0 r1 c6 c8").await;

    phase("a reset copies the table");
    worker.send("PUT", "/connectors/shop/stop");
    assert_eq!(worker.send("DELETE", OFFSETS).status, 200);
    assert_eq!(worker.get(OFFSETS), json!({"offsets": []}));
    worker.send("PUT", "/connectors/shop/resume");
    expect_events(&client, "c4 c5 r0 r1 c6 c8 r0 r1 r2 r3 r4 r5 r6 r7 r8").await;
}

/// Goal: the topics of a new connector exist when the command returns, and its events have the old row and truncations. A
/// finished copy is no failure, and a connector can be deleted while its database is down.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_connector_is_ready_at_once_and_can_always_be_deleted() {
    let (worker, mut postgres) = tokio::join!(Worker::start(), Postgres::start());
    let (client, session) = (worker.cluster.client().await, postgres.session().await);
    let table = session.execute("CREATE TABLE orders (id int PRIMARY KEY, item text)");
    table.await.unwrap();
    let command = format!(
        "connector create shop --database {} --replica-identity-full --config topic.creation.default.partitions=1",
        postgres.url()
    );
    let created = worker.run(&command, "").await;
    assert_eq!((created.code, created.stderr.as_str()), (Some(0), ""));
    let topic = name("cdc_shop-postgres_orders");
    client.admin().describe_topic(&topic).await.unwrap();
    let changes =
        "INSERT INTO orders VALUES (1, 'pen'); UPDATE orders SET item = 'ink'; TRUNCATE orders";
    session.execute(changes).await.unwrap();
    let events = until("three events arrive", TIMEOUT, async || {
        let records = read(&client, &topic).await;
        let events = records.iter().map(|record| json(record.value.as_deref()));
        (records.len() == 3).then(|| Vec::from_iter(events))
    })
    .await;
    assert_eq!(events[1]["before"]["item"], "pen");
    assert_eq!(events[2]["op"], "t");

    phase("a finished copy");
    let only_copy = json!({"snapshot.mode": "initial_only"});
    worker.send_json("PATCH", "/connectors/shop/config", &only_copy);
    wait_for_phase(&client, ConnectorPhase::Stopped).await;
    let state = &worker.get("/connectors/shop/status")["connector"];
    assert_eq!(state["state"], "RUNNING", "{:?}", status(&client).await);

    phase("deleted while the database is down");
    postgres.kill();
    assert_eq!(worker.send("DELETE", "/connectors/shop").status, 204);
    let error = client.admin().describe_connector(&shop()).await;
    assert_eq!(error.unwrap_err().code(), ErrorCode::UnknownConnector);
    postgres.restart().await;
    until("the connector is removed", TIMEOUT, async || {
        let left = client.admin().list_connector_details(true).await.ok()?;
        left.is_empty().then_some(())
    })
    .await;
    assert_eq!(slot_count(&postgres.session().await).await, "0");
}
