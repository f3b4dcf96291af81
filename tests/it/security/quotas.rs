//! Quotas through all interfaces. The rates are so low that one request causes a long debt, so no test depends on timing.

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_client::admin::{QuotaOptions, QuotaUpdate};
use flotilla_client::{
    Client, ClientError, ConsumerConfig, ErrorCode, FetchOptions, NewTopic, OffsetSpec,
    ProducerConfig, ProducerRecord, Publication, QuotaKind, QuotaLimits,
};
use flotilla_harness::cluster::{CommandOutcome, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::http::{HttpRequest, HttpResponse, ask, get};
use flotilla_harness::phase::phase;
use flotilla_harness::text::TextConnection;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};
use tempfile::TempDir;

use super::access::Guarded;
use super::audit;
use crate::kafka::protocol::{batch, describe, fetch, produce, text};
use crate::kafka::security::plain;
use crate::support::interfaces::{assert_problem, value, values};
use crate::support::topics::{FIRST, name};

const TIMEOUT: Duration = Duration::from_secs(20);
const INVALID_REQUEST: i16 = 42;
const KAFKA_PORT: [(&str, &str); 1] = [("listen.kafka", "")];

/// A node with authentication, and its administrator.
pub(super) struct Site {
    pub(super) guarded: Guarded,
    pub(super) root: Client,
}

/// It may do everything with `orders`, and with the topics that begin with its name.
pub(super) struct Team {
    pub(super) key: String,
    /// It does not retry what a quota refuses.
    pub(super) client: Client,
}

impl Site {
    pub(super) async fn start(node_count: u64) -> Self {
        Self::of(Guarded::start_with(node_count, &KAFKA_PORT).await).await
    }

    pub(super) async fn of(guarded: Guarded) -> Self {
        let root = guarded.client(&guarded.administrator).await.unwrap();
        Self { guarded, root }
    }

    pub(super) async fn team(&self, team: &str) -> Team {
        let admin = self.root.admin();
        let key = admin.create_key(team).await.unwrap();
        let rules = [format!("{team}.*"), "orders".to_owned()];
        let rules = rules.map(|topics| format!("key:{team} all topic:{topics}"));
        admin
            .change_access_rules(rules.into(), Vec::new())
            .await
            .unwrap();
        let connect = async || self.guarded.client(&key).await.ok();
        let client = until("the key is known", TIMEOUT, connect).await;
        let client = client.with_full_disk_limit(Duration::ZERO);
        Team { key, client }
    }

    /// Replaces the quota of a principal.
    pub(super) async fn limit(&self, principal: &str, kind: QuotaKind, value: u64) {
        let mut update = QuotaUpdate::delete(principal);
        update.set = QuotaLimits::default().with(kind, value).unwrap();
        update.unset.retain(|other| *other != kind);
        let admin = self.root.admin();
        admin
            .change_quotas(&[update], QuotaOptions::default())
            .await
            .unwrap();
    }

    pub(super) async fn command(&self, key: &str, line: &str, input: &str) -> CommandOutcome {
        let bootstrap = self.guarded.cluster.bootstrap_argument();
        let mut arguments: Vec<_> = line.split(' ').collect();
        arguments.extend([bootstrap.as_str(), "--token", key]);
        flotilla(&arguments, input).await
    }

    pub(super) async fn http(&self, key: &str, request: HttpRequest) -> HttpResponse {
        let request = request.header("authorization", format!("Bearer {key}"));
        let address = self.guarded.cluster.nodes()[0].http_address();
        ask(&address, &request).await.unwrap()
    }
}

impl Team {
    pub(super) async fn create(&self, topic: &str, partitions: u32) -> Result<(), ClientError> {
        let topic = NewTopic::new(name(topic)).partitions(partitions);
        self.client.admin().create_topic(topic).await.map(drop)
    }

