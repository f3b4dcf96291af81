//! Change capture: the topics have every change, or the connector names the tables that may lack some.

use flotilla_client::admin::{ConnectorChange, ConnectorPhase, ConnectorRequest};
use flotilla_client::{Client, ProducerConfig, ProducerRecord};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;
use flotilla_postgres::Session;

use crate::capture::changes::{
    TIMEOUT, connect, json, rows, shop, status, wait_for_phase, wait_until_equal,
};
use crate::capture::publications::wait_for_detail;
use crate::push::delivery::{read, start_cluster};
use crate::support::topics::name;

/// Tables, each with statements for which the stream has no changes although the rows are different afterwards. Tables whose name
/// begins with `parted` have the partitions `_a` and `_b`.
const HARMED: [(&str, &[&str]); 8] = [
    (
        "swapped",
        &[
            "CREATE TABLE staging AS SELECT 2 id, 2 v; ALTER TABLE staging ADD PRIMARY KEY (id); DROP TABLE $; ALTER TABLE staging RENAME TO $",
        ],
    ),
    (
        "rewritten",
        &[
            "ALTER TABLE $ ALTER v TYPE int USING v * 100",
            "ALTER TABLE $ ALTER v SET NOT NULL",
            "VACUUM FULL $",
        ],
    ),
    (
        "left_out",
        &[
            "ALTER PUBLICATION shop DROP TABLE $",
            "INSERT INTO $ VALUES (2, 2)",
            "ALTER PUBLICATION shop ADD TABLE $",
        ],
    ),
    (
        "parted_unlogged",
        &[
            "ALTER TABLE $_a SET UNLOGGED",
            "INSERT INTO $ VALUES (2, 2)",
            "ALTER TABLE $_a SET LOGGED",
        ],
    ),
    (
        "parted_attached",
        &[
            "CREATE TABLE $_c AS SELECT 21 id, 1 v; ALTER TABLE $_c ALTER id SET NOT NULL",
            "ALTER TABLE $ ATTACH PARTITION $_c DEFAULT",
        ],
    ),
    ("parted_dropped", &["DROP TABLE $_a"]),
    ("parted_truncated", &["TRUNCATE $_a"]),
    (
        "parted_returned",
        &[
            "ALTER TABLE $ DETACH PARTITION $_b",
            "INSERT INTO $_b VALUES (11, 1)",
            "ALTER TABLE $ ATTACH PARTITION $_b DEFAULT",
        ],
    ),
];

/// These lack no change, apart from the first one, whose gap the catalog hides.
const UNHARMED: [(&str, &[&str]); 5] = [
    (
        "parted_hidden",
        &["TRUNCATE $_a; INSERT INTO $ VALUES (2, 2)", "VACUUM FULL $"],
    ),
    ("parted_shrunk", &["DROP TABLE $_b"]),
    (
        "vacuumed",
        &[
            "ALTER TABLE $ ADD note text",
            "UPDATE $ SET note = 'n'",
            "VACUUM FULL $",
        ],
    ),
    (
        "reloaded",
        &[
            "TRUNCATE $; INSERT INTO $ VALUES (1, 5)",
            "ALTER PUBLICATION shop OWNER TO pg_monitor",
        ],
    ),
    (
        "parted_grown",
        &[
            "VACUUM (FULL, ANALYZE) $",
            "CREATE TABLE $_c PARTITION OF $ DEFAULT; INSERT INTO $ VALUES (21, 1)",
        ],
    ),
];

async fn create(session: &Session, table: &str) {
    let mut sql = "CREATE TABLE $ (id int PRIMARY KEY, v int)".to_owned();
    if table.starts_with("parted") {
        sql += " PARTITION BY RANGE (id); CREATE TABLE $_a PARTITION OF $ FOR VALUES FROM (0) TO (10); \
                CREATE TABLE $_b PARTITION OF $ FOR VALUES FROM (10) TO (20)";
    }
    run(session, table, &[&sql, "INSERT INTO $ VALUES (1, 1)"]).await;
}

