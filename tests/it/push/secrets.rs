//! Push delivery: secrets that the cluster stores, and certificates for endpoints.

use std::fs;
use std::path::Path;

use flotilla_client::admin::{SubscriptionPhase, SubscriptionState};
use flotilla_client::{Client, ErrorCode, ProducerRecord, TopicName};
use flotilla_harness::cluster::{Certificates, Cluster, ClusterOptions, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::{Endpoint, Received};
use flotilla_harness::http::{HttpRequest, ask};
use flotilla_harness::phase::phase;
use tempfile::TempDir;

use crate::push::delivery::{
    TIMEOUT, assert_signed, publish, start_cluster, subscription, wait_for_state, work,
};
use crate::support::topics::{create, name};

const PASTED: &str = "whsec_cGFzdGVkIGludG8gYSB0ZXJtaW5hbA==";
const NEXT: &str = "whsec_dGhlIG5leHQgc2VjcmV0IG9mIGl0IGFsbA==";
const TOKEN: &str = "token-that-nobody-may-see";

/// A cluster of one node that can encrypt secrets, and a directory for files.
pub(super) async fn start_with_key() -> (Cluster, TempDir) {
    let files = tempfile::tempdir().unwrap();
    let key = files.path().join("key");
    fs::write(&key, "a key that is long enough for the tests").unwrap();
    let text = |path: &Path| format!("{:?}", path.display().to_string());
    let settings = vec![
        ("secrets.key_file", text(&key)),
        ("secrets.directory", text(files.path())),
        ("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned()),
    ];
    let cluster = Cluster::start_with(ClusterOptions {
        node_count: 1,
        settings,
    });
    (cluster.await, files)
}

/// Publishes a message, and returns it as it was received.
pub(super) async fn deliver(
    client: &Client,
    topic: &TopicName,
    text: &str,
    endpoint: &Endpoint,
) -> Received {
    publish(
        client,
        vec![ProducerRecord::new(topic.clone(), text.to_owned())],
    )
    .await;
    until(&format!("{text} arrives"), TIMEOUT, async || {
        let mut received = endpoint.received().into_iter();
        received.find(|request| request.text() == text)
    })
    .await
}

async fn alter(client: &Client, config: &[(&str, &str)]) {
    let set = config
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    let (admin, name) = (client.admin(), work("billing"));
    let altered = admin.alter_subscription(&name, set.collect(), vec![]);
    altered.await.unwrap();
}

/// Whether a file in the directory contains the text.
fn is_stored(directory: &Path, text: &str) -> bool {
    let entries = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let mut files = entries.filter(|path| path.is_dir() || path.is_file());
    files.any(|path| {
        if path.is_dir() {
            return is_stored(&path, text);
        }
        // A file can be deleted in the meantime.
        let bytes = fs::read(&path).unwrap_or_default();
        String::from_utf8_lossy(&bytes).contains(text)
    })
}

/// Goal: a secret can be pasted as a value. It is stored encrypted, no interface shows it, and the same file applied again
/// changes nothing. A secret can be replaced without knowing the old one. Without a key, the refusal says what to set.
#[tokio::test(flavor = "multi_thread")]
async fn a_pasted_secret_signs_messages_and_is_never_shown() {
    phase("without a key");
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let (topic, endpoint) = (name("orders"), Endpoint::accepting().await);
    create(&client, &topic, 1, 1).await;
    let new = subscription("billing", &topic, &endpoint, &[("signing_secrets", PASTED)]);
    let refused = client.admin().create_subscription(new).await.unwrap_err();
    assert_eq!(refused.code(), ErrorCode::ConfigInvalid);
    let message = refused.to_string();
    assert!(
        message.contains("secrets.key_file") && !message.contains(PASTED),
        "{message}"
    );

    phase("applied from a file");
    let (cluster, files) = start_with_key().await;
    let (client, bootstrap) = (cluster.client().await, cluster.bootstrap_argument());
    let file = files.path().join("topics.yaml").display().to_string();
    let text = format!(
        "topics: [{{name: orders}}]\nsubscriptions:\n  - name: billing\n    topic: orders\n    endpoint: {}\n    \
         signing_secrets: [{PASTED}]\n    bearer_token: {TOKEN}\n",
        endpoint.url()
    );
    fs::write(&file, text).unwrap();
    let mut printed = Vec::new();
    let mut run = async |line: &[&str], code: i32| {
        let outcome = flotilla(&[line, &[&bootstrap]].concat(), "").await;
        assert_eq!(outcome.code, Some(code), "{}", outcome.stderr);
        printed.push(outcome.stdout.clone() + &outcome.stderr);
        outcome.stdout
    };
    run(&["diff", "-f", &file], 0).await;
    run(&["apply", "-f", &file], 0).await;
    let request = deliver(&client, &topic, "first", &endpoint).await;
    assert_signed(&request, PASTED);
    assert_eq!(request.header("authorization"), format!("Bearer {TOKEN}"));
    run(&["diff", "-f", &file, "--exit-code"], 0).await;

    phase("nobody sees it");
    let exported = run(&["export"], 0).await;
    let export = files.path().join("export.yaml").display().to_string();
    fs::write(&export, exported).unwrap();
    run(&["diff", "-f", &export, "--exit-code"], 0).await;
    for line in [
        &["list"][..],
        &["describe", "billing"],
        &["describe", "billing", "-o", "json"],
    ] {
        run(&[&["subscription"], line].concat(), 0).await;
    }
    let node = &cluster.nodes()[0];
    let path = "/v1/subscriptions/billing";
    let described = ask(&node.http_address(), &HttpRequest::new("GET", path))
        .await
        .unwrap();
    printed.push(described.text());
    let watched = client
        .admin()
        .watch_subscriptions(0, TIMEOUT, false)
        .await
        .unwrap();
    printed.push(format!("{:?}", watched.subscriptions[0].config.entries()));
    // Without authentication, every client counts as a node, and gets the encrypted secrets.
    let sealed = client.admin().watch_subscriptions(0, TIMEOUT, true).await;
    let sealed = sealed.unwrap().subscriptions[0].config.entries();
    assert!(format!("{sealed:?}").contains("sealed:"));
    printed.push(format!("{sealed:?}"));

    phase("a new secret beside the old one, which nobody knows any more");
    alter(&client, &[("signing_secrets", &format!("{NEXT},********"))]).await;
    let mut number = 1;
    let request = until("both sign", TIMEOUT, async || {
        number += 1;
        let request = deliver(&client, &topic, &format!("message {number}"), &endpoint).await;
        let is_signed_twice = request.header("webhook-signature").contains(' ');
        is_signed_twice.then_some(request)
    })
    .await;
    assert_signed(&request, PASTED);
    assert_signed(&request, NEXT);
    printed.push(node.log());
    for secret in [PASTED, NEXT, TOKEN] {
        let shown = printed.iter().find(|text| text.contains(secret));
        assert_eq!(shown, None, "{secret}");
        assert!(!is_stored(&node.data_dir(), secret), "{secret}");
    }
    assert!(
        is_stored(&node.data_dir(), endpoint.url()),
        "other values can be found"
    );
}

/// Goal: an endpoint that only accepts clients with a certificate of its own authority gets the messages. A replaced file is
/// used without a restart, and a wrong pair is reported.
#[tokio::test(flavor = "multi_thread")]
async fn nodes_authenticate_to_an_endpoint_with_a_certificate() {
    let (cluster, files) = start_with_key().await;
    let client = cluster.client().await;
    let certificates = Certificates::make(files.path(), 1, &["first", "second"]).await;
    let endpoint = Endpoint::with_certificates(&certificates).await;
    let topic = name("orders");
    create(&client, &topic, 1, 1).await;
    let use_files = |client: &str| {
        for (file, kind) in [("push.pem", ""), ("push-key.pem", "-key")] {
            let source = certificates.file(&format!("client-{client}{kind}.pem"));
            fs::copy(source, files.path().join(file)).unwrap();
        }
    };
    use_files("first");

    phase("with files, and with a pasted authority");
    let authority = fs::read_to_string(certificates.authority()).unwrap();
    let config = [
        ("tls_ca", authority.as_str()),
        ("tls_certificate", "file:push.pem"),
        ("tls_key", "file:push-key.pem"),
    ];
    let new = subscription("billing", &topic, &endpoint, &config);
    client.admin().create_subscription(new).await.unwrap();
    let request = deliver(&client, &topic, "one", &endpoint).await;
    assert_eq!(request.client.as_deref(), Some("first"));

    phase("the files are replaced");
    use_files("second");
    let mut number = 0;
    until("the new certificate is used", TIMEOUT, async || {
        number += 1;
        let request = deliver(&client, &topic, &format!("again {number}"), &endpoint).await;
        (request.client.as_deref() == Some("second")).then_some(())
    })
    .await;

    phase("a key of another certificate");
    let key = fs::read_to_string(certificates.file("client-first-key.pem")).unwrap();
    alter(&client, &[("tls_key", &key)]).await;
    let says_why = |state: &SubscriptionState| {
        let detail = "the certificate in tls_certificate does not match the key in tls_key";
        state.phase == SubscriptionPhase::Failing && state.detail.contains(detail)
    };
    wait_for_state(&client, "billing", "failing", says_why).await;
    publish(&client, vec![ProducerRecord::new(topic.clone(), "waits")]).await;

    phase("the right pair, pasted");
    let certificate = fs::read_to_string(certificates.file("client-first.pem")).unwrap();
    alter(&client, &[("tls_certificate", &certificate)]).await;
    let request = deliver(&client, &topic, "last", &endpoint).await;
    assert_eq!(request.client.as_deref(), Some("first"));
    until("the other one arrives too", TIMEOUT, async || {
        endpoint.accepted().contains_key("waits").then_some(())
    })
    .await;
}
