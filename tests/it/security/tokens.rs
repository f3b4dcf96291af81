//! Tokens of an issuer that the cluster trusts.

use std::time::Duration;

use flotilla_client::{
    Client, ClientConfig, ClientError, Credentials, ErrorCode, KavakConfig, NewTopic,
    ProducerRecord, Publication,
};
use flotilla_harness::cluster::{Certificates, Cluster, ClusterOptions};
use flotilla_harness::condition::until;
use flotilla_harness::http::{HttpRequest, HttpResponse, ask};
use flotilla_harness::issuer::Issuer;
use flotilla_harness::phase::phase;
use flotilla_harness::text::{TextConnection, publication};
use tempfile::TempDir;

use crate::support::interfaces::{assert_problem, values};
use crate::support::retries::AdminRetries;
use crate::support::topics::{FIRST, name};

/// Timeout for a change to reach all nodes.
const TIMEOUT: Duration = Duration::from_secs(20);
const SCOPE: &str = "kbroker-inbox.event-publish";
const OWN: &str = "integrations.weather.data";
const OTHER: &str = "integrations.traffic.data";

pub(crate) async fn client(cluster: &Cluster, token: &str) -> Client {
    let connecting = Client::connect(ClientConfig {
        credentials: Some(Credentials::bearer(token).unwrap()),
        ..cluster.client_config()
    });
    connecting.await.unwrap()
}

async fn publish(client: &Client, topic: &str) -> Result<(), ClientError> {
    let record = ProducerRecord::new(name(topic), "over gRPC");
    let mut outcomes = client.publish(vec![Publication::new(record)]).await;
    outcomes.pop().unwrap().map(drop)
}

async fn post(cluster: &Cluster, number: usize, topic: &str, token: &str) -> HttpResponse {
    let request = HttpRequest::post(format!("/publish/{topic}"), "over HTTP");
    let request = request.header("authorization", format!("Bearer {token}"));
    let address = cluster.nodes()[number].http_address();
    ask(&address, &request).await.unwrap()
}

/// Goal: an integration with a token of a trusted issuer can publish only to the topic that its claims name, through
/// every interface of every node.
#[tokio::test(flavor = "multi_thread")]
async fn token_grants_access_only_to_its_own_topic() {
    let directory = TempDir::with_prefix("flotilla-issuer-").unwrap();
    let certificates = Certificates::make(directory.path(), 1, &[]).await;
    let issuer = Issuer::start(&certificates).await;
    let written = format!(
        "[{{ issuer = {:?}, ca_file = {:?} }}]",
        issuer.address(),
        certificates.authority().display().to_string(),
    );
    let cluster = Cluster::start_with(ClusterOptions {
        node_count: 3,
        settings: vec![
            ("auth.enabled", "true".to_owned()),
            ("auth.issuers", written),
            ("auth.administrators", "\"token:ops\"".to_owned()),
        ],
    })
    .await;
    let operator = client(&cluster, &issuer.token("ops", "")).await;
    let admin = operator.admin();
    for topic in [OWN, OTHER] {
        let topic = NewTopic::new(name(topic))
            .partitions(1)
            .replication_factor(3);
        admin.create_topic_retrying(topic).await.unwrap();
    }
    let rules = ["publish", "describe"]
        .map(|action| format!("token:* {action} topic:integrations.{{claim:client_id}}.data"));
    admin
        .change_access_rules(rules.to_vec(), Vec::new())
        .await
        .unwrap();

    let weather = issuer.token("weather", SCOPE);
    let grpc = client(&cluster, &weather).await;
    let mut expected = 0;
    for (number, node) in cluster.nodes().iter().enumerate() {
        phase(format_args!("through the doors of node {}", node.id()));
        until("the rule is known there", TIMEOUT, async || {
            let response = post(&cluster, number, OWN, &weather).await;
            (response.status == 200).then_some(())
        })
        .await;
        let mut lines = TextConnection::open(&node.text_address()).await.unwrap();
        assert_eq!(lines.ask(format!("AUTH {weather}\n")).await.unwrap(), "OK");
        let response = lines.ask(publication(OWN, b"as lines")).await.unwrap();
        assert!(response.starts_with("OK "), "{response}");
        expected += 2;

        assert_problem(
            &post(&cluster, number, OTHER, &weather).await,
            403,
            "PERMISSION_DENIED",
        );
        let response = lines.ask(publication(OTHER, b"as lines")).await.unwrap();
        assert!(response.starts_with("ERR PERMISSION_DENIED "), "{response}");
    }
    publish(&grpc, OWN).await.unwrap();
    let refused = publish(&grpc, OTHER).await.unwrap_err();
    assert_eq!(refused.code(), ErrorCode::PermissionDenied);

    phase("a service publishes with the tokens of its callers");
    let config = KavakConfig { auth_enabled: true };
    let service = Client::unconnected(cluster.client_config().with_kavak(config)).unwrap();
    let refused = publish(&service, OWN).await.unwrap_err();
    assert_eq!(refused.code(), ErrorCode::Unauthenticated);
    assert!(refused.to_string().contains("with_credentials"));
    let on_behalf_of = |caller: &str| {
        let token = issuer.token(caller, SCOPE);
        service.with_credentials(Credentials::bearer(&token).unwrap())
    };
    let (weather_caller, traffic_caller) = (on_behalf_of("weather"), on_behalf_of("traffic"));
    publish(&weather_caller, OWN).await.unwrap();
    publish(&traffic_caller, OTHER).await.unwrap();
    let refused = publish(&traffic_caller, OWN).await.unwrap_err();
    assert_eq!(refused.code(), ErrorCode::PermissionDenied);

    phase("without the scope it publishes nothing, and says so");
    let refused = post(&cluster, 0, OWN, &issuer.token("weather", "something.else")).await;
    assert_problem(&refused, 403, "PERMISSION_DENIED");
    assert!(refused.text().contains(SCOPE), "{}", refused.text());

    phase("what somebody else has signed counts nowhere");
    let stranger = Issuer::start(&certificates).await;
    for forged in [stranger.token("ops", SCOPE), tampered(&weather)] {
        assert_problem(
            &post(&cluster, 0, OWN, &forged).await,
            401,
            "UNAUTHENTICATED",
        );
    }
    let administrator = client(&cluster, &issuer.token("ops", SCOPE)).await;
    assert_eq!(
        values(&administrator, &name(OWN), FIRST).await.len(),
        expected + 2
    );
    assert_eq!(values(&administrator, &name(OTHER), FIRST).await.len(), 1);
}

/// The token with a modified claim and the original signature.
fn tampered(token: &str) -> String {
    let mut parts: Vec<_> = token.split('.').map(str::to_owned).collect();
    let middle = parts[1].len() / 2;
    let other = if parts[1].as_bytes()[middle] == b'A' {
        "B"
    } else {
        "A"
    };
    parts[1].replace_range(middle..=middle, other);
    parts.join(".")
}
