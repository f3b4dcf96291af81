//! Change capture: connectors and tables that come and go.

use flotilla_client::admin::{ConnectorPhase, ConnectorRequest};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;

use crate::capture::changes::{
    TIMEOUT, connect, json, rows, shop, status, wait_for_phase, wait_until_equal,
};
use crate::push::delivery::{read, start_cluster};
use crate::support::topics::name;

/// Goal: a connector with the name of a deleted one copies the rows again. A table that is published later has all rows, also
/// those of transactions that were open at that moment. One bad row of an outbox stops nothing.
#[tokio::test(flavor = "multi_thread")]
async fn rows_are_complete_whenever_the_capture_of_their_table_begins() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let client = cluster.client().await;
    let (admin, session) = (client.admin(), postgres.session().await);
    let prepare = "CREATE TABLE orders (id int PRIMARY KEY, item text); \
                   INSERT INTO orders SELECT n, 'pen' FROM generate_series(1, 100) n; \
                   CREATE TABLE outbox (id int PRIMARY KEY, aggregateid text, aggregatetype text, type text, payload text)";
    session.execute(prepare).await.unwrap();
    let outbox = [("outbox", "true")];
    connect(&client, &postgres, &outbox).await;
    wait_until_equal(&client, &session, &["orders"]).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;

    phase("deleted and created again");
    admin.delete_connector(&shop(), false).await.unwrap();
    let change = "UPDATE orders SET item = 'ink' WHERE id <= 50";
    session.execute(change).await.unwrap();
    connect(&client, &postgres, &outbox).await;
    wait_until_equal(&client, &session, &["orders"]).await;

    phase("a table is published while a transaction writes to it");
    let writer = postgres.session().await;
    let begin = "BEGIN; UPDATE orders SET item = 'open' WHERE id = 1";
    writer.execute(begin).await.unwrap();
    let create = "CREATE TABLE late (id int PRIMARY KEY, item text)";
    session.execute(create).await.unwrap();
    let insert = "INSERT INTO late VALUES (1, 'before it is published')";
    writer.execute(insert).await.unwrap();
    until("the copy waits for the transaction", TIMEOUT, async || {
        let detail = status(&client).await.state?.detail;
        detail.contains("public.late waits").then_some(())
    })
    .await;
    let insert = "INSERT INTO late VALUES (2, 'afterwards'); COMMIT";
    writer.execute(insert).await.unwrap();
    wait_until_equal(&client, &session, &["late", "orders"]).await;

    phase("a name that no topic can have");
    let insert = "INSERT INTO outbox VALUES (1, 'a', 'order item', 't', '{}'), (2, 'b', 'parcels', 't', '{}')";
    session.execute(insert).await.unwrap();
    let parcels = until("the other row has its event", TIMEOUT, async || {
        admin.describe_topic(&name("parcels")).await.ok()?;
        let events = read(&client, &name("parcels")).await;
        (!events.is_empty()).then_some(events)
    })
    .await;
    assert_eq!(parcels[0].key.as_deref(), Some(&b"b"[..]));
    let letters = read(&client, &name("shop_errors")).await;
    assert_eq!(
        json(letters[0].value.as_deref())["aggregatetype"],
        "order item"
    );
}

/// Goal: without the changes, the copy has all rows, also those that change while it runs. Copying a table again does not
/// disturb the copy of another one.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_without_changes_has_all_rows() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let client = cluster.client().await;
    let session = postgres.session().await;
    let prepare = "CREATE TABLE first (id int PRIMARY KEY, text text); \
                   INSERT INTO first SELECT n, repeat('x', 500) FROM generate_series(1, 60000) n; \
                   CREATE TABLE second (id int PRIMARY KEY, value int); \
                   INSERT INTO second SELECT n, n FROM generate_series(1, 5000) n";
    session.execute(prepare).await.unwrap();
    connect(&client, &postgres, &[("snapshot.mode", "initial_only")]).await;
    until("the first table is being copied", TIMEOUT, async || {
        let copies = status(&client).await.state?.copies;
        copies
            .iter()
            .any(|copy| copy.table == "public.second")
            .then_some(())
    })
    .await;
    session
        .execute("UPDATE first SET text = 'changed' WHERE id > 55000; UPDATE second SET value = 0")
        .await
        .unwrap();
    let again = ConnectorRequest::CopyAgain {
        tables: vec!["first".to_owned()],
    };
    client
        .admin()
        .request_connector(&shop(), &again)
        .await
        .unwrap();
    wait_for_phase(&client, ConnectorPhase::Stopped).await;
    for (table, count) in [("first", 60_000), ("second", 5_000)] {
        assert_eq!(rows(&client, table).await.len(), count, "{table}");
    }
}
