//! Each way in which Kafka's clients authenticate ends in a principal, to which the access rules apply.

use std::time::Duration;

use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flotilla_client::{Client, ClientConfig, NewTopic};
use flotilla_harness::cluster::{Certificates, Cluster, ClusterOptions};
use flotilla_harness::condition::until;
use flotilla_harness::issuer::Issuer;
use flotilla_harness::phase::phase;
use kafka_protocol::messages as wire;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use tempfile::TempDir;

use crate::kafka::fetch::fetch_request;
use crate::kafka::protocol::{Connection, batch, framed, produce, text};
use crate::security::access::Guarded;
use crate::support::topics::name;

const TIMEOUT: Duration = Duration::from_secs(30);
const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
const SASL_AUTHENTICATION_FAILED: i16 = 58;

pub(super) async fn begin(cluster: &Cluster, mechanism: &str) -> Connection {
    let mut connection = Connection::open(&cluster.nodes()[0].kafka_address()).await;
    let request = wire::SaslHandshakeRequest::default().with_mechanism(text(mechanism));
    assert_eq!(connection.ask(1, &request).await.error_code, 0);
    connection
}

/// The reply of the node, or the reason of its refusal.
pub(super) async fn step(connection: &mut Connection, message: String) -> Result<String, String> {
    let request = wire::SaslAuthenticateRequest::default().with_auth_bytes(message.into());
    let response = connection.ask(2, &request).await;
    match response.error_code {
        0 => Ok(String::from_utf8(response.auth_bytes.into()).unwrap()),
        SASL_AUTHENTICATION_FAILED => Err(response.error_message.unwrap().to_string()),
        other => panic!("error {other}"),
    }
}

pub(crate) async fn plain(cluster: &Cluster, password: &str) -> Result<Connection, String> {
    with_password(cluster, "anyone", password).await
}

pub(crate) async fn with_password(
    cluster: &Cluster,
    user: &str,
    password: &str,
) -> Result<Connection, String> {
    let mut connection = begin(cluster, "PLAIN").await;
    step(&mut connection, format!("\0{user}\0{password}")).await?;
    Ok(connection)
}

pub(crate) async fn scram(
    cluster: &Cluster,
    bits: u32,
    user: &str,
    password: &str,
) -> Result<Connection, String> {
    let (signing, deriving) = match bits {
        256 => (hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256),
        _ => (hmac::HMAC_SHA512, pbkdf2::PBKDF2_HMAC_SHA512),
    };
    let sign = |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(signing, key), text.as_bytes());
    let mut connection = begin(cluster, &format!("SCRAM-SHA-{bits}")).await;
    let first = format!("n={user},r=nonce");
    let challenge = step(&mut connection, format!("n,,{first}")).await?;
    let fields: Vec<_> = challenge.split(',').map(|field| &field[2..]).collect();
    let (salt, iterations) = (
        STANDARD.decode(fields[1]).unwrap(),
        fields[2].parse().unwrap(),
    );
    let mut salted = vec![0; bits as usize / 8];
    pbkdf2::derive(
        deriving,
        iterations,
        &salt,
        password.as_bytes(),
        &mut salted,
    );
    let last = format!("c=biws,r={}", fields[0]);
    let exchanged = format!("{first},{challenge},{last}");
    let client_key = sign(&salted, "Client Key");
    let stored_key = digest::digest(signing.digest_algorithm(), client_key.as_ref());
    let signature = sign(stored_key.as_ref(), &exchanged);
    let pairs = client_key.as_ref().iter().zip(signature.as_ref());
    let proof = STANDARD.encode(pairs.map(|(a, b)| a ^ b).collect::<Vec<_>>());
    let reply = step(&mut connection, format!("{last},p={proof}")).await?;
    let expected = sign(sign(&salted, "Server Key").as_ref(), &exchanged);
    assert_eq!(reply, format!("v={}", STANDARD.encode(expected)));
    Ok(connection)
}

/// The error code of a write to `orders`.
pub(super) async fn write(connection: &mut Connection) -> i16 {
    let request = produce(&MetadataResponseTopic::default(), 9, batch("guarded"));
    connection.ask(9, &request).await.responses[0].partition_responses[0].error_code
}

async fn bare_token_follows_version_0(cluster: &Cluster, key: &str) {
    phase("after version 0 of the handshake, the token has no header");
    for (password, is_valid) in [(key, true), ("wrong", false)] {
        let mut connection = Connection::open(&cluster.nodes()[0].kafka_address()).await;
        let request = wire::SaslHandshakeRequest::default().with_mechanism(text("PLAIN"));
        assert_eq!(connection.ask(0, &request).await.error_code, 0);
        connection
            .send(&framed(format!("\0anyone\0{password}").as_bytes()))
            .await;
        assert_eq!(connection.frame().await.is_some(), is_valid);
        if is_valid {
            assert_eq!(write(&mut connection).await, 0);
        }
    }
}