/// `$` stands for the table.
async fn run(session: &Session, table: &str, statements: &[&str]) {
    for sql in statements.iter().map(|sql| sql.replace('$', table)) {
        let done = session.execute(&sql).await;
        done.unwrap_or_else(|error| panic!("{sql}: {error}"));
    }
}

async fn pause(client: &Client) {
    set_paused(client, true).await;
    wait_for_phase(client, ConnectorPhase::Paused).await;
}

async fn resume(client: &Client) {
    set_paused(client, false).await;
}

pub(super) async fn set_paused(client: &Client, paused: bool) {
    let change = ConnectorChange {
        paused: Some(paused),
        ..ConnectorChange::default()
    };
    client
        .admin()
        .alter_connector(&shop(), change)
        .await
        .unwrap();
}

async fn copy_again(client: &Client) {
    let all = ConnectorRequest::CopyAgain { tables: Vec::new() };
    client
        .admin()
        .request_connector(&shop(), &all)
        .await
        .unwrap();
}

async fn drop_slot(session: &Session) {
    let drop = "SELECT pg_terminate_backend(active_pid, 5000) FROM pg_replication_slots; \
                SELECT pg_drop_replication_slot('shop')";
    session.execute(drop).await.unwrap();
}

async fn wait_for_row(client: &Client, table: &str, id: i64) {
    until(
        &format!("topic {table} has row {id}"),
        TIMEOUT,
        async || {
            client.admin().describe_topic(&name(table)).await.ok()?;
            rows(client, table).await.get(&id).map(drop)
        },
    )
    .await;
}

const NAMES: [(&str, &str); 3] = [
    ("slot.name", "shop"),
    ("publication.name", "shop"),
    ("topic.creation.default.partitions", "1"),
];

const STOPS: [(&str, &str); 2] = [
    ("gap.action", "stop"),
    ("removed.partitions.action", "stop"),
];

async fn wait_until_clean(client: &Client) {
    until("the state is clean", TIMEOUT, async || {
        let state = status(client).await.state?;
        (state.phase == ConnectorPhase::Streaming && state.detail.is_empty()).then_some(())
    })
    .await;
}

/// Goal: whatever changes without events, the topics equal the tables again without a request.
#[tokio::test(flavor = "multi_thread")]
async fn tables_that_change_without_events_are_repaired() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    for (table, _) in HARMED.iter().chain(&UNHARMED) {
        create(&session, table).await;
    }
    let deletes = [("removed.partitions.action", "delete")];
    connect(&client, &postgres, &[&NAMES[..], &deletes].concat()).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
    pause(&client).await;
    for (table, statements) in HARMED.iter().chain(&UNHARMED) {
        run(&session, table, statements).await;
    }
    resume(&client).await;
    wait_until_equal(&client, &session, &HARMED.map(|(table, _)| table)).await;
    wait_until_equal(&client, &session, &UNHARMED.map(|(table, _)| table)).await;
    wait_until_clean(&client).await;
}

