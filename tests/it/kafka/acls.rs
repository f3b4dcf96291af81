//! An ACL applies to the client that has its name in Kafka, and is listed and deleted as it was written.

use std::time::Duration;

use flotilla_client::{AccessQuestion, Client, ClientConfig, ErrorCode, NewTopic};
use flotilla_harness::cluster::{Certificates, Cluster};
use flotilla_harness::http::{HttpRequest, ask, ask_once};
use flotilla_harness::issuer::Issuer;
use flotilla_harness::phase::phase;
use kafka_protocol::messages as wire;
use kafka_protocol::messages::create_acls_response::AclCreationResult;
use tempfile::TempDir;

use crate::kafka::protocol::{Connection, text};
use crate::kafka::security::{guarded_settings, plain, write};
use crate::security::access::Guarded;
use crate::support::topics::name;

const ANY: i8 = 1;
const DENY: i8 = 2;
const ALLOW: i8 = 3;
const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
const INVALID_REQUEST: i16 = 42;

/// Creates an ACL for writes to `orders`.
async fn create(connection: &mut Connection, user: &str, permission: i8) -> AclCreationResult {
    const TOPIC: i8 = 2;
    const LITERAL: i8 = 3;
    const WRITE: i8 = 4;
    let acl = wire::create_acls_request::AclCreation::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text("orders"))
        .with_resource_pattern_type(LITERAL)
        .with_principal(text(user))
        .with_host(text("*"))
        .with_operation(WRITE)
        .with_permission_type(permission);
    let request = wire::CreateAclsRequest::default().with_creations(vec![acl]);
    connection.ask(3, &request).await.results.remove(0)
}

async fn add(connection: &mut Connection, user: &str, permission: i8) {
    let created = create(connection, user, permission).await;
    assert_eq!(created.error_code, 0, "{created:?}");
}

/// Deletes the ACLs of a user, and returns their principals.
pub(super) async fn delete(connection: &mut Connection, user: &str) -> Vec<String> {
    let filter = wire::delete_acls_request::DeleteAclsFilter::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(Some(text(user)))
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let request = wire::DeleteAclsRequest::default().with_filters(vec![filter]);
    let deleted = connection.ask(3, &request).await;
    let acls = &deleted.filter_results[0].matching_acls;
    acls.iter().map(|acl| acl.principal.to_string()).collect()
}

pub(super) async fn create_orders(operator: &Client) {
    let orders = NewTopic::new(name("orders"));
    operator.admin().create_topic(orders).await.unwrap();
}

pub(super) async fn client_with_certificate(cluster: &Cluster, holder: &str) -> Client {
    let config = ClientConfig {
        tls: Some(cluster.certificates().client(Some(holder))),
        ..ClientConfig::new(cluster.bootstrap())
    };
    Client::connect(config).await.unwrap()
}

