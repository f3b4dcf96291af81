//! Standbys and failovers, which need a newer PostgreSQL than Debian has: `make capture-failover`.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::Client;
use flotilla_client::admin::ConnectorPhase;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;
use flotilla_postgres::{Session, Source};
use tokio::time::{Instant, interval};
use tokio_util::task::AbortOnDropHandle;

use crate::capture::changes::{
    TIMEOUT, connect, json, rows, status, wait_for_phase, wait_until_equal,
};
use crate::push::delivery::{read, start_cluster};
use crate::support::topics::name;

const SETTINGS: [&str; 2] = ["hot_standby_feedback=on", "sync_replication_slots=on"];
const OUTAGE_MAX: Duration = Duration::from_secs(30);
/// Lets a standby finish a slot without waiting for the background writer of the primary.
const LOG_SNAPSHOT: &str = "SELECT pg_log_standby_snapshot()";

/// Goal: while a primary is killed under load again and again, the topic gets each change of the surviving history once.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL 17 or newer: `make capture-failover`"]
async fn failovers_lose_and_repeat_no_change() {
    let count = std::env::var("FLOTILLA_FAILOVERS").map_or(10, |count| count.parse().unwrap());
    let (cluster, mut primary, mut standby) = tokio::join!(
        start_cluster(1),
        Postgres::start_with(&SETTINGS),
        Postgres::start_with(&SETTINGS)
    );
    let client = cluster.client().await;
    let prepare =
        "CREATE TABLE orders (id bigserial PRIMARY KEY); CREATE TABLE markers (id int PRIMARY KEY)";
    primary.session().await.execute(prepare).await.unwrap();
    standby.follow(&primary).await;
    let url = format!(
        "postgres://postgres@127.0.0.1:{},127.0.0.1:{}/postgres?sslmode=disable",
        standby.port(),
        primary.port()
    );
    connect(
        &client,
        &primary,
        &[("database.url", &url), ("slot.failover", "true")],
    )
    .await;
    wait_for_detail(&client, "synchronized_standby_slots lacks").await;
    let mut outages = Vec::new();
    for round in 1..=count {
        phase(format!("failover {round}"));
        let load = AbortOnDropHandle::new(tokio::spawn(write(primary.source("postgres"))));
        protect(&client, &primary, &standby).await;
        let killed_at = Instant::now();
        primary.kill();
        std::mem::swap(&mut primary, &mut standby);
        let session = primary.session().await;
        session.execute("SELECT pg_promote()").await.unwrap();
        session
            .execute(&format!("INSERT INTO markers VALUES ({round})"))
            .await
            .unwrap();
        until("the connector continues", OUTAGE_MAX, async || {
            client.admin().describe_topic(&name("markers")).await.ok()?;
            rows(&client, "markers")
                .await
                .contains_key(&round)
                .then_some(())
        })
        .await;
        outages.push(killed_at.elapsed());
        drop(load);
        if round == 1 {
            wait_for_detail(&client, "is not synchronised to").await;
        }
        standby.follow(&primary).await;
    }
    wait_until_equal(&client, &primary.session().await, &["orders", "markers"]).await;
    let mut counts = BTreeMap::<_, u32>::new();
    for record in read(&client, &name("orders")).await {
        *counts
            .entry(json(record.key.as_deref())["id"].as_i64())
            .or_default() += 1;
    }
    let repeated = counts.values().filter(|count| **count > 1).count();
    println!(
        "{count} failovers, {} changes, 0 lost, {repeated} repeated; from the kill to the next change: {outages:.1?}",
        counts.len()
    );
    assert_eq!(repeated, 0);
    assert!(outages.iter().all(|outage| *outage <= OUTAGE_MAX));
}

/// Inserts 1,000 rows a second until the server fails.
async fn write(source: Source) {
    let session = Session::connect(&source).await.unwrap();
    let mut ticks = interval(Duration::from_millis(5));
    let insert = "INSERT INTO orders SELECT FROM generate_series(1, 5)";
    while session.execute(insert).await.is_ok() {
        ticks.tick().await;
    }
}