    pub(super) async fn publish(&self, topic: &str, bytes: usize) -> Result<(), ClientError> {
        let publication = Publication::new(ProducerRecord::new(name(topic), "x".repeat(bytes)));
        self.client.publish_one(publication).await.map(drop)
    }
}

pub(super) fn alter_user(user: &str, key: &str, value: f64) -> AlterClientQuotasRequest {
    let entity = EntityData::default().with_entity_type(text("user"));
    let entry = EntryData::default()
        .with_entity(vec![entity.with_entity_name(Some(text(user)))])
        .with_ops(vec![
            OpData::default().with_key(text(key)).with_value(value),
        ]);
    AlterClientQuotasRequest::default().with_entries(vec![entry])
}

fn exceeded<T>(result: Result<T, ClientError>) -> Option<QuotaKind> {
    result.err()?.exceeded_quota()
}

#[track_caller]
fn assert_throttled(response: &HttpResponse, kind: QuotaKind) {
    assert_problem(response, 429, "OVERLOADED");
    let body = response.json();
    assert_eq!(
        (&body["reason"], &body["quota"]),
        (&"QUOTA_EXCEEDED".into(), &kind.as_str().into())
    );
    assert!(response.header("retry-after").is_some());
}

/// Goal: every interface sets and shows the same quotas, and bad input changes nothing.
#[tokio::test(flavor = "multi_thread")]
async fn quotas_are_set_and_shown_through_all_interfaces() {
    let mut guarded = Guarded::start_with(1, &KAFKA_PORT).await;
    audit::turn_on(&mut guarded.cluster).await;
    let site = Site::of(guarded).await;
    let (shop, root) = (site.team("shop").await, &site.guarded.administrator);
    let list = async || site.root.admin().list_quotas().await.unwrap();

    phase("bad input");
    for (key, line, words) in [
        (root, "quota set key:shop --partitions 0", "cannot be 0"),
        (root, "quota set shop --partitions 1", "key:NAME"),
        (root, "quota set key:nobody --partitions 1", "no API key"),
        (
            root,
            "quota set key:bootstrap --connections 1",
            "alter access",
        ),
        (
            &shop.key,
            "quota set key:shop --partitions 1",
            "not allowed",
        ),
    ] {
        let outcome = site.command(key, line, "").await;
        assert!(
            outcome.code != Some(0) && outcome.stderr.contains(words),
            "{outcome:?}"
        );
    }
    let mut kafka = plain(&site.guarded.cluster, root).await.unwrap();
    for (user, key, value) in [
        ("shop", "producer_byte_rate", 0.0),
        ("shop", "request_percentage", 5.0),
    ] {
        let response = kafka.ask(1, &alter_user(user, key, value)).await;
        assert_eq!(response.entries[0].error_code, INVALID_REQUEST);
    }
    assert_eq!(list().await, []);

    phase("the command line, HTTP and Kafka's protocol each change one limit");
    let set = site
        .command(root, "quota set key:shop --stored-bytes 1GiB", "")
        .await;
    assert!(set.stdout.contains("1GiB"), "{set:?}");
    let patch = HttpRequest::new("PATCH", "/v1/quotas/*").body(r#"{"limits":{"partitions":7}}"#);
    assert_eq!(site.http(root, patch).await.status, 200);
    for version in 0..=1 {
        let rate = 1e6 + f64::from(version);
        let altered = kafka
            .ask(version, &alter_user("shop", "producer_byte_rate", rate))
            .await;
        assert_eq!(altered.entries[0].error_code, 0);
        let user = ComponentData::default().with_entity_type(text("user"));
        let filter = vec![user.with_match(Some(text("shop")))];
        let request = DescribeClientQuotasRequest::default().with_components(filter);
        let entries = kafka.ask(version, &request).await.entries.unwrap();
        let values = entries.iter().flat_map(|entry| &entry.values);
        let values: Vec<_> = values.map(|one| (one.key.as_str(), one.value)).collect();
        assert_eq!(
            values,
            [
                ("producer_byte_rate", rate),
                ("stored_bytes", f64::from(1 << 30))
            ]
        );
    }

    phase("a team sees its limits and its use");
    shop.create("shop.carts", 2).await.unwrap();
    let usage = site
        .http(&shop.key, HttpRequest::get("/v1/quota-usage"))
        .await
        .json();
    let expected = serde_json::json!({"quota": "partitions", "per_node": false, "limit": 7, "set_by": "*", "used": 2});
    assert_eq!(usage["uses"][4], expected);

    phase("topics files and backups have the quotas");
    let before = list().await;
    let exported = site.command(root, "export", "").await.stdout;
    let directory = TempDir::with_prefix("flotilla-quotas-").unwrap();
    let backup = directory.path().join("backup").display().to_string();
    assert_eq!(
        site.command(root, &format!("backup {backup}"), "")
            .await
            .code,
        Some(0)
    );
    let file = "topics: [{name: shop.carts}]\nquotas: [{principal: 'key:shop', connections: 9}]";
    let denied = site.command(&shop.key, "apply -f -", file).await;
    assert!(denied.stderr.contains("not allowed"), "{denied:?}");
    let applied = site.command(root, "apply -f - --prune --yes", file).await;
    assert!(
        applied.stdout.contains("- delete quota of *"),
        "{applied:?}"
    );
    let limits: Vec<_> = list()
        .await
        .iter()
        .flat_map(|quota| quota.limits.iter())
        .collect();
    assert_eq!(limits, [(QuotaKind::Connections, 9)]);
    assert_eq!(
        site.command(root, "apply -f -", &exported).await.code,
        Some(0)
    );
    assert_eq!(list().await, before);
    site.command(root, "quota delete key:shop", "").await;
    site.command(root, &format!("restore {backup} --skip-existing"), "")
        .await;
    assert_eq!(list().await, before);

    phase("changes are audited");
    until("the audit log has the change", TIMEOUT, async || {
        let entries = values(&site.root, &name("_flotilla.audit"), FIRST).await;
        let is_change =
            |entry: &String| entry.contains("ChangeQuotas") && entry.contains("partitions=7");
        entries.iter().any(is_change).then_some(())
    })
    .await;
}

/// Goal: partitions and stored bytes count against the creator of a topic, and otherwise against those who can add to them.
#[tokio::test(flavor = "multi_thread")]
async fn topics_count_against_their_principals() {
    let site = Site::start(1).await;
    let (shop, bank) = (site.team("shop").await, site.team("bank").await);
    let (admin, partitions) = (site.root.admin(), Some(QuotaKind::Partitions));

    phase("partitions, also those from before the quota");
    admin
        .create_topic(NewTopic::new(name("shop.old")))
        .await
        .unwrap();
    shop.create("orders", 1).await.unwrap();
    site.limit("key:*", QuotaKind::Partitions, 3).await;
    assert_eq!(exceeded(shop.create("shop.carts", 2).await), partitions);
    let file = "topics: [{name: shop.carts, partitions: 2}]";
    let diff = site.command(&shop.key, "diff -f -", file).await;
    assert!(diff.stderr.contains("its quota is 3"), "{diff:?}");
    let (first, second) = tokio::join!(shop.create("shop.a", 1), shop.create("shop.b", 1));
    assert_ne!(first.is_ok(), second.is_ok());
    assert_eq!(
        exceeded(
            shop.client
                .admin()
                .add_partitions(&name("shop.old"), 2)
                .await
        ),
        partitions
    );
    assert_eq!(
        exceeded(bank.client.admin().add_partitions(&name("orders"), 3).await),
        partitions
    );
    bank.create("bank.accounts", 3).await.unwrap();
    admin.add_partitions(&name("shop.old"), 2).await.unwrap();

    phase("stored bytes");
    site.limit("key:shop", QuotaKind::StoredBytes, 20_000).await;
    shop.publish("shop.old", 30_000).await.unwrap();
    for team in [&shop, &bank] {
        let error = until("the topics are full", TIMEOUT, async || {
            team.publish("orders", 1).await.err()
        })
        .await;
        assert_eq!(
            (error.code(), error.exceeded_quota()),
            (ErrorCode::DiskFull, Some(QuotaKind::StoredBytes))
        );
    }
    let doctor = site
        .command(&site.guarded.administrator, "doctor", "")
        .await;
    let finding = "key:shop has reached its quota stored_bytes";
    assert!(doctor.stdout.contains(finding), "{}", doctor.stdout);
    bank.publish("bank.accounts", 30_000).await.unwrap();
    shop.client
        .admin()
        .delete_topic(&name("shop.old"))
        .await
        .unwrap();
    until("there is room again", TIMEOUT, async || {
        shop.publish("orders", 1).await.ok()
    })
    .await;

    phase("waiting messages count, too");
    let large = Publication::new(ProducerRecord::new(name("orders"), "x".repeat(30_000)));
    let scheduled = shop.client.publish_after(large, Duration::from_secs(3_600));
    scheduled.await.unwrap();
    until("the message is measured", TIMEOUT, async || {
        let usage = site.command(&shop.key, "quota describe", "").await.stdout;
        let mut lines = usage.lines();
        lines
            .any(|line| line.starts_with("stored_bytes") && line.contains("29."))
            .then_some(())
    })
    .await;
    assert_eq!(
        exceeded(shop.publish("orders", 1).await),
        Some(QuotaKind::StoredBytes)
    );
}

/// The team must be in debt. It has no quota on writes afterwards.
async fn write_without_idempotence(site: &Site, team: &Team) {
    phase("a Kafka producer that could retry out of order waits, however long it takes");
    let delayed = async || {
        let metrics = site
            .http(&team.key, HttpRequest::get("/metrics"))
            .await
            .text();
        let lines = metrics
            .lines()
            .filter(|line| line.starts_with("flotilla_quota_delayed"));
        lines.map(str::to_owned).collect::<BTreeSet<_>>()
    };
    let mut kafka = plain(&site.guarded.cluster, &team.key).await.unwrap();
    let request = produce(&describe(&mut kafka, 12).await, 9, batch("x"));
    let before = delayed().await;
    let lift = async {
        until("it is delayed", TIMEOUT, async || {
            (delayed().await != before).then_some(())
        })
        .await;
        site.limit("key:shop", QuotaKind::Partitions, 100).await;
    };
    let (produced, ()) = tokio::join!(kafka.ask(9, &request), lift);
    assert_eq!(produced.responses[0].partition_responses[0].error_code, 0);
}

/// Goal: each protocol slows its clients down, they lose and reorder nothing, and others are not affected.
#[tokio::test(flavor = "multi_thread")]
async fn clients_are_slowed_down_in_each_protocol() {
    let site = Site::start(1).await;
    let (shop, bank) = (site.team("shop").await, site.team("bank").await);
    let (node, root) = (
        &site.guarded.cluster.nodes()[0],
        &site.guarded.administrator,
    );
    shop.create("orders", 1).await.unwrap();
    let orders = name("orders");

    phase("streams deliver everything in order");
    site.limit("key:shop", QuotaKind::WriteRate, 100_000).await;
    let config = ProducerConfig {
        batch_bytes: 10_000,
        ..ProducerConfig::default()
    };
    let producer = shop.client.producer(config).unwrap();
    let sent: Vec<_> = (0..15).map(|number| format!("{number:10000}")).collect();
    for value in &sent {
        drop(
            producer
                .send(ProducerRecord::new(orders.clone(), value.clone()))
                .await
                .unwrap(),
        );
    }
    producer.close().await.unwrap();
    site.limit("key:shop", QuotaKind::ReadRate, 100_000).await;
    let mut consumer = shop.client.consumer(ConsumerConfig::default()).unwrap();
    consumer.assign(&orders, FIRST, OffsetSpec::Earliest);
    let mut read = Vec::new();
    while read.len() < sent.len() {
        read.extend(consumer.poll(100).await.unwrap().iter().map(value));
    }
    assert!(read == sent);
    drop(consumer);

    phase("writes of all interfaces share one quota");
    site.limit("key:shop", QuotaKind::WriteRate, 10).await;
    let mut kafka = plain(&site.guarded.cluster, &shop.key).await.unwrap();
    let topic = describe(&mut kafka, 12).await;
    let produced = kafka
        .ask(9, &produce(&topic, 9, batch(&"x".repeat(5_000))))
        .await;
    assert_eq!(produced.responses[0].partition_responses[0].error_code, 0);
    assert!(produced.throttle_time_ms > 400_000);
    let post = || HttpRequest::post("/publish/orders", "x");
    assert_throttled(&site.http(&shop.key, post()).await, QuotaKind::WriteRate);
    assert_eq!(
        exceeded(shop.publish("orders", 1).await),
        Some(QuotaKind::WriteRate)
    );
    let later = Publication::new(ProducerRecord::new(orders.clone(), "x"));
    let scheduled = shop
        .client
        .publish_after(later, Duration::from_secs(3_600))
        .await;
    assert_eq!(exceeded(scheduled), Some(QuotaKind::WriteRate));
    bank.publish("orders", 5_000).await.unwrap();

    write_without_idempotence(&site, &shop).await;

    phase("reads");
    site.limit("key:shop", QuotaKind::ReadRate, 10).await;
    assert_eq!(site.http(&shop.key, post()).await.status, 200);
    let mut kafka = plain(&site.guarded.cluster, &shop.key).await.unwrap();
    assert!(kafka.ask(12, &fetch(&topic, 12, 0)).await.throttle_time_ms > 400_000);
    let options = FetchOptions::new(orders, FIRST, OffsetSpec::Earliest);
    assert_eq!(
        exceeded(shop.client.fetch(options).await),
        Some(QuotaKind::ReadRate)
    );

    phase("requests");
    site.limit("key:shop", QuotaKind::RequestRate, 1).await;
    let burst = (0..8).map(|_| site.http(&shop.key, HttpRequest::get("/v1/topics")));
    let mut responses: futures::stream::FuturesUnordered<_> = burst.collect();
    while let Some(response) = futures::StreamExt::next(&mut responses).await {
        if response.status != 200 {
            assert_throttled(&response, QuotaKind::RequestRate);
            break;
        }
        assert!(!responses.is_empty(), "no request was refused");
    }
    drop(responses);
    shop.client
        .admin()
        .describe_quota_usage(None)
        .await
        .unwrap();

    phase("connections, but never those of an administrator");
    site.limit("*", QuotaKind::Connections, 1).await;
    let mut lines = TextConnection::open(&node.text_address()).await.unwrap();
    let refusal = lines.ask(format!("AUTH {}\r\n", bank.key)).await.unwrap();
    assert!(refusal.contains("quota of 1 connections"), "{refusal}");
    assert_throttled(&site.http(&bank.key, post()).await, QuotaKind::Connections);
    assert_eq!(site.http(root, post()).await.status, 200);
    site.guarded.client(root).await.unwrap();
    drop(bank.client);
    until(
        "the closed connection no longer counts",
        TIMEOUT,
        async || (site.http(&bank.key, post()).await.status == 200).then_some(()),
    )
    .await;

    phase("metrics");
    let metrics = get(&node.http_address(), "/metrics").await.unwrap().text();
    for series in [
        r#"flotilla_principal_written_bytes_total{principal="key:shop"}"#,
        r#"flotilla_quota_delayed_requests_total{principal="key:shop",quota="write_bytes_per_second"}"#,
        r#"flotilla_quota_delayed_requests_total{principal="key:shop",quota="read_bytes_per_second"}"#,
        r#"flotilla_quota_limit{principal="key:bank",quota="connections"} 1"#,
    ] {
        assert!(metrics.contains(series), "{series}");
    }
}
