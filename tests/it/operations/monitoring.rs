//! What operators see: the metrics of the cluster, its history, `doctor`, and the generated files.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use flotilla_client::admin::NewSubscription;
use flotilla_client::{
    Client, GroupId, NewInstance, NodeId, Offset, PartitionName, ProducerRecord, Publication,
    Timestamp, WorkName,
};
use flotilla_harness::cluster::{Cluster, ClusterOptions, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::http::{HttpRequest, ask, get};
use flotilla_harness::phase::phase;
use flotilla_tidy::Workspace;
use serde_json::Value;
use tempfile::TempDir;

use crate::security::access::Guarded;
use crate::services::fixtures::{TIMEOUT, kind};
use crate::support::faketime::set_clock;
use crate::support::retries::AdminRetries;
use crate::support::topics::{FIRST, create, name, publish_with_ids};

const TOPIC: &str = "integrations.weather.data";
const FAST: [(&str, &str); 2] = [
    ("FLOTILLA_MONITOR_INTERVAL_MS", "200"),
    ("FLOTILLA_MONITOR_HISTORY_STEP_MS", "500"),
];

/// Ten records with timestamps of ten minutes ago.
async fn write_old_records(client: &Client) {
    create(client, &name(TOPIC), 1, 3).await;
    let old: Timestamp = (flotilla_client::ClientConfig::new([""]).clock)().minus_millis(600_000);
    let records = (0..10).map(|_| {
        Publication::new(ProducerRecord::new(name(TOPIC), "secret-payload").timestamp(old))
    });
    assert!(
        client
            .publish(records.collect())
            .await
            .iter()
            .all(Result::is_ok)
    );
}

async fn commit(client: &Client, offset: u64) {
    let offsets = [(PartitionName::new(name(TOPIC), FIRST), Offset::new(offset))].into();
    client
        .admin()
        .commit_offsets(&GroupId::parse("billing").unwrap(), &offsets)
        .await
        .unwrap()
        .remove(0)
        .1
        .unwrap();
}

/// The values of all series that begin with this text, on all nodes that run.
async fn values(cluster: &Cluster, series: &str) -> Vec<f64> {
    let mut values = Vec::new();
    for node in cluster.nodes().iter().filter(|node| node.is_running()) {
        let text = get(&node.http_address(), "/metrics").await.unwrap().text();
        let lines = text.lines().filter(|line| line.starts_with(series));
        values.extend(lines.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()));
    }
    values
}

async fn wait_for(cluster: &Cluster, series: &str, expected: f64) {
    until(series, TIMEOUT, async || {
        (values(cluster, series).await == [expected]).then_some(())
    })
    .await;
}