async fn allow(operator: &Client, principal: &str) {
    let admin = operator.admin();
    admin
        .create_topic(NewTopic::new(name("orders")))
        .await
        .unwrap();
    let rule = format!("{principal} publish topic:orders");
    admin
        .change_access_rules(vec![rule], Vec::new())
        .await
        .unwrap();
}

pub(super) fn guarded_settings(more: &[(&'static str, &str)]) -> ClusterOptions {
    let all = [("listen.kafka", ""), ("auth.enabled", "true")]
        .into_iter()
        .chain(more.iter().copied());
    ClusterOptions {
        node_count: 1,
        settings: all.map(|(key, value)| (key, value.to_owned())).collect(),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_api_key_works_with_plain_and_scram_until_it_is_deleted() {
    let mut guarded = Guarded::start_with(1, &[("listen.kafka", "")]).await;
    let operator = guarded.client(&guarded.administrator).await.unwrap();
    allow(&operator, "key:billing").await;
    let key = operator.admin().create_key("billing").await.unwrap();
    let other = operator.admin().create_key("other").await.unwrap();
    guarded.cluster.kill_all();
    guarded.cluster.start_all().await;
    let cluster = &guarded.cluster;
    cluster.wait_for_leaders(&operator).await;

    assert_eq!(write(&mut plain(cluster, &key).await.unwrap()).await, 0);
    for bits in [256, 512] {
        for (user, password, error) in [
            ("billing", &key, 0),
            ("bootstrap", &guarded.administrator, 0),
            ("other", &other, TOPIC_AUTHORIZATION_FAILED),
        ] {
            let mut connection = scram(cluster, bits, user, password).await.unwrap();
            assert_eq!(write(&mut connection).await, error, "{user}");
        }
        let refused = scram(cluster, bits, "billing", &other).await.err().unwrap();
        assert!(
            refused.contains("not the API key of this name"),
            "{refused}"
        );
        let refused = scram(cluster, bits, "nobody", &key).await.err().unwrap();
        assert!(refused.contains("the name of an API key"), "{refused}");
    }

    bare_token_follows_version_0(cluster, &key).await;

    phase("the first step of SCRAM proves nothing");
    let mut connection = begin(cluster, "SCRAM-SHA-256").await;
    step(&mut connection, "n,,n=billing,r=nonce".to_owned())
        .await
        .unwrap();
    assert_eq!(write(&mut connection).await, SASL_AUTHENTICATION_FAILED);

    phase("a new key with the same name does not continue the connection of the old one");
    let mut connection = scram(cluster, 512, "billing", &key).await.unwrap();
    operator.admin().delete_key("billing").await.unwrap();
    operator.admin().create_key("billing").await.unwrap();
    until("the old key is refused", TIMEOUT, async || {
        (write(&mut connection).await == SASL_AUTHENTICATION_FAILED).then_some(())
    })
    .await;
    assert!(!cluster.nodes()[0].log().contains(&key));
}

/// Goal: both secrets work during an overlap. Its end stops only the connections of the secret that is given up.
#[tokio::test(flavor = "multi_thread")]
async fn rotated_key_works_with_plain_and_scram_until_its_overlap_ends() {
    let guarded = Guarded::start_with(1, &[("listen.kafka", "")]).await;
    let cluster = &guarded.cluster;
    let operator = guarded.client(&guarded.administrator).await.unwrap();
    allow(&operator, "key:billing").await;
    cluster.wait_for_leaders(&operator).await;
    let admin = operator.admin();
    let hour = Duration::from_secs(3_600);
    let old = admin.create_key("billing").await.unwrap();
    let mut with_old = log_in_as_billing(cluster, &old).await;

    phase("a canceled rotation stops the new secret");
    let (lost, _) = admin.rotate_key("billing", hour).await.unwrap();
    let with_lost = log_in_as_billing(cluster, &lost).await;
    admin.cancel_key_rotation("billing").await.unwrap();
    assert_secret_stops(cluster, &lost, with_lost).await;

    phase("a finished rotation stops the old secret");
    let (new, _) = admin.rotate_key("billing", hour).await.unwrap();
    let mut with_new = log_in_as_billing(cluster, &new).await;
    assert_all_write(&mut with_old).await;
    with_old.extend(log_in_as_billing(cluster, &old).await);
    admin.finish_key_rotation("billing").await.unwrap();
    assert_secret_stops(cluster, &old, with_old).await;
    assert_all_write(&mut with_new).await;

    phase("an overlap ends by itself");
    let (newest, _) = admin
        .rotate_key("billing", Duration::from_secs(1))
        .await
        .unwrap();
    let mut with_newest = log_in_as_billing(cluster, &newest).await;
    assert_secret_stops(cluster, &new, with_new).await;
    assert_all_write(&mut with_newest).await;
}

/// A working connection for each mechanism.
async fn log_in_as_billing(cluster: &Cluster, secret: &str) -> Vec<Connection> {
    let mut connections = vec![with_password(cluster, "billing", secret).await.unwrap()];
    for bits in [256, 512] {
        connections.push(scram(cluster, bits, "billing", secret).await.unwrap());
    }
    assert_all_write(&mut connections).await;
    connections
}

async fn assert_all_write(connections: &mut [Connection]) {
    for connection in connections {
        assert_eq!(write(connection).await, 0);
    }
}

async fn assert_secret_stops(cluster: &Cluster, secret: &str, connections: Vec<Connection>) {
    for mut connection in connections {
        until("the open connection is refused", TIMEOUT, async || {
            (write(&mut connection).await == SASL_AUTHENTICATION_FAILED).then_some(())
        })
        .await;
    }
    assert!(with_password(cluster, "billing", secret).await.is_err());
    for bits in [256, 512] {
        assert!(scram(cluster, bits, "billing", secret).await.is_err());
    }
}

/// Goal: a reader that the connection has kept gives no records after its rule is removed.
#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_session_loses_access_with_its_rule() {
    let guarded = Guarded::start_with(1, &[("listen.kafka", "")]).await;
    let operator = guarded.client(&guarded.administrator).await.unwrap();
    allow(&operator, "key:billing").await;
    let admin = operator.admin();
    let rules = || vec!["key:billing consume topic:orders".to_owned()];
    admin
        .change_access_rules(rules(), Vec::new())
        .await
        .unwrap();
    let key = admin.create_key("billing").await.unwrap();
    let mut connection = plain(&guarded.cluster, &key).await.unwrap();
    assert_eq!(write(&mut connection).await, 0);
    let opened = connection.ask(12, &fetch_request((0, 0), &[(0, 1)])).await;
    assert_eq!(opened.responses[0].partitions[0].error_code, 0);

    admin
        .change_access_rules(Vec::new(), rules())
        .await
        .unwrap();
    assert_eq!(write(&mut connection).await, 0);
    let next = fetch_request((opened.session_id, 1), &[]);
    let refused = connection.ask(12, &next).await;
    let partition = &refused.responses[0].partitions[0];
    assert_eq!(partition.error_code, TOPIC_AUTHORIZATION_FAILED);
    assert!(
        partition
            .records
            .as_ref()
            .is_none_or(|bytes| bytes.is_empty())
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_works_with_oauthbearer() {
    let directory = TempDir::with_prefix("flotilla-issuer-").unwrap();
    let certificates = Certificates::make(directory.path(), 1, &[]).await;
    let issuer = Issuer::start(&certificates).await;
    let authority = certificates.authority().display().to_string();
    let issuers = format!(
        "[{{ issuer = {:?}, ca_file = {authority:?} }}]",
        issuer.address()
    );
    let settings = [
        ("auth.issuers", &*issuers),
        ("auth.administrators", "\"token:ops\""),
        ("auth.publish_scope", "\"off\""),
    ];
    let cluster = Cluster::start_with(guarded_settings(&settings)).await;
    allow(
        &crate::security::tokens::client(&cluster, &issuer.token("ops", "")).await,
        "token:billing",
    )
    .await;

    let bearer = async |token: &str| {
        let mut connection = begin(&cluster, "OAUTHBEARER").await;
        step(
            &mut connection,
            format!("n,,\x01auth=Bearer {token}\x01\x01"),
        )
        .await?;
        Ok::<_, String>(write(&mut connection).await)
    };
    assert_eq!(bearer(&issuer.token("billing", "")).await, Ok(0));
    assert_eq!(
        bearer(&issuer.token("other", "")).await,
        Ok(TOPIC_AUTHORIZATION_FAILED)
    );
    assert!(bearer("no.such.token").await.is_err());

    phase("the client learns when its token expires");
    let mut connection = begin(&cluster, "OAUTHBEARER").await;
    let message = format!("n,,\x01auth=Bearer {}\x01\x01", issuer.token("billing", ""));
    let request = wire::SaslAuthenticateRequest::default().with_auth_bytes(message.into());
    assert!(connection.ask(2, &request).await.session_lifetime_ms > 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_certificate_needs_no_sasl() {
    let options = guarded_settings(&[("auth.administrators", "\"certificate:ops\"")]);
    let cluster = Cluster::start_encrypted(options, &["ops", "billing", "other"]).await;
    let operator = Client::connect(ClientConfig {
        tls: Some(cluster.certificates().client(Some("ops"))),
        ..ClientConfig::new(cluster.bootstrap())
    });
    allow(&operator.await.unwrap(), "certificate:billing").await;
    for (shown, error) in [
        (Some("billing"), 0),
        (Some("other"), TOPIC_AUTHORIZATION_FAILED),
        (None, SASL_AUTHENTICATION_FAILED),
    ] {
        let tls = cluster.certificates().client(shown);
        let mut connection =
            Connection::open_with(&cluster.nodes()[0].kafka_address(), Some(&tls)).await;
        assert_eq!(write(&mut connection).await, error, "{shown:?}");
    }
}