pub(super) async fn connection_with_certificate(cluster: &Cluster, holder: &str) -> Connection {
    let tls = cluster.certificates().client(Some(holder));
    Connection::open_with(&cluster.nodes()[0].kafka_address(), Some(&tls)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn acl_applies_to_the_distinguished_name_of_a_certificate() {
    let administrators = "\"certificate:ops,certificate:CN=billing\"";
    let options = guarded_settings(&[("auth.administrators", administrators)]);
    let cluster = Cluster::start_encrypted(options, &["ops", "billing"]).await;
    let operator = client_with_certificate(&cluster, "ops").await;
    create_orders(&operator).await;
    let ops = &mut connection_with_certificate(&cluster, "ops").await;
    let billing = &mut connection_with_certificate(&cluster, "billing").await;

    phase("an allowance needs the whole name");
    for user in ["User:billing", "User:CN=billing,O=Other Shop"] {
        add(ops, user, ALLOW).await;
        assert_eq!(write(billing).await, TOPIC_AUTHORIZATION_FAILED, "{user}");
        assert_eq!(delete(ops, user).await, [user]);
    }
    add(ops, "User:CN=billing", ALLOW).await;
    assert_eq!(write(billing).await, 0);

    phase("the ACL also applies to gRPC");
    let native = client_with_certificate(&cluster, "billing").await.admin();
    let question = AccessQuestion {
        action: "publish".to_owned(),
        resource: "topic:orders".to_owned(),
        ..AccessQuestion::default()
    };
    assert!(native.test_access(question).await.unwrap().allowed);
    let refused = native.list_access_rules().await.unwrap_err();
    assert_eq!(refused.code(), ErrorCode::PermissionDenied);
    assert_eq!(delete(ops, "User:CN=billing").await, ["User:CN=billing"]);

    phase("a denial applies to the whole name and to the common name");
    add(ops, "User:*", ALLOW).await;
    add(ops, "User:CN=billing,O=Other Shop", DENY).await;
    for user in ["User:CN=billing", "User:billing"] {
        add(ops, user, DENY).await;
        assert_eq!(write(billing).await, TOPIC_AUTHORIZATION_FAILED, "{user}");
        assert_eq!(delete(ops, user).await, [user]);
        assert_eq!(write(billing).await, 0, "{user}");
    }

    phase("a name that no certificate has is refused");
    let refused = create(ops, "User:CN=billing, O=Shop", DENY).await;
    assert_eq!(refused.error_code, INVALID_REQUEST);

    phase("an administrator cannot be named that way");
    let certificates = cluster.certificates();
    let tls = certificates.client(Some("ops"));
    let address = cluster.nodes()[0].http_address();
    let request = HttpRequest::get("/v1/cluster");
    let examined = ask_once(&address, Some(&tls), request, Duration::from_secs(30)).await;
    let examined = examined.unwrap().text();
    let finding = "`certificate:CN=billing` in auth.administrators matches nobody";
    assert!(examined.contains(finding), "{examined}");
}

#[tokio::test(flavor = "multi_thread")]
async fn acl_applies_to_the_subject_of_a_token() {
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
    let operator = crate::security::tokens::client(&cluster, &issuer.token("ops", "")).await;
    create_orders(&operator).await;
    let ops = &mut plain(&cluster, &issuer.token("ops", "")).await.unwrap();
    let billing = &mut plain(&cluster, &issuer.token("billing", "")).await.unwrap();

    phase("an allowance for a name that a key can have does not reach the token");
    add(ops, "User:billing", ALLOW).await;
    assert_eq!(write(billing).await, TOPIC_AUTHORIZATION_FAILED);

    phase("a denial does");
    add(ops, "User:token:billing", ALLOW).await;
    add(ops, "User:billing", DENY).await;
    assert_eq!(write(billing).await, TOPIC_AUTHORIZATION_FAILED);
    assert_eq!(delete(ops, "User:billing").await, ["User:billing"; 2]);
    let rules = operator.admin().list_access_rules().await.unwrap();
    assert_eq!(rules, ["token:billing publish topic:orders"]);

    phase("an allowance for any other name is for a token");
    let token = issuer.token("ann@shop.example", "");
    let ann = &mut plain(&cluster, &token).await.unwrap();
    assert_eq!(write(ann).await, TOPIC_AUTHORIZATION_FAILED);
    add(ops, "User:ann@shop.example", ALLOW).await;
    assert_eq!(write(ann).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_names_rules_that_match_nobody() {
    let guarded = Guarded::start_with(1, &[("listen.kafka", "")]).await;
    let operator = guarded.client(&guarded.administrator).await.unwrap();
    create_orders(&operator).await;
    let rules = [
        "key:CN=billing deny-publish topic:orders",
        "key:gone publish topic:orders",
        "token:shop publish topic:orders",
        "certificate:shop publish topic:orders",
    ];
    let admin = operator.admin();
    let granted = admin.change_access_rules(rules.map(str::to_owned).into(), Vec::new());
    granted.await.unwrap();
    let examine = async || {
        let request = HttpRequest::get("/v1/cluster")
            .header("authorization", format!("Bearer {}", guarded.administrator));
        let address = guarded.cluster.nodes()[0].http_address();
        ask(&address, &request).await.unwrap().text()
    };
    let examined = examine().await;
    for expected in rules.iter().chain(&["denial-matches-nobody"]) {
        assert!(examined.contains(expected), "{expected}: {examined}");
    }

    phase("Kafka's tools can delete the rule that an earlier release has stored");
    let ops = &mut plain(&guarded.cluster, &guarded.administrator)
        .await
        .unwrap();
    assert_eq!(delete(ops, "User:CN=billing").await, ["User:CN=billing"]);
}