/// Goal: topics also follow the changes of types, generated columns and identities, which touch no row.
#[tokio::test(flavor = "multi_thread")]
async fn changed_definitions_are_repaired() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    let schema = "CREATE TYPE mood AS ENUM ('sad'); \
        CREATE TABLE moods (id int PRIMARY KEY, v mood[]); INSERT INTO moods VALUES (1, '{sad}'); \
        CREATE TABLE sums (id int PRIMARY KEY, v int GENERATED ALWAYS AS (id + 1) STORED); INSERT INTO sums VALUES (1); \
        CREATE TABLE users (id int PRIMARY KEY, v int NOT NULL UNIQUE); INSERT INTO users VALUES (1, 1); \
        ALTER TABLE users REPLICA IDENTITY USING INDEX users_v_key; \
        CREATE TABLE parted (id int PRIMARY KEY, v int NOT NULL) PARTITION BY LIST (id); \
        CREATE TABLE part PARTITION OF parted (UNIQUE (v)) DEFAULT; INSERT INTO parted VALUES (1, 1); \
        ALTER TABLE part REPLICA IDENTITY USING INDEX part_v_key";
    session.execute(schema).await.unwrap();
    connect(&client, &postgres, &NAMES).await;
    wait_until_equal(&client, &session, &["moods", "users", "parted"]).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
    wait_for_detail(&client, |detail| {
        detail.contains("deletes in public.part have no key")
    })
    .await;
    let changes = "ALTER TYPE mood RENAME VALUE 'sad' TO 'glad'; ALTER TABLE sums ALTER v DROP EXPRESSION; \
        UPDATE users SET id = 2; ALTER TABLE users REPLICA IDENTITY FULL; \
        UPDATE parted SET id = 2; ALTER TABLE part REPLICA IDENTITY DEFAULT";
    session.execute(changes).await.unwrap();
    wait_until_equal(&client, &session, &["moods", "sums", "users", "parted"]).await;
    wait_until_clean(&client).await;
}

/// Goal: a gap stops a connector that is told so, or stays visible if no repair can end it, until an operator accepts it.
#[tokio::test(flavor = "multi_thread")]
async fn an_operator_can_accept_a_gap() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    for table in ["orders", "parted"] {
        create(&session, table).await;
    }
    connect(&client, &postgres, &[&NAMES[..], &STOPS].concat()).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
    pause(&client).await;
    run(
        &session,
        "orders",
        &["ALTER TABLE $ ALTER v TYPE bigint USING v * 100"],
    )
    .await;
    run(&session, "parted", &["TRUNCATE $_a"]).await;
    resume(&client).await;
    let detail = wait_for_phase(&client, ConnectorPhase::Stopped).await;
    assert!(
        detail.contains("accept-gaps shop --tables public.orders`"),
        "{detail}"
    );

    let admin = client.admin();
    let orders = vec!["orders".to_owned()];
    admin.accept_connector_gaps(&shop(), orders).await.unwrap();
    let advice = "accept-gaps shop --tables public.parted`";
    wait_for_detail(&client, |detail| detail.contains(advice)).await;
    admin
        .accept_connector_gaps(&shop(), Vec::new())
        .await
        .unwrap();
    wait_until_clean(&client).await;
    for table in ["orders", "parted"] {
        assert_eq!(read(&client, &name(table)).await.len(), 1, "{table}");
    }
}

/// Goal: a repair keeps the rows of removed partitions and of other writers, and a table without a key is copied instead.
#[tokio::test(flavor = "multi_thread")]
async fn repairs_delete_only_what_is_theirs_to_delete() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    for table in ["shared", "parted", "keyless"] {
        create(&session, table).await;
    }
    let keyless = "ALTER TABLE $ DROP CONSTRAINT $_pkey, REPLICA IDENTITY FULL";
    run(&session, "keyless", &[keyless]).await;
    connect(&client, &postgres, &NAMES).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
    pause(&client).await;
    let own = read(&client, &name("shared")).await.remove(0);
    let foreign = ProducerRecord::new(name("shared"), own.value.unwrap()).key(r#"{"id":7}"#);
    let producer = client.producer(ProducerConfig::default()).unwrap();
    producer.send(foreign).await.unwrap().await.unwrap();
    run(
        &session,
        "parted",
        &["INSERT INTO $ VALUES (11, 1)", "DROP TABLE $_a"],
    )
    .await;
    for table in ["shared", "parted", "keyless"] {
        run(
            &session,
            table,
            &["ALTER TABLE $ ALTER v TYPE bigint USING v * 100"],
        )
        .await;
    }
    resume(&client).await;
    for (table, expected) in [
        ("shared", [Some(1), Some(1), Some(100)].as_slice()),
        ("parted", &[Some(1), Some(1), Some(100)]),
        ("keyless", &[Some(1), Some(100)]),
    ] {
        let condition = format!("{table} is repaired");
        let values = until(&condition, TIMEOUT, async || {
            let records = read(&client, &name(table)).await;
            let values = records
                .iter()
                .map(|record| json(record.value.as_deref())["after"]["v"].as_i64());
            Some(Vec::from_iter(values)).filter(|values| values.contains(&Some(100)))
        });
        assert_eq!(values.await, expected, "{table}");
    }
    let names_only_shared = |detail: &str| {
        detail.contains("missing in public.shared (")
            && !detail.contains("parted")
            && !detail.contains("keyless")
    };
    wait_for_detail(&client, names_only_shared).await;
}

