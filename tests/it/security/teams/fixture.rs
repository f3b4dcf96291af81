//! A node with the teams alpha and bravo, and one thing of each kind that belongs to bravo.

use std::time::Duration;

use flotilla_harness::cluster::next_port;
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::Endpoint;
use flotilla_harness::http::{HttpRequest, ask};

use super::grpc::Grpc;
use crate::kafka::protocol::Connection;
use crate::kafka::security::plain;
use crate::security::access::Guarded;
use crate::support::raw_api::RawNode;

pub(super) const TIMEOUT: Duration = Duration::from_secs(30);
/// It is in the contents of bravo's things, and in no request of another caller.
pub(super) const SECRET: &str = "classified";

pub(super) struct Teams {
    pub(super) guarded: Guarded,
    pub(super) grpc: Grpc,
    /// Each team has all rights for the names that begin with its own.
    pub(super) alpha: String,
    pub(super) bravo: String,
    /// It may only describe the cluster.
    pub(super) viewer: String,
    pub(super) endpoint: Endpoint,
    /// Of the message that bravo has scheduled.
    pub(super) scheduled_id: String,
    /// Of the schema with id 1, which is in the subject `bravo.orders-value`.
    pub(super) schema_guid: String,
    connect_port: u16,
}

/// A response of any interface.
#[derive(Debug)]
pub(super) struct Reply {
    pub(super) has_failed: bool,
    /// The response, or a part of it, is a denial of access.
    pub(super) is_denied: bool,
    pub(super) text: String,
}

impl Reply {
    pub(super) fn new(has_failed: bool, text: String) -> Self {
        let is_denied = text.contains("is not allowed to");
        Self {
            has_failed,
            is_denied,
            text,
        }
    }

    #[track_caller]
    pub(super) fn accepted(self) -> String {
        assert!(!self.has_failed && !self.is_denied, "{}", self.text);
        self.text
    }

    #[track_caller]
    pub(super) fn denied(self) -> String {
        assert!(self.is_denied, "{}", self.text);
        self.text
    }
}

impl Teams {
    pub(super) async fn start() -> Self {
        let connect_port = next_port();
        let settings = [
            ("auth.anonymous", "true"),
            ("listen.kafka", ""),
            ("listen.registry", ""),
            ("listen.connect", &*connect_port.to_string()),
            ("outbound.allowed_networks", "\"127.0.0.0/8\""),
        ];
        let guarded = Guarded::start_with(1, &settings).await;
        let of_team = |team| {
            ["topic", "group", "job", "service", "transaction"]
                .map(|kind| format!("all {kind}:{team}.*"))
        };
        let mut teams = Self {
            grpc: Grpc::new(RawNode::of(&guarded.cluster.nodes()[0]).channel()),
            alpha: key(&guarded, "alpha", &of_team("alpha")).await,
            bravo: key(&guarded, "bravo", &of_team("bravo")).await,
            viewer: key(&guarded, "viewer", &["describe cluster"]).await,
            endpoint: Endpoint::accepting().await,
            scheduled_id: String::new(),
            schema_guid: String::new(),
            connect_port,
            guarded,
        };
        teams.create_things().await;
        teams.schema_guid = teams.read_schema_guid().await;
        teams
    }

    async fn read_schema_guid(&self) -> String {
        let request = HttpRequest::get("/schemas/ids/1");
        let address = self.registry_address();
        let reply = self.http(&self.bravo, &address, request).await;
        let schema: serde_json::Value = serde_json::from_str(&reply.accepted()).unwrap();
        schema["guid"].as_str().unwrap().to_owned()
    }

