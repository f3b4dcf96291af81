//! The defaults of the cluster for topics, and settings that have no effect.

use flotilla_client::NewTopic;
use flotilla_harness::cluster::{Cluster, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use kafka_protocol::messages as wire;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use tempfile::TempDir;

use crate::kafka::administration::{SET, alter, settings, value_of};
use crate::kafka::operators::user_with;
use crate::kafka::protocol::{Connection, TIMEOUT, batch, connect_to_leader, produce, start, text};
use crate::security::access::Guarded;
use crate::support::retries::AdminRetries;
use crate::support::topics::name;

const MESSAGE_TOO_LARGE: i16 = 10;
const CLUSTER_AUTHORIZATION_FAILED: i16 = 31;
const INVALID_CONFIG: i16 = 40;
const INVALID_REQUEST: i16 = 42;
/// The kinds of resources.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
/// The sources of settings.
const OF_TOPIC: i8 = 1;
const OF_CLUSTER: i8 = 3;
const DEFAULT: i8 = 5;

/// An empty `broker` stands for all. The result is the error with its message.
async fn set(to: &mut Connection, broker: &str, setting: &str, value: &str) -> (i16, String) {
    let setting = AlterableConfig::default()
        .with_name(text(setting))
        .with_value(Some(text(value)));
    let resource = AlterConfigsResource::default()
        .with_resource_type(BROKER)
        .with_resource_name(text(broker))
        .with_configs(vec![setting]);
    let request = wire::IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    let response = to.ask(1, &request).await.responses.remove(0);
    (
        response.error_code,
        response.error_message.unwrap_or_default().to_string(),
    )
}

/// Spaces separate the arguments. Returns the notes and the output of a command that ends with this exit code.
async fn run(cluster: &Cluster, line: &str, code: i32) -> String {
    let bootstrap = cluster.bootstrap_argument();
    let arguments: Vec<_> = line.split(' ').chain([&*bootstrap]).collect();
    let outcome = flotilla(&arguments, "").await;
    assert_eq!(outcome.code, Some(code), "{line}: {outcome:?}");
    outcome.stderr + &outcome.stdout
}

async fn retention_of(cluster: &Cluster, topic: &str) -> String {
    let described = cluster
        .client()
        .await
        .admin()
        .describe_topic(&name(topic))
        .await;
    described.unwrap().config["retention_ms"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn defaults_of_all_brokers_apply_to_existing_topics() {
    let mut cluster = start(1).await;
    let (mut connection, topic) = connect_to_leader(&cluster).await;
    let to = &mut connection;
    let large = produce(&topic, 9, batch(&"x".repeat(2 << 20)));
    let error_of =
        |written: wire::ProduceResponse| written.responses[0].partition_responses[0].error_code;
    assert_eq!(error_of(to.ask(9, &large).await), MESSAGE_TOO_LARGE);
    assert_eq!(set(to, "", "message.max.bytes", "4194304").await.0, 0);
    assert_eq!(error_of(to.ask(9, &large).await), 0);

    phase("a value of the topic precedes the default");
    assert_eq!(set(to, "", "log.retention.ms", "-1").await.0, 0);
    assert_eq!(
        alter(to, "orders", "retention.ms", SET, "604800000").await,
        0
    );
    let read = settings(to, TOPIC, "orders").await;
    assert_eq!(
        value_of(&read["max.message.bytes"]),
        ("4194304", OF_CLUSTER)
    );
    assert_eq!(value_of(&read["retention.ms"]), ("604800000", OF_TOPIC));
    let sources = read["retention.ms"].synonyms.iter().map(|one| one.source);
    assert_eq!(Vec::from_iter(sources), [OF_TOPIC, OF_CLUSTER, DEFAULT]);

    phase("nothing is accepted that would not apply");
    for (broker, setting, value, error, advice) in [
        (
            "",
            "message.max.bytes",
            "20971520",
            INVALID_CONFIG,
            "8388608",
        ),
        (
            "",
            "compression.type",
            "gzip",
            INVALID_REQUEST,
            "on each topic",
        ),
        (
            "1",
            "log.retention.ms",
            "5000",
            INVALID_REQUEST,
            "--entity-default",
        ),
    ] {
        let (code, message) = set(to, broker, setting, value).await;
        assert!(
            code == error && message.contains(advice),
            "{code}: {message}"
        );
    }

    phase("doctor names a setting that is accepted without effect");
    assert_eq!(set(to, "1", "num.io.threads", "16").await.0, 0);
    let examined = flotilla(&["doctor", &cluster.bootstrap_argument()], "")
        .await
        .stdout;
    assert!(examined.contains("num.io.threads"), "{examined}");

    phase("after a restart");
    cluster.kill_all();
    cluster.start_all().await;
    let to = &mut connect_to_leader(&cluster).await.0;
    assert_eq!(settings(to, BROKER, "").await.len(), 2);
    let of_broker = settings(to, BROKER, "1").await;
    assert_eq!(value_of(&of_broker["log.retention.ms"]), ("-1", OF_CLUSTER));

    phase("AlterConfigs resets the defaults that it does not name");
    let resource =
        wire::alter_configs_request::AlterConfigsResource::default().with_resource_type(BROKER);
    let request = wire::AlterConfigsRequest::default().with_resources(vec![resource]);
    assert_eq!(to.ask(2, &request).await.responses[0].error_code, 0);
    let read = settings(to, TOPIC, "orders").await;
    assert_eq!(value_of(&read["max.message.bytes"]), ("1048576", DEFAULT));
}

#[tokio::test(flavor = "multi_thread")]
async fn default_needs_the_rights_to_the_topics_that_it_changes() {
    let guarded = Guarded::start_with(1, &[("listen.kafka", "")]).await;
    let admin = guarded
        .client(&guarded.administrator)
        .await
        .unwrap()
        .admin();
    admin
        .create_topic_retrying(NewTopic::new(name("orders")))
        .await
        .unwrap();
    let to = &mut user_with(&guarded, "ops", "alter cluster").await;
    let (code, message) = set(to, "", "log.retention.ms", "5000").await;
    assert_eq!(code, CLUSTER_AUTHORIZATION_FAILED);
    assert!(!message.contains("orders"), "{message}");

    let rules = ["key:ops alter topic:*", "key:ops deny-delete topic:orders"].map(str::to_owned);
    admin
        .change_access_rules(rules.into(), Vec::new())
        .await
        .unwrap();
    let (code, message) = set(to, "", "log.retention.ms", "5000").await;
    assert_eq!(code, CLUSTER_AUTHORIZATION_FAILED);
    assert!(message.contains("deny-delete"), "{message}");
    assert_eq!(set(to, "", "log.retention.ms", "-1").await.0, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_file_follows_a_default_unless_it_names_the_setting() {
    let cluster = start(1).await;
    let directory = TempDir::new().unwrap();
    let file = directory.path().join("topics.yaml").display().to_string();
    let apply = async |topics: &str| {
        std::fs::write(&file, format!("topics: [{topics}]")).unwrap();
        run(&cluster, &format!("apply -f {file}"), 0).await;
        run(&cluster, &format!("diff -f {file} --exit-code"), 0).await;
    };
    apply("{name: follows}, {name: week, retention: 7d}").await;
    let previewed = run(
        &cluster,
        "topic defaults --config retention=1d --dry-run",
        0,
    )
    .await;
    assert!(
        previewed.contains("changes the topics follows\n"),
        "{previewed}"
    );
    assert_eq!(retention_of(&cluster, "follows").await, "604800000");
    run(&cluster, "topic defaults --config retention=1d", 0).await;
    let shown = run(&cluster, "topic defaults -o json", 0).await;
    assert!(shown.contains("86400000"), "{shown}");
    run(&cluster, &format!("diff -f {file} --exit-code"), 0).await;

    phase("an export matches the cluster");
    let exported = directory.path().join("exported.yaml").display().to_string();
    run(&cluster, &format!("export -f {exported}"), 0).await;
    run(&cluster, &format!("diff -f {exported} --exit-code"), 0).await;

    phase("a file pins a value that equals the default, and releases one that it no longer names");
    apply("{name: follows, retention: 1d}, {name: week}").await;
    run(&cluster, "topic defaults --config retention=forever", 0).await;
    assert_eq!(retention_of(&cluster, "follows").await, "86400000");
    assert_eq!(retention_of(&cluster, "week").await, "-1");
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_topic_keeps_its_values_and_a_restored_cluster_its_defaults() {
    let (old, used, empty) = tokio::join!(start(1), start(1), start(1));
    let directory = TempDir::new().unwrap();
    let backup = |format: u32| {
        directory
            .path()
            .join(format.to_string())
            .display()
            .to_string()
    };
    run(&old, "topic defaults --config retention=forever", 0).await;
    run(
        &used,
        "topic defaults --config retention=1h --config retention_bytes=1GiB",
        0,
    )
    .await;
    for format in [1, 2] {
        let (topic, backup) = (format!("orders-{format}"), backup(format));
        run(&old, &format!("topic create {topic}"), 0).await;
        run(&old, &format!("backup {backup} --format {format}"), 0).await;
        run(&used, &format!("restore {backup} --topic {topic}"), 0).await;
        let restored = used
            .client()
            .await
            .admin()
            .describe_topic(&name(&topic))
            .await;
        let config = restored.unwrap().config;
        assert_eq!(
            [&config["retention_ms"], &config["retention_bytes"]],
            ["-1"; 2],
            "{topic}"
        );
    }

    run(&empty, &format!("restore {}", backup(2)), 0).await;
    run(&empty, "topic create later", 0).await;
    assert_eq!(retention_of(&empty, "later").await, "-1");
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_names_settings_without_their_effect() {
    let cluster = start(1).await;
    let to = &mut connect_to_leader(&cluster).await.0;
    for (setting, value) in [
        ("compression.type", "gzip"),
        ("max.message.bytes", "20971520"),
        ("retention.ms", "5"),
        ("local.retention.ms", "60000"),
        ("cleanup.policy", "delete,compact"),
        ("min.insync.replicas", "1"),
        ("unclean.leader.election.enable", "false"),
    ] {
        assert_eq!(alter(to, "orders", setting, SET, value).await, 0);
    }
    let bootstrap = cluster.bootstrap_argument();
    let report = until("doctor has examined the topic", TIMEOUT, async || {
        let report = flotilla(&["doctor", "-o", "json", &bootstrap], "")
            .await
            .stdout;
        report.contains("setting-without-effect").then_some(report)
    })
    .await;
    for expected in [
        "compression.type of topic orders has no effect",
        "max.message.bytes of topic orders acts as 8388608",
        "retention.ms of topic orders acts as 1000",
        "local.retention.ms of topic orders has no effect without",
    ] {
        assert!(report.contains(expected), "{expected}: {report}");
    }
    assert_eq!(
        report.matches("setting-without-effect").count(),
        4,
        "{report}"
    );
}
