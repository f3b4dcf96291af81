//! Today's interfaces contain those of all releases.
//!
//! Each interface is written as a set of lines. `tests/contracts` has the lines of the releases, and all of them
//! must still be there. `make record-contracts` adds the lines of a new release, and never removes one.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;
use std::{env, fs};

use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_harness::http::get;
use flotilla_tidy::Workspace;
use serde_json::Value;
use tokio::time::Instant;

use super::listings::{self, Listing};
use super::samples::{Sample, run};

/// Set by `make record-contracts` to add the current lines after the comparison.
const RECORD: &str = "RECORD_CONTRACTS";
const TIMEOUT: Duration = Duration::from_secs(30);

/// Commands and HTTP routes that change nothing in the sample of format level 1.
const READS: &[&str] = &[
    "acl list",
    "acl test --as key:weather --publish orders",
    "archive status",
    "cluster rebalance --dry-run",
    "cluster status",
    "connector doctor shop",
    "connector list",
    "connector status shop",
    "consume zipped --from start",
    "doctor",
    "export",
    "group describe billing",
    "group list",
    "group reset billing --topic orders --to earliest --dry-run",
    "job list",
    "key list",
    "scheduled list",
    "schema list payments",
    "service graph",
    "service health",
    "service info auth",
    "service list",
    "subscription describe hook",
    "subscription lag hook",
    "subscription list",
    "subscription redrive hook --dry-run",
    "topic describe payments",
    "topic describe unknown",
    "topic list",
    "trace payments/0/0",
    "transaction list",
    "/broker/health",
    "/broker/services",
    "/broker/services/auth",
    "/v1/access/keys",
    "/v1/access/rules",
    "/v1/cluster",
    "/v1/cluster/partitions",
    "/v1/connectors/shop",
    "/v1/connectors/shop/diagnosis",
    "/v1/groups",
    "/v1/groups/billing",
    "/v1/scheduled",
    "/v1/subscriptions/hook",
    "/v1/topics",
    "/v1/topics/payments",
    "/v1/topics/payments/schemas",
    "/v1/topics/unknown",
    "/v1/trace/payments/0/0",
];

const TOPICS_FILE: &str = "topics: [{name: applied, partitions: 2}]";
const SCHEMA: &str = r#"{"type": "object"}"#;

/// Commands that run once, in this order, each with its input.
const CHANGES: &[(&str, &str)] = &[
    ("topic create fresh --partitions 2", ""),
    ("topic alter fresh --partitions 3", ""),
    ("produce fresh", "{}\n"),
    ("topic delete-records fresh --before end --yes", ""),
    ("schema create fresh -f -", SCHEMA),
    ("schema check fresh -f -", SCHEMA),
    ("validate -f -", TOPICS_FILE),
    ("diff -f -", TOPICS_FILE),
    ("apply -f - --yes", TOPICS_FILE),
    ("scheduled publish applied later --after 30d", ""),
    ("scheduled cancel 1-0", ""),
    ("service send auth login {}", ""),
    ("subscription pause hook", ""),
    ("subscription delete hook --yes", ""),
    ("connector pause shop", ""),
    ("key create fresh", ""),
    ("acl grant key:fresh publish topic:fresh", ""),
    ("acl revoke key:fresh publish topic:fresh", ""),
    ("quota set key:weather --write-bytes-per-second 1000000", ""),
    ("quota list", ""),
    ("key delete fresh --yes", ""),
    ("group delete reports --yes", ""),
    ("topic delete fresh --yes", ""),
];

/// The lines of one interface in all releases.
struct Contract {
    path: PathBuf,
    released: Listing,
}

impl Contract {
    fn read(name: &str) -> Self {
        let path = Workspace::here().root().join("tests/contracts").join(name);
        let released = fs::read_to_string(&path).unwrap();
        let released = released.lines().map(str::to_owned).collect();
        Self { path, released }
    }

    /// The released lines that begin with `prefix` and are not in `current`.
    fn missing(&self, prefix: &str, current: &Listing) -> Vec<String> {
        let missing = self.released.difference(current);
        missing
            .filter(|line| line.starts_with(prefix))
            .cloned()
            .collect()
    }

    fn assert_kept_by(&self, current: &Listing) {
        assert!(!self.released.is_empty(), "{:?} is empty", self.path);
        let missing = self.missing("", current).join("\n");
        assert!(
            missing.is_empty(),
            "a release has these, and programs may rely on them:\n{missing}"
        );
        if is_recording() {
            let lines: String = current.iter().map(|line| format!("{line}\n")).collect();
            fs::write(&self.path, lines).unwrap();
        }
    }
}

fn is_recording() -> bool {
    env::var_os(RECORD).is_some()
}

