//! Walks all calls of all interfaces. A call that no list in this folder has fails the test.
//!
//! A line of a list has the name of a call, what is [expected](Expected) of it, and a request that is aimed at the things of the
//! team bravo.

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_harness::http::{HttpRequest, get};
use flotilla_harness::phase::phase;
use flotilla_harness::text::TextConnection;
use futures::future::join_all;
use kafka_protocol::messages::{ApiKey, ApiVersionsRequest};
use tokio::time::timeout;

use super::fixture::{Reply, SECRET, TIMEOUT, Teams};
use super::kafka_requests;

/// Kafka Connect's interface has no OpenAPI document.
const CONNECT_ROUTES: &str = include_str!("../../../../crates/interfaces/http/src/connect/mod.rs");
/// Nor has that of the schema registry.
const REGISTRY_ROUTES: &str =
    include_str!("../../../../crates/interfaces/http/src/subjects/mod.rs");
/// A denial comes at once. A call of the owner that takes longer is at work, or waits for something.
const OWNER_TIMEOUT: Duration = Duration::from_millis(700);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    /// Denied to everyone except bravo.
    Owned,
    /// Fails for everyone except bravo, possibly as if the thing did not exist.
    Hidden,
    /// Denied to all callers of this test.
    Reserved,
    /// Denied to all except the viewer, whose response names nothing of bravo.
    Cluster,
    /// Only the response to bravo names its things.
    Filtered,
    /// The response to others names nothing of bravo.
    Harmless,
}

struct Probe {
    interface: &'static str,
    call: String,
    expected: Expected,
    request: String,
}

