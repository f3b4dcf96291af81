//! Connectors that the last release has stored. `make test-upgrade` runs this test.

use flotilla_client::ErrorCode;
use flotilla_client::admin::{ConnectorChange, ConnectorPhase};
use flotilla_harness::cluster::{Cluster, ClusterOptions, flotilla, flotilla_binary};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;

use super::rolling_upgrade::{FORMAT_LEVEL, released_binary, released_format_level};
use crate::capture::changes::{TIMEOUT, connect, json, shop, wait_for_phase};
use crate::push::delivery::read;
use crate::support::topics::name;

/// The publication sends the changes of `visits` under the name of its partition.
const TABLES: &str = "CREATE TABLE orders (id int PRIMARY KEY);
    CREATE TABLE visits (id int PRIMARY KEY) PARTITION BY RANGE (id);
    CREATE TABLE visits_all PARTITION OF visits DEFAULT;
    INSERT INTO visits VALUES (1);
    CREATE PUBLICATION flotilla_shop FOR TABLE orders, visits";

/// Goal: a connector beyond today's limits goes on without a second copy, and keeps its defaults even after it is corrected.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of the last release: make test-upgrade"]
async fn rolling_upgrade_keeps_the_configuration_of_a_connector() {
    if released_format_level() >= 2 {
        // That release already has these limits and defaults, and refuses the connector.
        return;
    }
    let options = ClusterOptions {
        node_count: 1,
        settings: vec![("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned())],
    };
    let starting = Cluster::start_prepared(options, |node| node.use_binary(released_binary()));
    let (mut cluster, postgres) = tokio::join!(starting, Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    session.execute(TABLES).await.unwrap();
    let groups = format!("(.*){}", "(x?)".repeat(40));
    let properties = [
        ("topic.creation.default.partitions", "1"),
        ("transforms", "route"),
        ("transforms.route.type", "RegexRouter"),
        ("transforms.route.regex", &groups),
        ("transforms.route.replacement", "shop.$1"),
    ];
    connect(&client, &postgres, &properties).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;

    phase("the upgrade");
    let id = cluster.nodes()[0].id();
    cluster.node_mut(id).stop().await;
    cluster.node_mut(id).use_binary(flotilla_binary());
    cluster.start_all().await;
    let raised = format!("level={FORMAT_LEVEL}");
    cluster.node(id).wait_for_log(&raised).await;
    let expect = async |change: &str, operations: &[&str]| {
        session.execute(change).await.unwrap();
        let found = until("the row has an event", TIMEOUT, async || {
            let topic = name("shop.orders");
            client.admin().describe_topic(&topic).await.ok()?;
            let records = read(&client, &topic).await;
            let events = records.iter().map(|record| json(record.value.as_deref()));
            let found: Vec<_> = events.map(|event| event["op"].clone()).collect();
            (found.len() >= operations.len()).then_some(found)
        });
        assert_eq!(found.await, operations);
    };
    expect("TRUNCATE orders; INSERT INTO orders VALUES (1)", &["c"]).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
    let partition = name("shop.visits_all");
    let copied = client.admin().describe_topic(&partition).await;
    assert_eq!(copied.unwrap_err().code(), ErrorCode::UnknownTopic);
    let bootstrap = cluster.bootstrap_argument();
    let doctor = flotilla(&["doctor", &bootstrap], "").await.stdout;
    assert!(doctor.contains("transforms.route.regex"), "{doctor}");
    let file = flotilla(&["export", &bootstrap], "").await.stdout;
    for command in [
        &["apply", "-f", "-", "--yes", &bootstrap][..],
        &["connector", "pause", "shop", &bootstrap],
        &["connector", "resume", "shop", &bootstrap],
    ] {
        let outcome = flotilla(command, &file).await;
        assert_eq!(outcome.code, Some(0), "{}", outcome.stderr);
    }

    phase("a change has to correct it");
    let alter = async |key: &str, value: &str| {
        let change = ConnectorChange {
            set: [(key.to_owned(), value.to_owned())].into(),
            ..ConnectorChange::default()
        };
        client.admin().alter_connector(&shop(), change).await
    };
    let refused = alter("tombstones.on.delete", "true").await.unwrap_err();
    assert_eq!(refused.code(), ErrorCode::ConfigInvalid);
    alter("transforms.route.regex", "(.*)").await.unwrap();
    expect(
        "TRUNCATE orders; INSERT INTO orders VALUES (2)",
        &["c", "c"],
    )
    .await;
}