/// The shape of the JSON that a command prints, on both streams, or that a route returns.
async fn shape(cluster: &Cluster, request: &str, input: &str) -> Listing {
    let (status, output) = if request.starts_with('/') {
        let response = get(&cluster.nodes()[0].http_address(), request)
            .await
            .unwrap();
        (format!("status {}", response.status), response.text())
    } else {
        let outcome = run(cluster, &format!("{request} --output json"), input).await;
        let errors = outcome.stderr.lines().filter(|line| line.starts_with('{'));
        let output = outcome.stdout + &errors.collect::<String>();
        (format!("exit code {}", outcome.code.unwrap()), output)
    };
    let mut lines = BTreeSet::from([format!("{request}: {status}")]);
    for value in serde_json::Deserializer::from_str(&output).into_iter::<Value>() {
        let value = value.unwrap_or_else(|error| panic!("{request}: {error}: {output}"));
        listings::add_shape(&mut lines, &format!("{request}: $"), &value);
    }
    lines
}

#[test]
fn proto_files_keep_the_released_definitions() {
    let directory = Workspace::here().root().join("proto");
    Contract::read("proto.txt").assert_kept_by(&listings::proto(&directory));
}

#[tokio::test(flavor = "multi_thread")]
async fn openapi_document_keeps_the_released_definitions() {
    let cluster = Cluster::start(1).await;
    let address = cluster.nodes()[0].http_address();
    let document = get(&address, "/openapi.json").await;
    let mut text = document.unwrap().text();
    // These schemas had names with which no client for Go compiled. Their titles have the released names.
    let schemas = serde_json::from_str::<Value>(&text).unwrap()["components"]["schemas"].take();
    for (name, schema) in schemas.as_object().unwrap() {
        if let Some(title) = schema["title"].as_str() {
            text = text
                .replace(&format!("\"{name}\":{{"), &format!("\"{title}\":{{"))
                .replace(
                    &format!("/schemas/{name}\""),
                    &format!("/schemas/{title}\""),
                );
        }
    }
    let mut current = listings::openapi(&serde_json::from_str(&text).unwrap());
    // The address differs from run to run, so it must not be recorded.
    assert!(current.remove(&format!("servers[] url = \"http://{address}\"")));
    // Groups and transactional ids no longer have a pattern, so every released one is still accepted.
    let patterns = current
        .iter()
        .filter_map(|line| line.strip_suffix("maxLength = 249"));
    let patterns = patterns
        .filter(|line| line.contains("parameters[group]") || line.contains("parameters[id]"));
    let patterns: Listing = patterns
        .map(|line| format!("{line}pattern = \"^[A-Za-z0-9._-]+$\""))
        .collect();
    current.extend(patterns);
    // The pattern of an instance id has gained a colon, so it still accepts every released id.
    let narrower = |line: &String| line.replace("^[A-Za-z0-9._:-]+$", "^[A-Za-z0-9._-]+$");
    current.extend(current.iter().map(narrower).collect::<Listing>());
    // A queue has no endpoint. A request with one is still accepted.
    let required = [
        r#"/components/schemas/NewSubscriptionBody requires ["name","topic","endpoint"]"#,
        r#"components schemas NewSubscriptionBody required[] = "endpoint""#,
    ];
    if current.contains(&required[0].replace(r#","endpoint""#, "")) {
        current.extend(required.map(str::to_owned));
    }
    Contract::read("openapi.txt").assert_kept_by(&current);
}

#[tokio::test(flavor = "multi_thread")]
async fn json_output_keeps_the_released_fields() {
    let contract = Contract::read("json-output.txt");
    let mut current = json_output(&contract).await;
    if is_recording() {
        // A line that depends on timing, such as a finding of `doctor` during the start, must not be recorded.
        let repeated = json_output(&contract).await;
        current.retain(|line| repeated.contains(line));
    }
    contract.assert_kept_by(&current);
}

/// Runs all requests with a new cluster.
async fn json_output(contract: &Contract) -> Listing {
    let sample = Sample::level_1();
    let cluster = sample.start().await;
    for request in ["subscription describe hook", "connector status shop"] {
        until("a node has taken the work", TIMEOUT, async || {
            let lines = shape(&cluster, request, "").await;
            lines
                .contains(&format!("{request}: $.node number"))
                .then_some(())
        })
        .await;
    }

    let mut current = Listing::new();
    // Some fields are null until the workers have reported.
    let deadline = Instant::now() + TIMEOUT;
    for request in READS {
        current.extend(shape(&cluster, request, "").await);
        while !contract
            .missing(&format!("{request}: "), &current)
            .is_empty()
            && Instant::now() < deadline
        {
            current.extend(shape(&cluster, request, "").await);
        }
    }
    for (command, input) in CHANGES {
        current.extend(shape(&cluster, command, input).await);
    }
    current
}
