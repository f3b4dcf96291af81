//! Kafka Connect's REST interface: a connector of Debezium is created and managed with requests for Kafka Connect.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use flotilla_harness::cluster::{Cluster, ClusterOptions, next_port};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::push::delivery::read;
use crate::support::topics::name;

const TIMEOUT: Duration = Duration::from_secs(90);

/// A cluster of one node with the interface.
pub(super) struct Worker {
    pub(super) cluster: Cluster,
    files: TempDir,
    port: u16,
}

pub(super) struct Response {
    pub(super) status: u16,
    head: String,
    pub(super) body: Value,
}

impl Worker {
    pub(super) async fn start() -> Self {
        let files = tempfile::tempdir().unwrap();
        let key = files.path().join("key");
        fs::write(&key, "a key that is long enough for the tests").unwrap();
        let port = next_port();
        let settings = vec![
            ("listen.connect", port.to_string()),
            (
                "secrets.key_file",
                format!("{:?}", key.display().to_string()),
            ),
            ("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned()),
        ];
        let cluster = Cluster::start_with(ClusterOptions {
            node_count: 1,
            settings,
        });
        Self {
            cluster: cluster.await,
            files,
            port,
        }
    }

    /// Sends a request with curl, as users do. `arguments` are those before the URL.
    pub(super) fn curl(&self, arguments: &[&str], path: &str) -> Response {
        let url = format!("http://127.0.0.1:{}{path}", self.port);
        let output = Command::new("curl")
            .args(["--silent", "--show-error", "--include", "--max-time", "60"])
            .args(arguments)
            .arg(url)
            .current_dir(self.files.path())
            .output()
            .unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        let (head, body) = text
            .split_once("\r\n\r\n")
            .unwrap_or_else(|| panic!("{error}"));
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        let body = match body {
            "" => Value::Null,
            body => serde_json::from_str(body).unwrap(),
        };
        Response {
            status,
            head: head.to_lowercase(),
            body,
        }
    }

    pub(super) fn get(&self, path: &str) -> Value {
        let response = self.curl(&[], path);
        assert_eq!(response.status, 200, "{}", response.body);
        response.body
    }

    /// Sends a request without a body.
    pub(super) fn send(&self, method: &str, path: &str) -> Response {
        self.curl(&["-X", method], path)
    }

    async fn wait_for_state(&self, expected: &str) -> Value {
        until(&format!("the task is {expected}"), TIMEOUT, async || {
            let status = self.get("/connectors/shop/status");
            (status["tasks"][0]["state"] == expected).then_some(status)
        })
        .await
    }
}

/// A file for Debezium, as in its documentation.
fn write_file(file: &Path, postgres: &Postgres) -> Value {
    let config = json!({
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "tasks.max": 1,
        "plugin.name": "pgoutput",
        "database.hostname": "127.0.0.1",
        "database.port": postgres.port(),
        "database.user": "postgres",
        "database.password": "hunter2",
        "database.dbname": "postgres",
        "database.sslmode": "disable",
        "topic.prefix": "shop",
        "table.include.list": "public.orders",
        "tombstones.on.delete": false,
        "max.batch.size": "2048",
        "slot.nam": "misspelt",
    });
    let text = serde_json::to_string_pretty(&json!({"name": "shop", "config": config})).unwrap();
    fs::write(file, text).unwrap();
    config
}

/// Goal: a file for Debezium that is sent with curl creates a connector, which the requests of Kafka Connect control.
#[tokio::test(flavor = "multi_thread")]
async fn a_debezium_connector_is_managed_as_with_kafka_connect() {
    let (worker, postgres) = tokio::join!(Worker::start(), Postgres::start());
    let session = postgres.session().await;
    let rows =
        "CREATE TABLE orders (id int PRIMARY KEY, item text); INSERT INTO orders VALUES (1, 'pen')";
    session.execute(rows).await.unwrap();
    let config = write_file(&worker.files.path().join("shop.json"), &postgres);

    phase("create it with curl -d @FILE");
    assert_eq!(worker.get("/connectors"), json!([]));
    let created = worker.curl(&["-d", "@shop.json"], "/connectors/");
    assert_eq!(created.status, 201, "{}", created.body);
    assert!(
        created.head.contains("location: /connectors/shop"),
        "{}",
        created.head
    );
    assert!(
        created.head.contains("warning: 299 flotilla \"slot.nam: "),
        "{}",
        created.head
    );
    assert_eq!(created.body["type"], "source");
    assert_eq!(
        created.body["tasks"],
        json!([{"connector": "shop", "task": 0}])
    );
    assert_eq!(created.body["config"]["database.password"], "********");
    let again = worker.curl(&["-d", "@shop.json"], "/connectors");
    assert_eq!(
        (again.status, &again.body["error_code"]),
        (409, &json!(409))
    );

    phase("it captures");
    let status = worker.wait_for_state("RUNNING").await;
    assert_eq!(
        status["connector"],
        json!({"state": "RUNNING", "worker_id": "node-1"})
    );
    let client = worker.cluster.client().await;
    until("the row arrives", TIMEOUT, async || {
        let topics = worker.get("/connectors/shop/topics");
        let is_there = topics == json!({"shop": {"topics": ["shop.public.orders"]}});
        let records = if is_there {
            read(&client, &name("shop.public.orders")).await
        } else {
            Vec::new()
        };
        (!records.is_empty()).then_some(())
    })
    .await;
    let expanded = worker.get("/connectors?expand=status&expand=info");
    assert_eq!(expanded["shop"]["info"]["config"]["name"], "shop");
    assert_eq!(expanded["shop"]["status"]["name"], "shop");
    let offsets = until("a position is confirmed", TIMEOUT, async || {
        let offsets = worker.get("/connectors/shop/offsets");
        offsets["offsets"][0]["offset"]["lsn"]
            .is_u64()
            .then_some(offsets)
    })
    .await;
    assert_eq!(
        offsets["offsets"][0]["partition"],
        json!({"server": "shop"})
    );

    phase("pause, resume and restart it");
    assert_eq!(worker.send("PUT", "/connectors/shop/pause").status, 202);
    worker.wait_for_state("PAUSED").await;
    assert_eq!(worker.send("PUT", "/connectors/shop/resume").status, 202);
    worker.wait_for_state("RUNNING").await;
    assert_eq!(worker.send("POST", "/connectors/shop/restart").status, 204);
    assert_eq!(
        worker
            .send("POST", "/connectors/shop/tasks/0/restart")
            .status,
        204
    );
    let restarted = worker.send(
        "POST",
        "/connectors/shop/restart?includeTasks=true&onlyFailed=true",
    );
    assert_eq!(
        (restarted.status, &restarted.body["name"]),
        (202, &json!("shop"))
    );

    phase("change it, with the secret as the interface shows it");
    let mut shown = worker.get("/connectors/shop/config");
    shown["tombstones.on.delete"] = json!(true);
    fs::write(worker.files.path().join("config.json"), shown.to_string()).unwrap();
    let put = [
        "-X",
        "PUT",
        "-H",
        "Content-Type: application/json",
        "--data-binary",
        "@config.json",
    ];
    let changed = worker.curl(&put, "/connectors/shop/config");
    assert_eq!(changed.status, 200, "{}", changed.body);
    assert_eq!(changed.body["config"]["tombstones.on.delete"], "true");
    let patch = r#"{"slot.nam": null, "max.queue.size": 9000}"#;
    let changed = worker.curl(&["-X", "PATCH", "-d", patch], "/connectors/shop/config");
    assert_eq!(changed.status, 200, "{}", changed.body);
    assert_eq!(changed.body["config"]["max.queue.size"], "9000");
    assert_eq!(changed.body["config"].get("slot.nam"), None);

    phase("invalid properties are refused with all errors");
    let patch = r#"{"database.port": "many", "snapshot.mode": "sometimes"}"#;
    let refused = worker.curl(&["-X", "PATCH", "-d", patch], "/connectors/shop/config");
    assert_eq!(refused.status, 400);
    let message = refused.body["message"].as_str().unwrap();
    let expected = "Connector configuration is invalid and contains the following 2 error(s):\ndatabase.port: ";
    assert!(message.starts_with(expected), "{message}");

    phase("delete it, and create it with PUT");
    let deleted = worker.send("DELETE", "/connectors/shop");
    assert_eq!(deleted.status, 204, "{}", deleted.body);
    assert_eq!(worker.send("GET", "/connectors/shop").status, 404);
    fs::write(worker.files.path().join("config.json"), config.to_string()).unwrap();
    assert_eq!(worker.curl(&put, "/connectors/shop/config").status, 201);
    worker.wait_for_state("RUNNING").await;
}
