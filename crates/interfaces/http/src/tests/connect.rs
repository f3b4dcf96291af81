//! Kafka Connect's REST interface, as far as it needs no cluster.

use std::sync::atomic::Ordering;

use serde_json::{Value, json};

use crate::tests::port::{Port, RawResponse, client_of_the_empty_cluster};

const PLUGIN: &str = "/connector-plugins/io.debezium.connector.postgresql.PostgresConnector";

impl RawResponse {
    /// The response is an error in the format of Kafka Connect.
    #[track_caller]
    fn assert_connect_error(&self, status: u16, message: &str) {
        assert_eq!(self.status, status, "{} {}", self.head, self.body);
        assert!(self.has_header("content-type: application/json"));
        assert_eq!(self.json()["error_code"], status);
        let found = self.json()["message"].as_str().unwrap().to_owned();
        assert!(found.contains(message), "{found}");
        assert_eq!(self.json().as_object().unwrap().len(), 2);
    }
}

impl Port {
    async fn send_json(&self, method: &str, path: &str, body: &Value) -> RawResponse {
        let body = body.to_string();
        let length = body.len();
        self.send(&format!(
            "{method} {path} HTTP/1.1\r\nhost: node\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
        ))
        .await
    }
}

#[tokio::test]
async fn worker_info_is_served_before_node_is_ready() {
    let port = Port::open_connect().await;
    let worker = port.get("/").await;
    assert_eq!(worker.status, 200);
    assert_eq!(worker.json()["kafka_cluster_id"], "ab".repeat(16));
    let version = worker.json()["version"].as_str().unwrap().to_owned();
    let numbers = version.split('.').map(|part| part.parse::<u32>());
    assert!(numbers.flatten().count() == 3, "clients parse {version}");
    assert_eq!(port.get("/health").await.json()["status"], "healthy");
    port.node.starting.store(true, Ordering::Relaxed);
    let health = port.get("/health").await;
    assert_eq!(
        (health.status, health.json()["status"].as_str()),
        (503, Some("starting"))
    );
    let refused = port.get("/connectors").await;
    refused.assert_connect_error(503, "/health shows the progress");
    assert_eq!(refused.header("retry-after"), Some("1"));
}

#[tokio::test]
async fn errors_have_the_format_of_kafka_connect() {
    let port = Port::open_connect().await;
    port.callers.open(client_of_the_empty_cluster().await);
    for (method, path, status, message) in [
        ("GET", "/v1/topics", 404, "GET /v1/topics is not a path"),
        ("GET", "/metrics", 404, "is not a path"),
        (
            "POST",
            "/connectors/shop/config",
            405,
            "POST /connectors/shop/config",
        ),
        (
            "GET",
            "/connectors/my%20shop",
            404,
            "there is no connector my shop",
        ),
        (
            "PUT",
            "/connectors/shop/topics/reset",
            403,
            "cannot be reset",
        ),
        ("GET", "/admin/loggers", 403, "log.level"),
        ("PUT", "/admin/loggers/root", 403, "log.level"),
        (
            "GET",
            "/connector-plugins/FileStreamSource/config",
            404,
            "the only one is",
        ),
        ("POST", "/connectors", 400, "the configuration is empty"),
    ] {
        let response = port.request(method, path, "").await;
        response.assert_connect_error(status, message);
    }
    let foreign = "origin: https://evil.example.com\r\n";
    let response = port.request("POST", "/connectors", foreign).await;
    response.assert_connect_error(403, "http.allowed_origins");
    let response = port
        .request("POST", "/connectors", "content-length: 1001\r\n")
        .await;
    response.assert_connect_error(413, "http.body_bytes_max");
    let text = "content-type: text/plain\r\n";
    let response = port.request("POST", "/connectors", text).await;
    response.assert_connect_error(415, "application/json");
}

#[tokio::test]
async fn new_connector_requires_valid_name() {
    let port = Port::open_connect().await;
    port.callers.open(client_of_the_empty_cluster().await);
    let config = json!({"database.hostname": "db"});
    for (name, message) in [
        (json!("my shop"), "must not contain ' '"),
        (json!("größe"), "must not contain 'ö'"),
        (json!(""), "must not be empty"),
        (Value::Null, "the connector has no name"),
    ] {
        let body = json!({"name": name, "config": config});
        let response = port.send_json("POST", "/connectors/", &body).await;
        response.assert_connect_error(400, message);
    }
    let put = port
        .send_json("PUT", "/connectors/my%20shop/config", &config)
        .await;
    put.assert_connect_error(400, "must not contain ' '");
    let other = json!({"name": "other"});
    let put = port
        .send_json("PUT", "/connectors/shop/config", &other)
        .await;
    put.assert_connect_error(
        400,
        "the body has the name other, but the path has the name shop",
    );
}

#[tokio::test]
async fn the_password_of_basic_credentials_is_the_token() {
    let port = Port::open_connect().await;
    port.callers.open(client_of_the_empty_cluster().await);
    // ops:secret
    let basic = "authorization: Basic b3BzOnNlY3JldA==\r\n";
    let response = port.request("GET", "/connector-plugins", basic).await;
    response.assert_connect_error(401, "the token expired 5 s ago");
    assert!(response.has_header("www-authenticate: Basic realm=\"flotilla\""));
}

#[tokio::test]
async fn a_configuration_is_checked_without_a_connector() {
    let port = Port::open_connect().await;
    port.callers.open(client_of_the_empty_cluster().await);
    let plugins = port.get("/connector-plugins").await.json();
    assert!(PLUGIN.ends_with(plugins[0]["class"].as_str().unwrap()));
    let definitions = port.get(&format!("{PLUGIN}/config")).await.json();
    let mut definitions = definitions.as_array().unwrap().iter();
    assert!(definitions.any(|property| property["name"] == "slot.name"));

    let config = json!({"database.port": "many", "database.password": "hunter2"});
    let path = format!("{PLUGIN}/config/validate");
    let checked = port.send_json("PUT", &path, &config).await;
    assert_eq!(checked.status, 200, "{}", checked.body);
    assert!(!checked.body.contains("hunter2"));
    let checked = checked.json();
    let configs = checked["configs"].as_array().unwrap().iter();
    let wrong = configs.filter(|config| config["value"]["errors"] != json!([]));
    let wrong: Vec<_> = wrong
        .map(|config| config["value"]["name"].as_str().unwrap())
        .collect();
    assert!(
        wrong.contains(&"database.port") && wrong.contains(&"database.hostname"),
        "{wrong:?}"
    );
    assert!(checked["error_count"].as_u64().unwrap() >= 2);
}
