//! `flotilla trace` for the messages of change capture and of services.

use flotilla_client::admin::ConnectorPhase;
use flotilla_harness::cluster::{Cluster, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;
use flotilla_services::{Context, JsonPayload, Message};

use crate::capture::changes::{connect, wait_for_phase};
use crate::push::delivery::start_cluster;
use crate::services::fixtures::{Scripted, TIMEOUT, config, kind, message, started};

/// Waits until the trace of a message contains all these texts.
async fn shows(cluster: &Cluster, message: &str, texts: &[&str]) {
    until(&format!("the trace shows {texts:?}"), TIMEOUT, async || {
        let trace = flotilla(&["trace", message, &cluster.bootstrap_argument()], "").await;
        texts
            .iter()
            .all(|text| trace.stdout.contains(text))
            .then_some(())
    })
    .await;
}

/// Goal: the id of an outbox row finds its event, and the trace of a change names its table and its transaction.
#[tokio::test(flavor = "multi_thread")]
async fn trace_of_a_captured_message_names_its_change() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    let tables = "CREATE TABLE orders (id int PRIMARY KEY); \
        CREATE TABLE outbox (id text PRIMARY KEY, aggregateid text, aggregatetype text, type text, payload jsonb)";
    session.execute(tables).await.unwrap();
    let properties = [
        ("outbox", "true"),
        ("topic.creation.default.partitions", "1"),
    ];
    connect(&client, &postgres, &properties).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
    let changes = "INSERT INTO orders VALUES (1); INSERT INTO outbox VALUES ('event-1', '1', 'order', 'Placed', '{}')";
    session.execute(changes).await.unwrap();
    shows(
        &cluster,
        "event-1",
        &[
            "message order/0/0",
            "captured",
            "connector shop: outbox row event-1",
        ],
    )
    .await;
    shows(
        &cluster,
        "orders/0/0",
        &[
            "connector shop: insert in postgres.public.orders, transaction ",
            ", LSN 0/",
        ],
    )
    .await;
}

/// Goal: the id of a message for a service says whether it was handled, is a dead letter, or waits.
#[tokio::test(flavor = "multi_thread")]
async fn a_message_for_a_service_has_a_state() {
    let cluster = Cluster::start(1).await;
    let profile = || {
        Scripted("profile", |context: &Context| {
            context.handle("note", |message: Message| async move {
                message.parse::<u32>()?;
                Ok(())
            });
        })
    };
    let sender = flotilla_services::Broker::new(config(&cluster)).unwrap();
    let send = async |id: &str, payload: &str| {
        let mut note = message("profile", "note", payload).from(kind("auth"));
        note.id = Some(id.to_owned());
        sender.send_message(note).await.unwrap();
    };
    let service = started(config(&cluster), profile()).await;
    send("good", "1").await;
    send("bad", "{").await;
    shows(
        &cluster,
        "good",
        &["note from service auth to service profile: finished"],
    )
    .await;
    shows(
        &cluster,
        "bad",
        &["profile: dead-lettered", "INVALID_PAYLOAD"],
    )
    .await;

    phase("the service is down");
    service.stop().await.unwrap();
    send("late", "2").await;
    shows(&cluster, "late", &["profile: waiting"]).await;
}