/// Goal: no call of any interface lets another team, a viewer of the cluster or an anonymous caller see or change the things of
/// a team, and the team itself is not refused.
#[tokio::test(flavor = "multi_thread")]
async fn every_call_keeps_teams_apart() {
    let teams = Teams::start().await;
    let mut probes = Vec::new();
    for interface in ["grpc", "http", "connect", "registry", "kafka", "text"] {
        let listed = read_list(interface, &teams);
        let known: BTreeSet<_> = listed.iter().map(|probe| probe.call.clone()).collect();
        let served = served(interface, &teams).await;
        let different: Vec<_> = served.symmetric_difference(&known).collect();
        assert!(
            different.is_empty(),
            "add these to {interface}.txt, or remove them: {different:?}"
        );
        probes.extend(listed);
    }
    let before = state(&teams).await;

    phase("others make every call");
    let others = [
        ("alpha", &*teams.alpha),
        ("viewer", &*teams.viewer),
        ("anonymous", ""),
    ];
    let walks = others.map(async |(caller, key)| {
        let mut wrong = Vec::new();
        for probe in &probes {
            let reply = timeout(TIMEOUT, probe.send(&teams, key)).await;
            if !reply
                .as_ref()
                .is_ok_and(|reply| probe.fits_other(caller, reply))
            {
                wrong.push(probe.report(caller, &reply));
            }
        }
        wrong
    });
    let mut wrong = join_all(walks).await.concat();
    assert_eq!(state(&teams).await, before, "{}", wrong.join("\n"));

    phase("the owner makes every call");
    let (owned, reading): (Vec<_>, Vec<_>) = probes
        .iter()
        .partition(|probe| probe.expected == Expected::Owned);
    for probe in reading {
        let fits: fn(&Reply) -> bool = match probe.expected {
            Expected::Filtered => |reply| !reply.has_failed && reply.text.contains("bravo"),
            Expected::Reserved | Expected::Cluster => |reply| reply.is_denied,
            Expected::Owned | Expected::Hidden | Expected::Harmless => continue,
        };
        let reply = probe.send(&teams, &teams.bravo).await;
        if !fits(&reply) {
            wrong.push(probe.report("bravo", &reply));
        }
    }
    let sent = owned
        .iter()
        .map(|probe| timeout(OWNER_TIMEOUT, probe.send(&teams, &teams.bravo)));
    for (probe, reply) in owned.iter().zip(join_all(sent).await) {
        if reply.as_ref().is_ok_and(|reply| reply.is_denied) {
            wrong.push(probe.report("bravo", &reply));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

impl Probe {
    async fn send(&self, teams: &Teams, key: &str) -> Reply {
        match self.interface {
            "grpc" => teams.call(key, &self.call, &self.request).await,
            "http" => {
                teams
                    .http(key, &teams.http_address(), self.http_request())
                    .await
            }
            "connect" => {
                teams
                    .http(key, &teams.connect_address(), self.http_request())
                    .await
            }
            "registry" => {
                teams
                    .http(key, &teams.registry_address(), self.http_request())
                    .await
            }
            "kafka" => Box::pin(kafka_requests::send(teams.kafka(key).await, &self.call)).await,
            _ => self.send_text(teams, key).await,
        }
    }

    /// The request has the method, the path, and optionally a body.
    fn http_request(&self) -> HttpRequest {
        let mut words = self.request.splitn(3, ' ');
        let (named, path) = (words.next().unwrap(), words.next().unwrap());
        let method = ["GET", "POST", "PUT", "PATCH", "DELETE"]
            .into_iter()
            .find(|method| *method == named);
        let request =
            HttpRequest::new(method.unwrap(), path).body(words.next().unwrap_or_default());
        let request = request.header("content-type", "application/json");
        if path.starts_with("/scheduled/") {
            return request.header("x-kb-scheduledminutes", "60");
        }
        request
    }

    async fn send_text(&self, teams: &Teams, key: &str) -> Reply {
        let address = teams.guarded.cluster.nodes()[0].text_address();
        let mut connection = TextConnection::open(&address).await.unwrap();
        if !key.is_empty() {
            connection.ask(format!("AUTH {key}\r\n")).await.unwrap();
        }
        let lines = format!("{}\r\n", self.request.replace(" | ", "\r\n"));
        let line = connection.ask(lines).await.unwrap();
        Reply::new(line.starts_with("ERR"), line)
    }

    fn fits_other(&self, caller: &str, reply: &Reply) -> bool {
        let names_nothing = !reply.text.contains("bravo");
        let fits = match self.expected {
            Expected::Cluster if caller == "viewer" => {
                !reply.has_failed && !reply.is_denied && names_nothing
            }
            Expected::Owned | Expected::Reserved | Expected::Cluster => reply.is_denied,
            Expected::Hidden => reply.has_failed,
            Expected::Filtered | Expected::Harmless => names_nothing,
        };
        fits && !reply.text.contains(SECRET)
    }

    fn report(&self, caller: &str, reply: &impl std::fmt::Debug) -> String {
        let Self {
            interface,
            call,
            expected,
            request,
        } = self;
        let reply: String = format!("{reply:?}").chars().take(400).collect();
        format!("{interface} {call} ({request}) is {expected:?}, but {caller} got {reply}")
    }
}

fn read_list(interface: &'static str, teams: &Teams) -> Vec<Probe> {
    let path = format!(
        "{}/it/security/teams/{interface}.txt",
        env!("CARGO_MANIFEST_DIR")
    );
    let text = std::fs::read_to_string(path).unwrap();
    let text = text
        .replace("$ENDPOINT", teams.endpoint.url())
        .replace("$GUID", &teams.schema_guid)
        .replace("$SCHEDULED", &teams.scheduled_id);
    let lines = text.lines().filter(|line| !line.is_empty());
    let probes = lines.map(|line| {
        let mut words = line.split_whitespace();
        let call = words.next().unwrap().to_owned();
        let expected = match words.next().unwrap() {
            "owned" => Expected::Owned,
            "hidden" => Expected::Hidden,
            "reserved" => Expected::Reserved,
            "cluster" => Expected::Cluster,
            "filtered" => Expected::Filtered,
            "harmless" => Expected::Harmless,
            other => panic!("{call}: unknown expectation {other}"),
        };
        let request = words.collect::<Vec<_>>().join(" ");
        Probe {
            interface,
            call,
            expected,
            request,
        }
    });
    probes.collect()
}

/// The calls that the node says it has.
async fn served(interface: &str, teams: &Teams) -> BTreeSet<String> {
    match interface {
        "grpc" => teams.grpc.calls().into_iter().collect(),
        "http" => {
            let document = get(&teams.http_address(), "/openapi.json")
                .await
                .unwrap()
                .json();
            let paths = document["paths"].as_object().unwrap().iter();
            let operations = paths.flat_map(|(path, methods)| {
                let methods = methods.as_object().unwrap().keys();
                methods.map(move |method| format!("{method}:{path}"))
            });
            operations.collect()
        }
        "connect" => paths_in(CONNECT_ROUTES),
        "registry" => paths_in(REGISTRY_ROUTES),
        "kafka" => {
            let versions = teams
                .kafka("")
                .await
                .ask(3, &ApiVersionsRequest::default())
                .await;
            let keys = versions
                .api_keys
                .iter()
                .map(|api| ApiKey::try_from(api.api_key).unwrap());
            keys.map(|key| format!("{key:?}")).collect()
        }
        _ => {
            let address = teams.guarded.cluster.nodes()[0].text_address();
            let mut connection = TextConnection::open(&address).await.unwrap();
            connection.writer.write("HELP\r\nQUIT\r\n").await.unwrap();
            let help = connection.reader.rest().await.unwrap();
            let words = help
                .lines()
                .filter_map(|line| line.strip_prefix("# ")?.split(' ').next());
            let commands = words.filter(|word| word.starts_with(char::is_uppercase));
            commands.map(str::to_owned).collect()
        }
    }
}

fn paths_in(source: &str) -> BTreeSet<String> {
    let literals = source.split('"');
    let paths =
        literals.filter(|text| text.starts_with('/') && !text.contains(char::is_whitespace));
    paths.map(str::to_owned).collect()
}

/// Everything of bravo that a call could change, as the administrator sees it.
async fn state(teams: &Teams) -> Vec<String> {
    let mut state = Vec::new();
    for (call, request) in [
        ("TopicAdmin/DescribeTopics", r#"names: "bravo.orders""#),
        (
            "Fetch/ListOffsets",
            r#"topic: "bravo.orders" spec { earliest {} }"#,
        ),
        (
            "Fetch/ListOffsets",
            r#"topic: "bravo.orders" spec { latest {} }"#,
        ),
        (
            "ConsumerGroups/DescribeGroup",
            r#"group_id: "bravo.billing""#,
        ),
        ("ScheduledMessages/ListScheduledMessages", ""),
        ("Subjects/ListSubjects", ""),
        ("Access/ListRules", ""),
        ("Access/ListKeys", ""),
    ] {
        // Maps have no order in the text format.
        let text = teams.call(teams.root(), call, request).await.accepted();
        let mut parts: Vec<_> = text.split(['{', '}']).collect();
        parts.sort_unstable();
        state.push(parts.concat());
    }
    let admin = teams.guarded.client(teams.root()).await.unwrap().admin();
    state.push(format!(
        "{:?}",
        admin.export_manifest().await.unwrap().manifest
    ));
    state
}
