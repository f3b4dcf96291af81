//! A connector with a database that is not as usual.

use flotilla_client::admin::{ConnectorPhase, ConnectorRequest};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;
use flotilla_postgres::Session;

use super::relay::Relay;
use crate::capture::changes::{
    TIMEOUT, connect, rows, shop, status, wait_for_phase, wait_until_equal,
};
use crate::capture::publications::wait_for_detail;
use crate::push::delivery::start_cluster;

/// Goal: a connector copies and captures text that PostgreSQL cannot convert, as a user that may not write logical messages,
/// from the second of two hosts.
#[tokio::test(flavor = "multi_thread")]
async fn invalid_bytes_and_missing_rights_stop_no_connector() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let client = cluster.client().await;
    let create = "CREATE DATABASE legacy ENCODING 'WIN1252' LOCALE 'C' TEMPLATE template0";
    postgres.session().await.execute(create).await.unwrap();
    let session = Session::connect(&postgres.source("legacy")).await.unwrap();
    let prepare = r"CREATE ROLE reader LOGIN REPLICATION;
        CREATE TABLE notes (id int PRIMARY KEY, größe text); INSERT INTO notes VALUES (1, E'\x80\x81');
        GRANT SELECT ON notes TO reader; CREATE PUBLICATION notes FOR TABLE notes;
        DO $$ BEGIN EXECUTE (SELECT string_agg(format('REVOKE EXECUTE ON FUNCTION %s FROM public', oid::regprocedure), ';')
            FROM pg_proc WHERE proname = 'pg_logical_emit_message'); END $$";
    session.execute(prepare).await.unwrap();
    let down = Relay::to(0).await;
    let url = format!(
        "postgres://reader@127.0.0.1:{},127.0.0.1:{}/legacy?sslmode=disable",
        down.port,
        postgres.port()
    );
    let properties = [
        ("database.url", url.as_str()),
        ("publication.name", "notes"),
        ("heartbeat.interval.ms", "1000"),
    ];
    connect(&client, &postgres, &properties).await;
    let note = async |id: i64| {
        let found = async || Some(rows(&client, "notes").await.get(&id)?["größe"].clone());
        until("the row has an event", TIMEOUT, found).await
    };
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
    assert_eq!(note(1).await, "€\u{10fe81}");
    session
        .execute(r"INSERT INTO notes VALUES (2, E'\x8d')")
        .await
        .unwrap();
    assert_eq!(note(2).await, "\u{10fe8d}");
    wait_for_detail(&client, |detail| detail.contains("WIN1252")).await;
    let findings = client.admin().diagnose_connector(&shop()).await.unwrap();
    let grant = findings
        .iter()
        .find(|finding| finding.sql.contains("pg_logical_emit_message"));
    session.execute(&grant.unwrap().sql).await.unwrap();
}

/// Goal: a restart works while the connector waits for a query on a silent connection.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "depends on timing: `make capture-databases`"]
async fn restart_ends_the_wait_for_a_lost_query() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    let table = session.execute("CREATE TABLE notes (id int PRIMARY KEY)");
    table.await.unwrap();
    let relay = Relay::to(postgres.port()).await;
    let url = format!(
        "postgres://postgres@127.0.0.1:{}/postgres?sslmode=disable",
        relay.port
    );
    let properties = [
        ("database.url", url.as_str()),
        ("heartbeat.interval.ms", "1000"),
    ];
    connect(&client, &postgres, &properties).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;

    phase("a restart while a query is lost");
    relay.switch_to(postgres.port());
    until("a query is lost", TIMEOUT, async || {
        (relay.lost_queries() > 0).then_some(())
    })
    .await;
    session
        .execute("INSERT INTO notes VALUES (3)")
        .await
        .unwrap();
    let restart = ConnectorRequest::Restart;
    client
        .admin()
        .request_connector(&shop(), &restart)
        .await
        .unwrap();
    until("the restart has ended the wait", TIMEOUT, async || {
        let connector = status(&client).await;
        assert_ne!(connector.state?.phase, ConnectorPhase::Failing);
        connector.requests.is_empty().then_some(())
    })
    .await;
    wait_until_equal(&client, &session, &["notes"]).await;
}