/// Goal: exactly one node has the lag and the state of the partitions, even after that node is killed, and the history that it
/// has written is still there.
#[tokio::test(flavor = "multi_thread")]
async fn cluster_metrics_and_history_survive_a_failover() {
    let mut cluster = Cluster::start_in(
        ClusterOptions {
            node_count: 3,
            settings: Vec::new(),
        },
        &FAST,
    )
    .await;
    let client = cluster.client().await;
    write_old_records(&client).await;
    commit(&client, 3).await;
    let lag = r#"flotilla_group_lag_records{group="billing",integration="weather","#;
    wait_for(&cluster, lag, 7.0).await;
    wait_for(
        &cluster,
        r#"flotilla_topic_records{integration="weather""#,
        10.0,
    )
    .await;
    let produced = format!(
        r#"flotilla_topic_produced_records_total{{topic="{TOPIC}",integration="weather"}}"#
    );
    assert_eq!(values(&cluster, &produced).await.iter().sum::<f64>(), 10.0);
    let seconds = until("the lag has an age", TIMEOUT, async || {
        values(&cluster, "flotilla_group_lag_seconds{").await.pop()
    })
    .await;
    assert!(seconds < 300.0, "the timestamps do not count: {seconds}");
    let history = async |cluster: &Cluster| {
        let node = cluster.nodes().iter().find(|node| node.is_running())?;
        let response = get(
            &node.http_address(),
            &format!("/v1/history?metric=group_lag_records&name=billing/{TOPIC}"),
        )
        .await
        .ok()?;
        Some(response.json()["series"][0].clone()).filter(Value::is_object)
    };
    until("the history has the lag", TIMEOUT, async || {
        history(&cluster).await
    })
    .await;

    phase("the node with these metrics is killed");
    let leader = cluster
        .wait_for_leaders(&client)
        .await
        .metadata_leader
        .unwrap()
        .node;
    cluster.node_mut(leader).kill();
    wait_for(
        &cluster,
        &format!(r#"flotilla_cluster_node_up{{node="{leader}"}}"#),
        0.0,
    )
    .await;
    wait_for(
        &cluster,
        "flotilla_cluster_under_replicated_partitions ",
        2.0,
    )
    .await;
    assert_eq!(
        values(
            &cluster,
            &format!(r#"flotilla_node_peer_up{{peer="{leader}"}}"#)
        )
        .await,
        [0.0, 0.0]
    );
    commit(&client, 8).await;
    wait_for(&cluster, lag, 2.0).await;
    let falling = until("the lag falls", TIMEOUT, async || {
        history(&cluster)
            .await
            .filter(|series| series["caught_up_in_ms"].is_u64())
    })
    .await;
    let lags: Vec<_> = falling["values"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(Value::as_f64)
        .collect();
    assert!(
        lags.contains(&7.0)
            && lags.ends_with(&[2.0])
            && falling["trend_per_second"].as_f64() < Some(0.0),
        "{falling}"
    );
    assert!(
        !values(
            &cluster,
            r#"flotilla_http_request_seconds_count{route="/v1/history",method="GET",status="200"}"#
        )
        .await
        .is_empty()
    );
    assert!(!values(&cluster, r#"flotilla_grpc_request_seconds_count{method="ConsumerGroups/CommitOffsets",status="Ok"}"#).await.is_empty());
}

/// Goal: `doctor` finds nothing in a healthy cluster. It lists problems worst first, and its commands remove them.
#[tokio::test(flavor = "multi_thread")]
async fn doctor_finds_problems_and_their_remedies() {
    // For `doctor`, the records were appended ten minutes ago.
    let options = ClusterOptions {
        node_count: 3,
        settings: Vec::new(),
    };
    let mut cluster = Cluster::start_prepared(options, |node| set_clock(node, "-10m")).await;
    let (client, bootstrap) = (cluster.client().await, cluster.bootstrap_argument());
    write_old_records(&client).await;
    let doctor = async |expected: &[&str]| {
        until("doctor has these findings", TIMEOUT, async || {
            let outcome = flotilla(&["doctor", "-o", "json", &bootstrap], "").await;
            let printed: Value = serde_json::from_str(&outcome.stdout).ok()?;
            let mut findings = printed["findings"].as_array()?.clone();
            // The disk of the test machine is not ours to judge.
            findings.retain(|finding| finding["code"] != "disk-filling");
            findings
                .iter()
                .map(|finding| &finding["code"])
                .eq(expected)
                .then_some((outcome.code, findings))
        })
        .await
    };
    assert_eq!(doctor(&[]).await.0, Some(0));

    phase("a group and a service have stopped, and a node runs with another setting");
    commit(&client, 3).await;
    let instance = NewInstance::new(kind("auth"), "1.0.0").lease_duration(Duration::from_secs(1));
    client
        .services()
        .acquire_lease(&instance, None)
        .await
        .unwrap();
    let third = cluster.node_mut(NodeId::new(3));
    third.kill();
    doctor(&[
        "node-down",
        "service-down",
        "under-replicated",
        "group-stopped",
    ])
    .await;
    third.add_environment("FLOTILLA_KAFKA_CREATE_TOPICS", "off");
    third.start();
    let (code, findings) = doctor(&["service-down", "settings-differ", "group-stopped"]).await;
    assert_eq!(code, Some(1));
    assert!(
        findings[1]["problem"]
            .as_str()
            .unwrap()
            .contains("kafka.create_topics")
    );
    for finding in [&findings[0], &findings[2]] {
        let command = finding["remedies"][1]["command"].as_str().unwrap();
        let words: Vec<_> = command
            .split(' ')
            .skip(1)
            .chain([bootstrap.as_str()])
            .collect();
        assert_eq!(flotilla(&words, "").await.code, Some(0), "{command}");
    }
    assert_eq!(doctor(&["settings-differ"]).await.0, Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_names_a_node_without_the_kafka_port_of_the_others() {
    let mut cluster = Cluster::start(2).await;
    let bootstrap = format!("--bootstrap={}", cluster.nodes()[0].client_address());
    let second = cluster.node_mut(NodeId::new(2));
    second.kill();
    second.add_environment("FLOTILLA_LISTEN_KAFKA", &second.kafka_address());
    second.start();
    until("doctor warns", Duration::from_secs(30), async || {
        let printed = flotilla(&["doctor", &bootstrap], "").await.stdout;
        printed
            .contains("node 1 has no listen.kafka,")
            .then_some(())
    })
    .await;
}

/// Goal: the support bundle has the nodes, but no record, key or URL of an endpoint. The history needs access to the cluster.
#[tokio::test(flavor = "multi_thread")]
async fn support_bundle_contains_no_secrets() {
    let guarded = Guarded::start(3).await;
    let client = guarded.client(&guarded.administrator).await.unwrap();
    write_old_records(&client).await;
    let directory = TempDir::new().unwrap();
    let (file, token) = (
        directory.path().join("bundle.json"),
        directory.path().join("token"),
    );
    fs::write(&token, &guarded.administrator).unwrap();
    let options = [
        guarded.cluster.bootstrap_argument(),
        format!("--token-file={}", token.display()),
    ];
    let command =
        async |words: &[&str]| flotilla(&[words, &[&options[0], &options[1]]].concat(), "").await;
    let endpoint = format!(
        "http://{}/hook?key=secret-query",
        guarded.cluster.nodes()[0].http_address()
    );
    assert_eq!(
        command(&[
            "subscription",
            "create",
            "hook",
            "--topic",
            TOPIC,
            "--endpoint",
            &endpoint
        ])
        .await
        .code,
        Some(0)
    );
    let bundle = ["support-bundle", "--file", file.to_str().unwrap()];
    assert_eq!(
        (command(&bundle).await.code, command(&bundle).await.code),
        (Some(0), Some(5))
    );
    let text = fs::read_to_string(&file).unwrap();
    assert!(
        ["secret-payload", "secret-query", &guarded.administrator]
            .iter()
            .all(|secret| !text.contains(secret))
    );
    let bundle: Value = serde_json::from_str(&text).unwrap();
    assert!(
        bundle["nodes"][2]["settings"]["listen.http"].is_string()
            && text.contains("flotilla_storage_disk_bytes")
    );

    let key = client
        .admin()
        .create_key_retrying("stranger")
        .await
        .unwrap();
    let http = guarded.cluster.nodes()[0].http_address();
    for (key, status) in [(&key, 403), (&guarded.administrator, 200)] {
        let request =
            HttpRequest::get("/v1/history").header("authorization", format!("Bearer {key}"));
        until("the key is known", TIMEOUT, async || {
            (ask(&http, &request).await.ok()?.status == status).then_some(())
        })
        .await;
    }
    let scrape = command(&["generate", "prometheus"]).await.stdout;
    assert!(
        guarded
            .cluster
            .nodes()
            .iter()
            .all(|node| scrape.contains(&node.http_address())),
        "{scrape}"
    );
}

/// Goal: the lag and the dead letters of a subscription can be selected by the integration whose topic it delivers.
#[tokio::test(flavor = "multi_thread")]
async fn integrations_have_push_lag_and_dead_letters() {
    let options = ClusterOptions {
        node_count: 1,
        settings: vec![("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned())],
    };
    let cluster = Cluster::start_in(options, &FAST).await;
    let client = cluster.client().await;
    create(&client, &name(TOPIC), 1, 1).await;
    let message = Publication::to(name(TOPIC), "waiting");
    client.publish_one(message).await.unwrap();
    let endpoint = flotilla_harness::endpoint::Endpoint::accepting().await;
    let (url, bootstrap) = (endpoint.url(), cluster.bootstrap_argument());
    let command = format!(
        "subscription create api --topic {TOPIC} --from start --endpoint {url} --config paused=true {bootstrap}"
    );
    let created = flotilla(&command.split(' ').collect::<Vec<_>>(), "").await;
    assert_eq!(created.code, Some(0), "{}", created.stderr);
    for (metric, expected) in [("push_lag_messages", 1.0), ("dead_letters", 0.0)] {
        let series =
            format!(r#"flotilla_integration_{metric}{{integration="weather",subscription="api""#);
        wait_for(&cluster, &series, expected).await;
    }
}

/// Goal: the committed dashboards are the generated ones, and they and the alerts use only metrics and runbooks that exist.
#[tokio::test]
async fn dashboards_and_alerts_use_existing_metrics() {
    let (workspace, directory) = (Workspace::here(), TempDir::new().unwrap());
    flotilla(
        &[
            "generate",
            "dashboards",
            "--directory",
            directory.path().to_str().unwrap(),
        ],
        "",
    )
    .await;
    let mut queries = flotilla(&["generate", "alerts"], "").await.stdout;
    let runbooks = workspace
        .read("docs/runbooks.md")
        .to_lowercase()
        .replace(' ', "-");
    for link in queries.split("docs/runbooks.md#").skip(1) {
        let anchor = link.split('\'').next().unwrap();
        assert!(runbooks.contains(&format!("##-{anchor}\n")), "{anchor}");
    }
    for file in fs::read_dir(directory.path().join("dashboards"))
        .unwrap()
        .map(Result::unwrap)
    {
        let (name, text) = (
            file.file_name().into_string().unwrap(),
            fs::read_to_string(file.path()).unwrap(),
        );
        assert!(
            workspace.read(&format!("cluster/monitoring/grafana/dashboards/{name}")) == text,
            "run `make reference` for {name}"
        );
        queries += &text;
    }
    let sources = workspace.files(&[".rs"]).into_iter().filter(|file| {
        file.path.starts_with("crates/") && !file.path.starts_with("crates/tools/cli")
    });
    let sources: String = sources.map(|file| file.text).collect();
    let words =
        queries.split(|character: char| !character.is_ascii_alphanumeric() && character != '_');
    for metric in words
        .filter_map(|word| word.strip_prefix("flotilla_"))
        .collect::<BTreeSet<_>>()
    {
        let metric = metric
            .trim_end_matches("_bucket")
            .trim_end_matches("_count");
        assert!(
            sources.contains(&format!("\"flotilla_{metric}\""))
                || sources.contains(&format!("\"{metric}\"")),
            "{metric}"
        );
    }
}

/// Goal: the series of a deleted topic, queue and key leave the metrics, and those of idle ones stay.
#[tokio::test(flavor = "multi_thread")]
async fn series_end_with_their_subjects() {
    let guarded = Guarded::start(1).await;
    let client = guarded.client(&guarded.administrator).await.unwrap();
    let admin = client.admin();
    for subject in ["kept", "doomed"] {
        create(&client, &name(subject), 1, 1).await;
        publish_with_ids(&client, vec![ProducerRecord::new(name(subject), "x")]).await;
        let queue = NewSubscription::queue(WorkName::parse(subject).unwrap(), name(subject));
        admin.create_subscription(queue).await.unwrap();
        let key = admin.create_key_retrying(subject).await.unwrap();
        guarded.client(&key).await.unwrap();
    }
    let address = guarded.cluster.nodes()[0].http_address();
    let metrics = async || {
        let bearer = format!("Bearer {}", guarded.administrator);
        let request = HttpRequest::get("/metrics").header("authorization", bearer);
        ask(&address, &request).await.unwrap().text()
    };
    let has_series = |text: &str, subject: &str| {
        [
            r#"flotilla_topic_produced_records_total{topic=""#,
            r#"flotilla_queue_leased_messages{subscription=""#,
            r#"{principal="key:"#,
        ]
        .iter()
        .all(|series| text.contains(&format!("{series}{subject}")))
    };
    until("the series exist", TIMEOUT, async || {
        has_series(&metrics().await, "doomed").then_some(())
    })
    .await;

    admin
        .delete_subscription(&WorkName::parse("doomed").unwrap())
        .await
        .unwrap();
    admin.delete_topic(&name("doomed")).await.unwrap();
    admin.delete_key_retrying("doomed").await.unwrap();
    until("the series are gone", TIMEOUT, async || {
        let text = metrics().await;
        (!text.contains("\"doomed\"") && !text.contains("key:doomed")).then_some(())
    })
    .await;
    assert!(has_series(&metrics().await, "kept"));
}