/// Makes the connector wait for the standby, and waits until it could continue there.
async fn protect(client: &Client, primary: &Postgres, standby: &Postgres) {
    let (session, other) = tokio::join!(primary.session(), standby.session());
    let set = "ALTER SYSTEM SET synchronized_standby_slots = 'standby'";
    session.execute(set).await.unwrap();
    session.execute("SELECT pg_reload_conf()").await.unwrap();
    until("the standby has the slot", TIMEOUT, async || {
        session.execute(LOG_SNAPSHOT).await.unwrap();
        let ready = "SELECT 1 FROM pg_replication_slots WHERE synced AND NOT temporary";
        other.value(ready).await.unwrap()
    })
    .await;
    until("the connector has no warning", TIMEOUT, async || {
        let state = status(client).await.state?;
        (state.phase == ConnectorPhase::Streaming && state.detail.is_empty()).then_some(())
    })
    .await;
}

async fn wait_for_detail(client: &Client, part: &str) {
    until(&format!("the state says `{part}`"), TIMEOUT, async || {
        status(client)
            .await
            .state?
            .detail
            .contains(part)
            .then_some(())
    })
    .await;
}

/// Goal: a standby is captured while its tables change and new ones are published, and after its promotion.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL 17 or newer: `make capture-failover`"]
async fn a_standby_is_copied_and_captured() {
    let (cluster, mut primary, mut standby) = tokio::join!(
        start_cluster(1),
        Postgres::start(),
        Postgres::start_with(&SETTINGS[..1])
    );
    let (client, session) = tokio::join!(cluster.client(), primary.session());
    let prepare = "CREATE TABLE orders (id bigserial PRIMARY KEY); INSERT INTO orders SELECT FROM generate_series(1, 5000); \
                   CREATE TABLE late (id int PRIMARY KEY, item text); INSERT INTO late VALUES (1, 'old')";
    session.execute(prepare).await.unwrap();
    standby.follow(&primary).await;
    let properties = [
        ("publication.name", "shop"),
        ("heartbeat.interval.ms", "1000"),
    ];
    connect(&client, &standby, &properties).await;
    wait_for_detail(&client, "CREATE PUBLICATION").await;
    let slots = "SELECT 1 FROM pg_replication_slots";
    assert_eq!(standby.session().await.value(slots).await.unwrap(), None);

    phase("a copy under load");
    session
        .execute("CREATE PUBLICATION shop FOR TABLE orders")
        .await
        .unwrap();
    let load = AbortOnDropHandle::new(tokio::spawn(write(primary.source("postgres"))));
    until("the rows are copied", TIMEOUT, async || {
        session.execute(LOG_SNAPSHOT).await.unwrap();
        (status(&client).await.state?.phase == ConnectorPhase::Streaming).then_some(())
    })
    .await;
    drop(load);
    wait_until_equal(&client, &session, &["orders"]).await;

    phase("a table is published while a transaction writes to it");
    let (publisher, writer) = tokio::join!(primary.session(), primary.session());
    publisher
        .execute("BEGIN; ALTER PUBLICATION shop ADD TABLE late")
        .await
        .unwrap();
    writer
        .execute("BEGIN; INSERT INTO late VALUES (2, 'open')")
        .await
        .unwrap();
    publisher.execute("COMMIT").await.unwrap();
    wait_for_detail(&client, "public.late waits").await;
    writer
        .execute("UPDATE late SET item = 'new'; COMMIT")
        .await
        .unwrap();
    until("the table has a topic", TIMEOUT, async || {
        client.admin().describe_topic(&name("late")).await.ok()
    })
    .await;
    wait_until_equal(&client, &session, &["late"]).await;

    phase("the standby is promoted");
    primary.kill();
    wait_for_detail(&client, "does not stream from the primary").await;
    let session = standby.session().await;
    session.execute("SELECT pg_promote()").await.unwrap();
    session
        .execute("DELETE FROM late WHERE id = 1")
        .await
        .unwrap();
    wait_until_equal(&client, &session, &["late", "orders"]).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
}