/// Goal: routine work on partitions does not stop a connector that stops for gaps, even if a crash has erased the order of its
/// statements. The removal of a partition with rows does.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits for a start of the database: see `make capture-gaps`"]
async fn only_partitions_with_rows_are_missed() {
    let (cluster, mut postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    for table in ["parted_kept", "parted_filled"] {
        create(&session, table).await;
    }
    connect(&client, &postgres, &[&NAMES[..], &STOPS].concat()).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
    pause(&client).await;
    let routine = [
        "DROP TABLE $_b",
        "CREATE TABLE $_c PARTITION OF $ DEFAULT; INSERT INTO $ VALUES (21, 1)",
    ];
    run(&session, "parted_kept", &routine).await;
    run(&session, "parted_filled", &["DROP TABLE $_a"]).await;
    postgres.restart().await;
    resume(&client).await;
    let detail = wait_for_phase(&client, ConnectorPhase::Stopped).await;
    assert!(
        detail.contains("public.parted_filled") && !detail.contains("parted_kept"),
        "{detail}"
    );

    phase("a request ends, although heartbeats keep the progress busy");
    let change = ConnectorChange {
        set: [("heartbeat.interval.ms".to_owned(), "100".to_owned())].into(),
        ..ConnectorChange::default()
    };
    let admin = client.admin();
    admin.alter_connector(&shop(), change).await.unwrap();
    let tables = vec!["parted_filled".to_owned()];
    let request = ConnectorRequest::CopyAgain { tables };
    admin.request_connector(&shop(), &request).await.unwrap();
    let session = postgres.session().await;
    wait_until_equal(&client, &session, &["parted_kept", "parted_filled"]).await;
    until("the request is finished", TIMEOUT, async || {
        status(&client).await.requests.is_empty().then_some(())
    })
    .await;
}

/// Goal: a change has the same key as the copy of its row, even if its table is dropped and created before it is captured.
#[tokio::test(flavor = "multi_thread")]
async fn changes_of_a_dropped_table_keep_their_keys() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    let create =
        "CREATE TABLE $ (id serial PRIMARY KEY, v int); ALTER TABLE $ REPLICA IDENTITY FULL";
    run(&session, "orders", &[create, "INSERT INTO $ VALUES (1, 1)"]).await;
    let properties = [
        (
            "connector.class",
            "io.debezium.connector.postgresql.PostgresConnector",
        ),
        ("topic.prefix", "shop"),
        ("snapshot.mode", "when_needed"),
    ];
    connect(&client, &postgres, &properties).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
    pause(&client).await;
    let statements = ["UPDATE $ SET v = 2", "DROP TABLE $", create];
    run(&session, "orders", &statements).await;
    resume(&client).await;
    let records = until("the update is captured", TIMEOUT, async || {
        let records = read(&client, &name("orders")).await;
        (records.len() >= 2).then_some(records)
    })
    .await;
    assert!(records.iter().all(|record| record.key == records[0].key));
}

