//! Authentication and authorization in a cluster with `auth.enabled`.

use std::time::Duration;

use flotilla_client::{
    Client, ClientConfig, ClientError, ConsumerConfig, Credentials, ErrorCode, NewTopic,
    OffsetSpec, ProducerRecord, Publication,
};
use flotilla_harness::cluster::{Cluster, ClusterOptions, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::http::{HttpRequest, HttpResponse, ask};
use flotilla_harness::phase::phase;
use flotilla_harness::text::{TextConnection, publication};
use tempfile::TempDir;

use crate::support::interfaces::{assert_problem, values};
use crate::support::retries::AdminRetries;
use crate::support::topics::{FIRST, name, publish_with_ids};

/// Timeout for a change to reach all nodes.
const TIMEOUT: Duration = Duration::from_secs(20);
pub(super) const OWN: &str = "integrations.weather.data";
const OTHER: &str = "integrations.traffic.data";

/// A cluster with authentication, and the key of its first administrator.
pub(crate) struct Guarded {
    pub(crate) cluster: Cluster,
    pub(crate) administrator: String,
    key_directory: TempDir,
}

impl Guarded {
    pub(crate) async fn start(node_count: u64) -> Self {
        Self::start_with(node_count, &[]).await
    }

    pub(crate) async fn start_with(node_count: u64, more: &[(&'static str, &str)]) -> Self {
        let generated = flotilla(&["key", "generate"], "").await;
        let administrator = generated.stdout.trim().to_owned();
        let directory = TempDir::with_prefix("flotilla-key-").unwrap();
        let file = directory.path().join("bootstrap.key");
        std::fs::write(&file, &administrator).unwrap();
        let file = toml_text(&file.display().to_string());
        let own = [("auth.enabled", "true"), ("auth.bootstrap_key_file", &file)];
        let settings = own.iter().chain(more);
        let settings = settings
            .map(|(key, value)| (*key, (*value).to_owned()))
            .collect();
        let cluster = Cluster::start_with(ClusterOptions {
            node_count,
            settings,
        });
        Self {
            cluster: cluster.await,
            administrator,
            key_directory: directory,
        }
    }

    pub(crate) async fn client(&self, key: &str) -> Result<Client, ClientError> {
        Client::connect(ClientConfig {
            credentials: Some(Credentials::bearer(key).unwrap()),
            ..ClientConfig::new(self.cluster.bootstrap())
        })
        .await
    }

    /// A node accepts the new key from its next start on.
    pub(super) async fn replace_bootstrap_key(&self) {
        let generated = flotilla(&["key", "generate"], "").await;
        std::fs::write(
            self.key_directory.path().join("bootstrap.key"),
            generated.stdout,
        )
        .unwrap();
    }

    /// The state of the cluster as JSON, with the findings of `doctor`.
    pub(crate) async fn findings(&self) -> String {
        let request = HttpRequest::get("/v1/cluster")
            .header("authorization", format!("Bearer {}", self.administrator));
        let address = self.cluster.nodes()[0].http_address();
        ask(&address, &request).await.unwrap().text()
    }

    /// Publishes over HTTP through the node with this index.
    pub(super) async fn post(&self, number: usize, topic: &str, key: &str) -> HttpResponse {
        let address = self.cluster.nodes()[number].http_address();
        let request = HttpRequest::post(format!("/publish/{topic}"), "over HTTP");
        let request = request.header("authorization", format!("Bearer {key}"));
        ask(&address, &request).await.unwrap()
    }

    async fn lines(&self, number: usize) -> TextConnection {
        let address = self.cluster.nodes()[number].text_address();
        TextConnection::open(&address).await.unwrap()
    }
}

fn toml_text(text: &str) -> String {
    format!("{text:?}")
}

fn code<T>(result: Result<T, ClientError>) -> Option<ErrorCode> {
    result.err().map(|error| error.code())
}

async fn publish(client: &Client, topic: &str) -> Result<(), ClientError> {
    let record = ProducerRecord::new(name(topic), "over gRPC");
    let mut outcomes = client.publish(vec![Publication::new(record)]).await;
    outcomes.pop().unwrap().map(drop)
}

/// Goal: requests without valid credentials are refused on all interfaces, and the error says which credentials are
/// required. Health checks and metrics need no credentials.
#[tokio::test(flavor = "multi_thread")]
async fn callers_without_valid_credentials_are_refused() {
    let guarded = Guarded::start(1).await;
    let node = &guarded.cluster.nodes()[0];

    phase("nothing is shown");
    let response = ask(&node.http_address(), &HttpRequest::get("/v1/topics"))
        .await
        .unwrap();
    assert_problem(&response, 401, "UNAUTHENTICATED");
    assert!(
        response
            .header("www-authenticate")
            .unwrap()
            .starts_with("Bearer")
    );
    let nobody = Client::connect(ClientConfig::new(guarded.cluster.bootstrap())).await;
    assert_eq!(code(nobody), Some(ErrorCode::Unauthenticated));
    let mut lines = guarded.lines(0).await;
    let response = lines.ask("FETCH orders 0\n").await.unwrap();
    assert!(response.starts_with("ERR UNAUTHENTICATED "), "{response}");

    phase("what is shown does not count");
    let mut stolen = guarded.administrator.clone();
    let last = stolen.pop().unwrap();
    stolen.push(if last == 'a' { 'b' } else { 'a' });
    for shown in [stolen.as_str(), "a.b.c", ""] {
        let refused = guarded.post(0, OWN, shown).await;
        assert_problem(&refused, 401, "UNAUTHENTICATED");
        assert!(
            shown.is_empty() || !refused.text().contains(shown),
            "it is told to others"
        );
        let response = lines.ask(format!("AUTH {shown}x\n")).await.unwrap();
        assert!(response.starts_with("ERR UNAUTHENTICATED "), "{response}");
    }

    phase("health and metrics are for everybody");
    for path in ["/health", "/livez", "/readyz", "/metrics", "/openapi.json"] {
        let response = ask(&node.http_address(), &HttpRequest::get(path)).await;
        assert_eq!(response.unwrap().status, 200, "{path}");
    }
}

/// Goal: an integration can publish to its own topic through every interface and every node, but has no other
/// permissions. After its key is deleted, it is refused.
#[tokio::test(flavor = "multi_thread")]
async fn integration_can_publish_only_to_its_own_topic() {
    let guarded = Guarded::start(3).await;
    let administrator = guarded.client(&guarded.administrator).await.unwrap();
    let admin = administrator.admin();
    for topic in [OWN, OTHER] {
        let topic = NewTopic::new(name(topic)).partitions(1);
        admin.create_topic_retrying(topic).await.unwrap();
    }
    let weather = admin.create_key_retrying("weather").await.unwrap();
    let mine = "key:* publish topic:integrations.{name}.data".to_owned();

    phase("nothing is allowed that no rule allows");
    assert_problem(
        &guarded.post(0, OWN, &weather).await,
        403,
        "PERMISSION_DENIED",
    );
    admin
        .change_access_rules(vec![mine], Vec::new())
        .await
        .unwrap();

    phase("its own topic, through every node");
    let client = guarded.client(&weather).await.unwrap();
    for number in 0..3 {
        until_allowed(&guarded, number, &weather).await;
        let mut lines = guarded.lines(number).await;
        assert_eq!(lines.ask(format!("AUTH {weather}\n")).await.unwrap(), "OK");
        let response = lines.ask(publication(OWN, b"in lines")).await.unwrap();
        assert!(response.starts_with("OK "), "{response}");
        publish(&client, OWN).await.unwrap();
    }
    let stored = values(&administrator, &name(OWN), FIRST).await;
    assert_eq!(
        stored.iter().filter(|value| *value == "in lines").count(),
        3
    );
    assert_eq!(
        stored.iter().filter(|value| *value == "over gRPC").count(),
        3
    );

    phase("and nothing else");
    for number in 0..3 {
        assert_problem(
            &guarded.post(number, OTHER, &weather).await,
            403,
            "PERMISSION_DENIED",
        );
        let mut lines = guarded.lines(number).await;
        lines.ask(format!("AUTH {weather}\n")).await.unwrap();
        for command in [
            publication(OTHER, b"x"),
            format!("FETCH {OWN} 0\n").into_bytes(),
        ] {
            let response = lines.ask(command).await.unwrap();
            assert!(response.starts_with("ERR PERMISSION_DENIED "), "{response}");
        }
    }
    let denied = Some(ErrorCode::PermissionDenied);
    assert_eq!(code(publish(&client, OTHER).await), denied);
    let admin_of_weather = client.admin();
    assert_eq!(
        code(admin_of_weather.delete_topic(&name(OWN)).await),
        denied
    );
    assert_eq!(code(admin_of_weather.describe_cluster().await), denied);
    assert_eq!(code(admin_of_weather.list_access_rules().await), denied);
    assert_eq!(code(admin_of_weather.create_key("another").await), denied);
    let seen = admin_of_weather.list_topics().await.unwrap();
    let seen: Vec<_> = seen.iter().map(|topic| topic.name.as_str()).collect();
    assert_eq!(seen, [OWN]);
    assert!(values(&administrator, &name(OTHER), FIRST).await.is_empty());

    phase("its key is deleted");
    admin.delete_key_retrying("weather").await.unwrap();
    for number in 0..3 {
        until_refused(&guarded, number, &weather).await;
    }
}

/// Goal: a team cannot lock an administrator out, and its backup leaves out a topic that it may not read.
#[tokio::test(flavor = "multi_thread")]
async fn limited_caller_keeps_to_its_rights() {
    let guarded = Guarded::start_with(1, &[("auth.administrators", "\"key:deploy\"")]).await;
    let admin = guarded
        .client(&guarded.administrator)
        .await
        .unwrap()
        .admin();
    admin.create_key_retrying("deploy").await.unwrap();
    let key = admin.create_key_retrying("team").await.unwrap();
    let rules = [
        "alter access".to_owned(),
        format!("all topic:{OWN}"),
        format!("publish topic:{OTHER}"),
    ];
    let rules = rules.map(|rule| format!("key:team {rule}")).into();
    admin.change_access_rules(rules, Vec::new()).await.unwrap();
    for topic in [OWN, OTHER] {
        admin
            .create_topic_retrying(NewTopic::new(name(topic)))
            .await
            .unwrap();
    }
    let team = guarded.client(&key).await.unwrap().admin();
    assert_eq!(
        code(team.delete_key("deploy").await),
        Some(ErrorCode::PermissionDenied)
    );

    let directory = TempDir::new().unwrap();
    let [key_file, backup] =
        ["key", "backup"].map(|file| directory.path().join(file).display().to_string());
    std::fs::write(&key_file, key).unwrap();
    let bootstrap = guarded.cluster.bootstrap_argument();
    let saved = flotilla(
        &["backup", &backup, "--token-file", &key_file, &bootstrap],
        "",
    )
    .await;
    assert_eq!(saved.code, Some(6), "{}", saved.stderr);
    assert!(
        saved.stdout.contains("topics: 1") && saved.stderr.contains(OTHER),
        "{}",
        saved.stderr
    );
}

/// Goal: a running consumer is refused after its access rule is revoked or its key is deleted.
#[tokio::test(flavor = "multi_thread")]
async fn fetch_ends_when_access_is_revoked() {
    let guarded = Guarded::start(3).await;
    let administrator = guarded.client(&guarded.administrator).await.unwrap();
    let admin = administrator.admin();
    let topic = NewTopic::new(name(OWN)).partitions(1).replication_factor(3);
    admin.create_topic_retrying(topic).await.unwrap();
    let rule = || vec![format!("key:* consume topic:{OWN}")];
    let records = || vec![ProducerRecord::new(name(OWN), "over gRPC")];
    for loss in ["its rule", "its key"] {
        phase(format_args!("the reader loses {loss}"));
        admin.change_access_rules(rule(), Vec::new()).await.unwrap();
        let key = admin.create_key_retrying("reader").await.unwrap();
        let mut consumer = until("the reader reads", TIMEOUT, async || {
            let client = guarded.client(&key).await.ok()?;
            let mut consumer = client.consumer(ConsumerConfig::default()).ok()?;
            consumer.assign(&name(OWN), FIRST, OffsetSpec::Earliest);
            publish_with_ids(&administrator, records()).await;
            consumer.poll(1_000).await.ok().map(|_| consumer)
        })
        .await;
        let expected = match loss {
            "its rule" => {
                admin.change_access_rules(Vec::new(), rule()).await.unwrap();
                ErrorCode::PermissionDenied
            }
            _ => {
                admin.delete_key_retrying("reader").await.unwrap();
                ErrorCode::Unauthenticated
            }
        };
        let refused = until("the reader is refused", TIMEOUT, async || {
            publish_with_ids(&administrator, records()).await;
            consumer.poll(1_000).await.err()
        })
        .await;
        assert_eq!(refused.code(), expected, "{refused}");
        // The next round creates a key with the same name.
        let _ = admin.delete_key_retrying("reader").await;
    }
}

/// Other nodes apply a new rule slightly later than the node that received it.
pub(super) async fn until_allowed(guarded: &Guarded, number: usize, key: &str) {
    let allowed = async || (guarded.post(number, OWN, key).await.status == 200).then_some(());
    until("the rule counts", TIMEOUT, allowed).await;
}

pub(super) async fn until_refused(guarded: &Guarded, number: usize, key: &str) {
    let refused = async || (guarded.post(number, OWN, key).await.status == 401).then_some(());
    until("the key is worthless", TIMEOUT, refused).await;
}

/// Goal: an operator can find out why an operation is denied, and can grant the permission.
#[tokio::test(flavor = "multi_thread")]
async fn access_rules_can_be_listed_and_tested() {
    let guarded = Guarded::start(1).await;
    let bootstrap = guarded.cluster.bootstrap_argument();
    let directory = TempDir::with_prefix("flotilla-key-").unwrap();
    let file = directory.path().join("key");
    std::fs::write(&file, &guarded.administrator).unwrap();
    let file = file.display().to_string();
    let run = async |words: &[&str]| {
        let options = [bootstrap.as_str(), "--token-file", &file];
        flotilla(&[words, &options].concat(), "").await
    };
    let test = [
        "acl",
        "test",
        "--as",
        "token:weather",
        "--scope",
        "kbroker-inbox.event-publish",
    ];
    let test = [
        &test[..],
        &["--claim", "client_id=weather", "--publish", OWN],
    ]
    .concat();

    let tested = run(&test).await;
    assert_eq!(tested.code, Some(7), "{}", tested.stderr);
    assert!(
        tested.stdout.contains("token:weather may not publish"),
        "{}",
        tested.stdout
    );
    let rule = [
        "token:*",
        "publish",
        "topic:integrations.{claim:client_id}.data",
    ];
    let granted = run(&[&["acl", "grant"], &rule[..]].concat()).await;
    assert_eq!(
        granted.stdout.trim(),
        "1 granted, 0 revoked",
        "{}",
        granted.stderr
    );
    let tested = run(&test).await;
    assert_eq!(tested.code, Some(0), "{}", tested.stdout);
    assert!(tested.stdout.contains(&rule.join(" ")), "{}", tested.stdout);
    let listed = run(&["acl", "list", "-o", "json"]).await;
    let listed: serde_json::Value = serde_json::from_str(&listed.stdout).unwrap();
    assert_eq!(listed["rules"][0], rule.join(" "));
    let revoked = run(&[&["acl", "revoke"], &rule[..]].concat()).await;
    assert_eq!(revoked.stdout.trim(), "0 granted, 1 revoked");
    assert_eq!(run(&test).await.code, Some(7));

    phase("without anything to show");
    let refused = flotilla(&["topic", "list", &bootstrap], "").await;
    assert_eq!(refused.code, Some(7), "{}", refused.stderr);
    assert!(
        refused.stderr.contains("UNAUTHENTICATED"),
        "{}",
        refused.stderr
    );
    let explained = run(&["auth", "explain"]).await;
    assert_eq!(explained.code, Some(0), "{}", explained.stderr);
    assert!(
        explained.stdout.contains("the principal is key:bootstrap"),
        "{}",
        explained.stdout
    );
    let explained = ["auth", "explain", &bootstrap];
    let explained = flotilla(&explained, "secret.secret.secret").await;
    assert_eq!(explained.code, Some(7), "{}", explained.stderr);
    assert!(explained.stdout.contains("FAILED"), "{}", explained.stdout);
    assert!(!explained.stdout.contains("secret"), "{}", explained.stdout);
}
