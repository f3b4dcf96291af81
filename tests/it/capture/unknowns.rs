//! Change capture marks what it does not know: values that an event lacks, deleted topics, and what a publication leaves out.

use flotilla_client::Client;
use flotilla_client::admin::{ConnectorPhase, VerificationOutcome, VerifyOptions};
use flotilla_harness::cluster::flotilla;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;
use serde_json::{Value, json};

use crate::capture::changes::{
    TIMEOUT, connect, json, shop, status, wait_for_phase, wait_until_equal,
};
use crate::capture::continuity::set_paused;
use crate::capture::copies::{column, restart};
use crate::capture::migrations::set;
use crate::capture::publications::wait_for_detail;
use crate::capture::verify::{plant, verification};
use crate::push::delivery::{header, read, start_cluster};
use crate::support::topics::{create, name};

const ONE_PARTITION: (&str, &str) = ("topic.creation.default.partitions", "1");

async fn doctor(client: &Client) -> String {
    let findings = client.admin().diagnose_connector(&shop()).await.unwrap();
    let messages = findings.into_iter().map(|finding| finding.message);
    messages.collect::<Vec<_>>().join("\n")
}

/// The notes of a verification that finds no difference.
async fn notes(client: &Client) -> String {
    let result = verification(client, &VerifyOptions::default()).await;
    assert_eq!(result.outcome, VerificationOutcome::Equal, "{result:?}");
    let notes = result.tables.into_iter().flat_map(|table| table.notes);
    notes.collect::<Vec<_>>().join("\n")
}

fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in {text}");
    }
}

/// Goal: a header, the state, the doctor and a verification name each value that Debezium's form replaces, and a repair writes no
/// default for NULL.
#[tokio::test(flavor = "multi_thread")]
async fn replaced_values_are_marked() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    let schema = "
        CREATE TABLE pages (id int PRIMARY KEY, views int, embedding real[], plan text, seen timestamptz DEFAULT now(), \"x,y\" int DEFAULT 1);
        ALTER TABLE pages ALTER embedding SET STORAGE EXTERNAL;
        INSERT INTO pages VALUES (1, 0, array_fill(0.5, ARRAY[900]), NULL, NULL, NULL)";
    session.execute(schema).await.unwrap();
    let properties = [
        ("event.format", "debezium"),
        ("key.converter.schemas.enable", "false"),
        ("value.converter.schemas.enable", "false"),
        ("message.key.columns", "public.pages:id,tenant"),
        ONE_PARTITION,
    ];
    connect(&client, &postgres, &properties).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
    let columns = ["NULL in public.pages.seen", "public.pages.embedding"];
    let findings = doctor(&client).await;
    assert_contains(&findings, &columns);
    assert_contains(&findings, &["names public.pages.tenant"]);

    session.execute("UPDATE pages SET views = 1").await.unwrap();
    let detail = wait_for_detail(&client, |detail| detail.contains("embedding")).await;
    assert_contains(&detail, &columns);
    let of_cluster = flotilla(&["doctor", &cluster.bootstrap_argument()], "").await;
    assert_contains(&of_cluster.stdout, &columns);
    assert_contains(&notes(&client).await, &["in embedding", "NULL in seen"]);
    let update = read(&client, &name("pages")).await.pop().unwrap();
    assert_eq!(header(&update, "__flotilla.unchanged"), "embedding");
    assert_eq!(header(&update, "__flotilla.null"), "seen,x%2Cy");

    phase("defaults that are set or changed make no difference, and a repair keeps NULL");
    let defaults =
        "ALTER TABLE pages ALTER plan SET DEFAULT 'premium', ALTER seen SET DEFAULT '2020-01-01'";
    session.execute(defaults).await.unwrap();
    assert_contains(&notes(&client).await, &["NULL in seen,"]);
    plant(&client, "pages", r#"{"id":1}"#, None).await;
    let mut options = VerifyOptions::default();
    options.repairs = true;
    assert_eq!(verification(&client, &options).await.counts.repaired, 1);
    let repair = read(&client, &name("pages")).await.pop().unwrap();
    let row = &json(repair.value.as_deref())["after"];
    assert_eq!((&row["plan"], &row["seen"]), (&Value::Null, &Value::Null));
}

/// Goal: the tables of a deleted topic are repaired, even if the connector was paused or idle and the topic exists again. The
/// topic of an outbox is named until that is accepted.
#[tokio::test(flavor = "multi_thread")]
async fn deleted_topic_is_a_gap() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    let schema = "
        CREATE TABLE items (id int PRIMARY KEY); INSERT INTO items VALUES (1), (2);
        CREATE TABLE notes (id int); ALTER TABLE notes REPLICA IDENTITY FULL; INSERT INTO notes VALUES (1);
        CREATE TABLE outbox (id int PRIMARY KEY, aggregateid text, aggregatetype text, type text, payload text);
        INSERT INTO outbox VALUES (1, 'a', 'placed', 'Placed', '{}')";
    session.execute(schema).await.unwrap();
    connect(&client, &postgres, &[("outbox", "true"), ONE_PARTITION]).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
    let admin = client.admin();

    set_paused(&client, true).await;
    wait_for_phase(&client, ConnectorPhase::Paused).await;
    for topic in ["items", "placed"] {
        admin.delete_topic(&name(topic)).await.unwrap();
        create(&client, &name(topic), 1, 1).await;
    }
    assert_contains(&doctor(&client).await, &["items, placed was deleted"]);
    until(
        "the lag of the paused connector grows",
        TIMEOUT,
        async || {
            let lag = status(&client).await.state?.lag;
            (!lag.is_zero()).then_some(())
        },
    )
    .await;
    set_paused(&client, false).await;
    wait_until_equal(&client, &session, &["items"]).await;
    wait_for_detail(&client, |detail| detail.contains("placed was deleted")).await;

    phase(
        "the deleted topic of an idle table is named, and the table is copied again when the topic exists",
    );
    admin.delete_topic(&name("notes")).await.unwrap();
    wait_for_detail(&client, |detail| detail.contains("notes was deleted")).await;
    create(&client, &name("notes"), 1, 1).await;
    until("the topic has the row again", TIMEOUT, async || {
        (column(&client, "notes", "id").await == [json!(1)]).then_some(())
    })
    .await;
    admin
        .accept_connector_gaps(&shop(), Vec::new())
        .await
        .unwrap();
    wait_for_detail(&client, str::is_empty).await;
}

