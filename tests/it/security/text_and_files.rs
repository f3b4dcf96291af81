//! Text of other people stays text, secrets stay secret, and files are read as they are typed.

use flotilla_harness::cluster::{Cluster, ClusterOptions, flotilla, next_port};
use flotilla_harness::http::{HttpConnection, HttpRequest, ask};
use flotilla_harness::phase::phase;
use serde_json::json;

use crate::support::interfaces::assert_problem;

/// Goal: no input is changed or dropped in silence, and no output has a password or controls the terminal.
#[tokio::test(flavor = "multi_thread")]
async fn input_is_read_as_typed_and_output_is_safe() {
    let connect = format!("127.0.0.1:{}", next_port());
    let files = tempfile::tempdir().unwrap();
    let key = files.path().join("key");
    std::fs::write(&key, "a key that is long enough for the tests").unwrap();
    let options = ClusterOptions {
        node_count: 1,
        settings: vec![
            (
                "secrets.key_file",
                format!("{:?}", key.display().to_string()),
            ),
            ("listen.connect", format!("{connect:?}")),
            ("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned()),
        ],
    };
    let cluster = Cluster::start_in(options, &[("FLOTILLA_BIN", "flotilla")]).await;
    let (node, bootstrap) = (&cluster.nodes()[0], cluster.bootstrap_argument());
    let http = node.http_address();
    let run = async |line: &str, input: &str| {
        let mut arguments: Vec<_> = line.split(' ').collect();
        arguments.push(&bootstrap);
        flotilla(&arguments, input).await
    };
    let output = async |line: &str, input: &str| {
        let outcome = run(line, input).await;
        assert_eq!(outcome.code, Some(0), "{line}: {}", outcome.stderr);
        outcome.stdout
    };
    let post = async |address: &str, path: &str, body: &str| {
        let request = HttpRequest::post(path, body);
        ask(address, &request).await.unwrap()
    };

    phase("an unknown variable is a warning");
    node.wait_for_log("FLOTILLA_BIN is not a setting").await;

    phase("both HTTP ports refuse foreign names");
    for address in [&http, &connect] {
        for (host, status) in [("localhost:1", 200), ("other.test", 403)] {
            let mut connection = HttpConnection::open(address).await.unwrap();
            let request = format!("GET /health HTTP/1.1\r\nHost: {host}\r\n\r\n");
            connection.write(request.as_bytes()).await.unwrap();
            let response = connection.answer().await.unwrap();
            let names_setting = response.text().contains("http.allowed_hosts");
            assert_eq!((response.status, names_setting), (status, status == 403));
        }
    }

    phase("a topics file keeps digits");
    let file = r#"```yaml
topics: [{name: orders}, {name: copy}]
subscriptions:
  - name: hook
    topic: orders
    endpoint: http://127.0.0.1:PORT/hook
    paused: true
    oauth_client_id: 012345
    filter: "key != '''\e[2J\n\u202e'''"
connectors:
  - name: shop
    paused: true
    config:
      database.url: postgres://app@127.0.0.1:PORT/shop?sslPassword=hunter2
      database.pasword: hunter2
      converter.url: https://app:hunter2@registry
      topic.prefix: 007
      unavailable.value.placeholder: 1.10
```
"#;
    let file = file.replace("PORT", &next_port().to_string());
    output("apply -f -", &file).await;
    let exported = output("export", "").await;
    for typed in ["\"012345\"", "\"007\"", "\"1.10\""] {
        assert!(exported.contains(typed), "{typed}: {exported}");
    }
    assert!(!exported.contains("hunter2"), "{exported}");
    output("diff --exit-code -f -", &exported).await;

    phase("control characters are visible");
    let described = output("subscription describe hook", "").await;
    assert!(described.contains(r"\u001b[2J\n\u202e"), "{described}");

    phase("errors have no passwords");
    let config = json!({"database.url": "postgres://app:hunter2/x@127.0.0.1:1/shop"});
    let body = json!({"name": "other", "config": config}).to_string();
    let refused = post(&http, "/v1/connectors", &body).await.text();
    assert!(
        refused.contains("%2F") && !refused.contains("hunter2"),
        "{refused}"
    );
    let line =
        "subscription create other --topic orders --endpoint http://app:hunter2@127.0.0.1:1/";
    let refused = run(line, "").await.stderr;
    assert!(
        refused.contains("endpoint") && !refused.contains("hunter2"),
        "{refused}"
    );

    phase("a misplaced or repeated property is refused by name");
    for file in [
        r#"{"name": "other", "slot.name": "a", "config": {}}"#,
        r#"{"name": "other", "config": {"slot.name": "a", "slot.name": "b"}}"#,
    ] {
        let refused = run("connector create -f -", file).await;
        assert_eq!(refused.code, Some(2));
        assert!(refused.stderr.contains("slot.name"), "{}", refused.stderr);
        for (address, path) in [(&http, "/v1/connectors"), (&connect, "/connectors")] {
            let refused = post(address, path, file).await;
            assert_eq!(refused.status, 400);
            assert!(refused.text().contains("slot.name"), "{}", refused.text());
        }
    }

    phase("records are exact in a pipe, and can be published over HTTP");
    output("produce orders --key-separator :", "a:\x1b[2J\nb:2\n\n").await;
    assert_eq!(output("consume orders", "").await, "\x1b[2J\n2\n");
    let printed = output("consume orders -o json", "").await;
    let published = post(&http, "/v1/topics/copy/records", &printed).await;
    assert_eq!(published.json()["published"], 2, "{}", published.text());
    let fields = "consume copy --format %k%v%T";
    let original = output(&fields.replace("copy", "orders"), "").await;
    assert_eq!(output(fields, "").await, original);
    let commented = post(&http, "/v1/topics/copy/records", "// note\n[]").await;
    assert_problem(&commented, 400, "INVALID_ARGUMENT");
    assert!(commented.text().contains("comment"), "{}", commented.text());
}