    async fn create_things(&mut self) {
        let url = self.endpoint.url();
        let record = format!(r#"{{ value: "\"{SECRET}\"" message_id: "first" }}"#);
        for (call, request) in [
            ("TopicAdmin/CreateTopic", r#"name: "bravo.orders""#),
            (
                "SchemaAdmin/RegisterSchema",
                &format!(r#"topic: "bravo.orders" schema: '{{"title":"{SECRET}"}}'"#),
            ),
            (
                "Subjects/RegisterSubjectVersion",
                &format!(
                    r#"subject: "bravo.orders-value" source {{ schema_type: "JSON" text: '{{"title":"{SECRET}"}}' }}"#
                ),
            ),
            (
                "Produce/Produce",
                &format!(r#"topic: "bravo.orders" records {{ records {record} }}"#),
            ),
            (
                "ConsumerGroups/CommitOffsets",
                r#"group_id: "bravo.billing" offsets { topic: "bravo.orders" }"#,
            ),
            (
                "Transactions/InitProducer",
                r#"transactional_id: "bravo.writer""#,
            ),
            (
                "Jobs/AcquireJob",
                r#"job: "bravo.export" owner_id: "one" session_timeout_ms: 60000"#,
            ),
            (
                "Services/RegisterInstance",
                r#"lease { type: "bravo.shop" id: "one" registration_id: "first" } description { version: "1.0.0" } lease_ms: 60000"#,
            ),
            (
                "ServiceMessages/SendServiceMessages",
                r#"messages { id: "1" type: "note" to: "bravo.shop" }"#,
            ),
            (
                "Subscriptions/CreateSubscription",
                &format!(
                    r#"name: "bravo.hook" topic: "bravo.orders" config {{ key: "endpoint" value: "{url}?{SECRET}" }}"#
                ),
            ),
        ] {
            self.call(&self.bravo, call, request).await.accepted();
        }
        let quota = r#"updates { principal: "key:bravo" set { key: "partitions" value: 1000 } }"#;
        let administrator = &self.guarded.administrator;
        self.call(administrator, "Quotas/ChangeQuotas", quota)
            .await
            .accepted();
        let schedule = format!(r#"topic: "bravo.orders" record {record} after_ms: 3600000"#);
        let scheduled = self
            .call(&self.bravo, "ScheduledMessages/ScheduleMessage", &schedule)
            .await
            .accepted();
        scheduled
            .split('"')
            .nth(1)
            .unwrap()
            .clone_into(&mut self.scheduled_id);
        // It is paused, so it connects to nothing.
        let port = url.rsplit(':').next().unwrap().split('/').next().unwrap();
        let properties = [
            (
                "connector.class",
                "io.debezium.connector.postgresql.PostgresConnector",
            ),
            ("database.hostname", "127.0.0.1"),
            ("database.port", port),
            ("database.user", SECRET),
            ("database.dbname", "shop"),
            ("topic.prefix", "bravo.database"),
        ];
        let properties = properties
            .map(|(key, value)| format!(r#"properties {{ key: "{key}" value: "{value}" }}"#));
        let connector = format!(
            r#"name: "bravo.database" paused: true {}"#,
            properties.join(" ")
        );
        let manifest = format!("manifest {{ connectors {{ connectors {{ {connector} }} }} }}");
        self.call(self.root(), "Manifests/ApplyManifest", &manifest)
            .await
            .accepted();
    }

    /// The key of the administrator.
    pub(super) fn root(&self) -> &str {
        &self.guarded.administrator
    }

    pub(super) async fn key(&self, name: &str, rules: &[&str]) -> String {
        key(&self.guarded, name, rules).await
    }

    /// Here and below, an empty key is the anonymous caller.
    pub(super) async fn call(&self, key: &str, call: &str, request: &str) -> Reply {
        let key = Some(key).filter(|key| !key.is_empty());
        match self.grpc.call(key, call, request).await {
            Ok(text) => Reply::new(false, text),
            Err(status) => Reply::new(true, status.message().to_owned()),
        }
    }

    /// Repeats a call until its response has this text, and returns the response.
    pub(super) async fn call_until(
        &self,
        key: &str,
        call: &str,
        request: &str,
        text: &str,
    ) -> String {
        until(&format!("{call} returns {text}"), TIMEOUT, async || {
            Some(self.call(key, call, request).await.text).filter(|reply| reply.contains(text))
        })
        .await
    }

    pub(super) async fn get(&self, key: &str, path: &str) -> Reply {
        self.http(key, &self.http_address(), HttpRequest::get(path))
            .await
    }

    pub(super) async fn http(&self, key: &str, address: &str, mut request: HttpRequest) -> Reply {
        if !key.is_empty() {
            request = request.header("authorization", format!("Bearer {key}"));
        }
        let response = ask(address, &request).await.unwrap();
        Reply::new(response.status >= 400, response.text())
    }

    pub(super) async fn kafka(&self, key: &str) -> Connection {
        let cluster = &self.guarded.cluster;
        if key.is_empty() {
            return Connection::open(&cluster.nodes()[0].kafka_address()).await;
        }
        plain(cluster, key).await.unwrap()
    }

    pub(super) fn http_address(&self) -> String {
        self.guarded.cluster.nodes()[0].http_address()
    }

    pub(super) fn registry_address(&self) -> String {
        self.guarded.cluster.nodes()[0].registry_address()
    }

    pub(super) fn connect_address(&self) -> String {
        let http = self.http_address();
        format!("{}:{}", http.rsplit_once(':').unwrap().0, self.connect_port)
    }
}

async fn key(guarded: &Guarded, name: &str, rules: &[impl AsRef<str>]) -> String {
    let admin = guarded
        .client(&guarded.administrator)
        .await
        .unwrap()
        .admin();
    let rules = rules
        .iter()
        .map(|rule| format!("key:{name} {}", rule.as_ref()));
    admin
        .change_access_rules(rules.collect(), Vec::new())
        .await
        .unwrap();
    admin.create_key(name).await.unwrap()
}