/// Goal: a publication that sends more or less than the configuration asks for is named, and the doctor's SQL replaces one of
/// all tables.
#[tokio::test(flavor = "multi_thread")]
async fn publication_that_differs_is_named() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    let schema = "CREATE TABLE items (id int PRIMARY KEY, price int); CREATE TABLE other (id int PRIMARY KEY)";
    session.execute(schema).await.unwrap();
    let mode = "publication.autocreate.mode";
    let properties = [
        ("publication.name", "shop"),
        ("table.include.list", "public.items"),
        (mode, "all_tables"),
    ];
    connect(&client, &postgres, &properties).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
    set(&client, mode, "filtered").await;
    wait_for_detail(&client, |detail| detail.contains("FOR ALL TABLES")).await;

    let findings = client.admin().diagnose_connector(&shop()).await.unwrap();
    let mut statements = findings.iter().map(|finding| &finding.sql);
    let replacement = statements.find_map(|sql| sql.split_once("uses the publication: "));
    session.execute(replacement.unwrap().1).await.unwrap();
    let keyless =
        "CREATE TABLE counters (n int); INSERT INTO counters VALUES (1); UPDATE counters SET n = 2";
    session.execute(keyless).await.unwrap();

    let narrow = "ALTER PUBLICATION shop SET TABLE items (id) WHERE (id > 0), other";
    session.execute(narrow).await.unwrap();
    restart(&client).await;
    let columns = "column list for public.items lacks price";
    wait_for_detail(&client, |detail| {
        detail.contains(columns) && !detail.contains("may be missing")
    })
    .await;
    let parts = [columns, "row filter for public.items"];
    let findings = doctor(&client).await;
    assert_contains(&findings, &parts);
    assert_contains(&findings, &["also has public.other"]);
    assert_contains(&notes(&client).await, &parts);
}