/// Goal: a promotion that loses nothing repeats nothing and does not stop the connector. A restore does, although the log has grown
/// past its old end when the connector sees it, and so does a slot that somebody has created again.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits for several starts of the database: see `make capture-gaps`"]
async fn a_log_that_does_not_continue_stops_the_connector() {
    let (cluster, mut postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let client = cluster.client().await;
    create(&postgres.session().await, "orders").await;
    connect(&client, &postgres, &NAMES).await;
    wait_for_row(&client, "orders", 1).await;
    let insert = async |postgres: &Postgres, id: i64| {
        let sql = format!("INSERT INTO orders VALUES ({id}, 1)");
        postgres.session().await.execute(&sql).await.unwrap();
    };

    phase("a crash and a promotion");
    insert(&postgres, 2).await;
    wait_for_row(&client, "orders", 2).await;
    postgres.restart_on_new_timeline().await;
    insert(&postgres, 3).await;
    wait_for_row(&client, "orders", 3).await;
    postgres.back_up().await;
    insert(&postgres, 4).await;
    wait_for_row(&client, "orders", 4).await;
    assert_eq!(read(&client, &name("orders")).await.len(), 4);

    phase("a restore");
    pause(&client).await;
    postgres.restore().await;
    insert(&postgres, 5).await;
    let session = postgres.session().await;
    let grow = "SELECT pg_logical_emit_message(true, 'filler', repeat('x', 1000000))";
    session.execute(grow).await.unwrap();
    resume(&client).await;
    let detail = wait_for_phase(&client, ConnectorPhase::Stopped).await;
    assert!(
        detail.contains("restored") && detail.contains("public.orders"),
        "{detail}"
    );
    copy_again(&client).await;
    wait_until_equal(&client, &session, &["orders"]).await;

    phase("the slot is created again");
    pause(&client).await;
    drop_slot(&session).await;
    insert(&postgres, 6).await;
    let create = "SELECT pg_create_logical_replication_slot('shop', 'pgoutput')";
    session.execute(create).await.unwrap();
    resume(&client).await;
    let detail = wait_for_phase(&client, ConnectorPhase::Stopped).await;
    assert!(detail.contains("created again"), "{detail}");
}

/// Goal: with `when_needed`, the topics equal the tables again after a gap without any request, and an outbox repeats no event.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits for periodic checks: see `make capture-gaps`"]
async fn when_needed_ends_gaps_by_itself() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    create(&session, "orders").await;
    let outbox = "CREATE TABLE outbox (id int PRIMARY KEY, aggregateid text, aggregatetype text, type text, payload jsonb)";
    let event = |id: u32| {
        format!("INSERT INTO outbox VALUES ({id}, 'a', 'placed', 't', '{{\"id\": {id}}}')")
    };
    run(&session, "", &[outbox, &event(1)]).await;
    let properties = [("snapshot.mode", "when_needed"), ("outbox", "true")];
    connect(&client, &postgres, &[&NAMES[..], &properties].concat()).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;

    phase("the slot is lost");
    run(
        &session,
        "orders",
        &[&event(2), "INSERT INTO $ VALUES (2, 2)"],
    )
    .await;
    wait_for_row(&client, "orders", 2).await;
    pause(&client).await;
    drop_slot(&session).await;
    run(
        &session,
        "orders",
        &[&event(3), "UPDATE $ SET id = 3 WHERE id = 1"],
    )
    .await;
    resume(&client).await;
    wait_until_equal(&client, &session, &["orders"]).await;
    let events = read(&client, &name("placed")).await;
    let ids = events
        .iter()
        .map(|event| json(event.value.as_deref())["id"].as_i64());
    assert_eq!(ids.flatten().collect::<Vec<_>>(), [1, 2, 3]);

    phase("the publication withholds changes for a moment");
    let withhold = [
        "ALTER PUBLICATION shop SET (publish = 'insert')",
        "DELETE FROM $ WHERE id = 2",
        "ALTER PUBLICATION shop SET (publish = 'insert, update, delete, truncate')",
    ];
    run(&session, "orders", &withhold).await;
    wait_until_equal(&client, &session, &["orders"]).await;
    wait_until_clean(&client).await;
}
