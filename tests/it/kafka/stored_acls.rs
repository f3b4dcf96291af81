//! With `auth.kafka_acls`, ACLs and users mean what they do in Kafka. `make test-kafka-acls` compares all requests with Kafka.

use flotilla_client::{ErrorCode, FetchOptions, OffsetSpec, PartitionIndex};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::http::{HttpRequest, ask};
use flotilla_harness::phase::phase;
use flotilla_harness::text::{TextConnection, publication};
use flotilla_types::kafka_acl::Acl;
use kafka_protocol::messages as wire;

use crate::kafka::acls::{
    client_with_certificate, connection_with_certificate, create_orders, delete,
};
use crate::kafka::protocol::{Connection, text, topic_name};
use crate::kafka::security::{guarded_settings, plain, scram, with_password, write};
use crate::kafka::tools::set_password;
use crate::security::access::Guarded;
use crate::support::topics::name;

const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
const CLUSTER_AUTHORIZATION_FAILED: i16 = 31;
const INVALID_REQUEST: i16 = 42;
const KAFKA_ACLS: (&str, &str) = ("auth.kafka_acls", "true");

/// One node with the topic `orders`, and a connection of its administrator.
async fn start(settings: &[(&'static str, &str)]) -> (Guarded, Connection) {
    let guarded = Guarded::start_with(1, &[&[("listen.kafka", "")], settings].concat()).await;
    create_orders(&guarded.client(&guarded.administrator).await.unwrap()).await;
    let connection = plain(&guarded.cluster, &guarded.administrator)
        .await
        .unwrap();
    (guarded, connection)
}

async fn create_key(guarded: &Guarded, name: &str) -> String {
    let operator = guarded.client(&guarded.administrator).await.unwrap();
    operator.admin().create_key(name).await.unwrap()
}

/// Returns the error code of each ACL.
async fn create(connection: &mut Connection, acls: &[&str]) -> Vec<i16> {
    let creations = acls.iter().map(|acl| {
        let acl = Acl::parse(acl).unwrap();
        let fields = acl.fields();
        wire::create_acls_request::AclCreation::default()
            .with_resource_type(fields.resource_type)
            .with_resource_name(text(fields.name))
            .with_resource_pattern_type(fields.pattern_type)
            .with_principal(text(fields.principal))
            .with_host(text(fields.host))
            .with_operation(fields.operation)
            .with_permission_type(fields.permission)
    });
    let request = wire::CreateAclsRequest::default().with_creations(creations.collect());
    let results = connection.ask(3, &request).await.results;
    results.iter().map(|result| result.error_code).collect()
}

async fn add(connection: &mut Connection, acls: &[&str]) {
    assert_eq!(create(connection, acls).await, vec![0; acls.len()]);
}

async fn add_partition(connection: &mut Connection) -> i16 {
    let topic = wire::create_partitions_request::CreatePartitionsTopic::default()
        .with_name(topic_name("orders"))
        .with_count(2)
        .with_assignments(None);
    let request = wire::CreatePartitionsRequest::default()
        .with_topics(vec![topic])
        .with_validate_only(true);
    connection.ask(3, &request).await.results[0].error_code
}

async fn shorten_retention(connection: &mut Connection) -> i16 {
    use wire::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    const TOPIC: i8 = 2;
    let setting = AlterableConfig::default()
        .with_name(text("retention.ms"))
        .with_value(Some(text("60000")));
    let topic = AlterConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text("orders"))
        .with_configs(vec![setting]);
    let request = wire::IncrementalAlterConfigsRequest::default().with_resources(vec![topic]);
    connection.ask(1, &request).await.responses[0].error_code
}

#[tokio::test(flavor = "multi_thread")]
async fn each_operation_allows_its_own_requests() {
    let (guarded, mut ops) = start(&[KAFKA_ACLS]).await;
    let key = create_key(&guarded, "deployer").await;
    let deployer = &mut plain(&guarded.cluster, &key).await.unwrap();
    for (right, expected) in [
        (
            "Alter Topic:orders",
            [0, TOPIC_AUTHORIZATION_FAILED, CLUSTER_AUTHORIZATION_FAILED],
        ),
        (
            "AlterConfigs Topic:ord*",
            [TOPIC_AUTHORIZATION_FAILED, 0, CLUSTER_AUTHORIZATION_FAILED],
        ),
        (
            "Alter Cluster:kafka-cluster",
            [TOPIC_AUTHORIZATION_FAILED, TOPIC_AUTHORIZATION_FAILED, 0],
        ),
    ] {
        add(&mut ops, &[&format!("User:deployer {right}")]).await;
        let errors = [
            add_partition(deployer).await,
            shorten_retention(deployer).await,
            create(deployer, &["User:other Read Topic:orders"]).await[0],
        ];
        assert_eq!(errors, expected, "{right}");
        assert_eq!(delete(&mut ops, "User:deployer").await, ["User:deployer"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_need_their_own_operation_on_other_interfaces() {
    let (guarded, mut ops) = start(&[KAFKA_ACLS]).await;
    let key = create_key(&guarded, "billing").await;
    let admin = guarded.client(&key).await.unwrap().admin();
    for (operation, sees_settings) in [("Write", false), ("DescribeConfigs", true)] {
        add(
            &mut ops,
            &[&format!("User:billing {operation} Topic:orders")],
        )
        .await;
        let topic = admin.describe_topic(&name("orders")).await.unwrap();
        assert!(topic.config.contains_key("max_record_bytes"));
        assert_eq!(topic.config.contains_key("retention_ms"), sees_settings);
        let exported = admin.export_manifest().await.unwrap();
        assert_eq!(exported.manifest.topics.len(), usize::from(sees_settings));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn denial_for_a_host_holds_on_every_interface() {
    let (guarded, mut ops) = start(&[KAFKA_ACLS]).await;
    let key = create_key(&guarded, "billing").await;
    let node = &guarded.cluster.nodes()[0];
    let mut kafka = plain(&guarded.cluster, &key).await.unwrap();
    let grpc = guarded.client(&key).await.unwrap();
    let mut lines = TextConnection::open(&node.text_address()).await.unwrap();
    assert_eq!(lines.ask(format!("AUTH {key}\n")).await.unwrap(), "OK");
    let http = HttpRequest::post("/publish/orders", "paid")
        .header("authorization", format!("Bearer {key}"));
    let mut refusals = async || {
        let fetch = FetchOptions::new(name("orders"), PartitionIndex::new(0), OffsetSpec::Earliest);
        [
            write(&mut kafka).await == TOPIC_AUTHORIZATION_FAILED,
            grpc.fetch(fetch)
                .await
                .is_err_and(|error| error.code() == ErrorCode::PermissionDenied),
            !lines
                .ask(publication("orders", b"paid"))
                .await
                .unwrap()
                .starts_with("OK"),
            ask(&node.http_address(), &http).await.unwrap().status == 403,
        ]
    };
    for (acl, is_refused) in [
        ("User:billing All@192.0.2.1 Topic:orders", true),
        ("User:billing All@127.0.0.0/8 Topic:orders", false),
        ("User:* deny-All@192.0.2.1 Topic:*", false),
        // This one becomes an access rule.
        ("User:key:billing All Topic:orders", false),
        ("User:* deny-All@127.0.0.1 Topic:*", true),
    ] {
        add(&mut ops, &[acl]).await;
        assert_eq!(refusals().await, [is_refused; 4], "after {acl}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn user_keeps_its_name_password_and_acls_through_a_restart() {
    const USER: &str = "ops=1@shop.example";
    let (mut guarded, mut ops) = start(&[KAFKA_ACLS]).await;
    let created = ops.ask(0, &set_password(USER, "pass word", 8_192)).await;
    assert_eq!(created.results[0].error_code, 0, "{created:?}");
    let acl = format!("User:{USER} Write Topic:orders");
    add(&mut ops, &[&acl]).await;
    guarded.cluster.kill_all();
    guarded.cluster.start_all().await;
    let cluster = &guarded.cluster;
    let operator = guarded.client(&guarded.administrator).await.unwrap();
    cluster.wait_for_leaders(&operator).await;
    assert_eq!(operator.admin().list_access_rules().await.unwrap(), [acl]);

    let with_plain = &mut with_password(cluster, USER, "pass word").await.unwrap();
    assert_eq!(write(with_plain).await, 0);
    let with_scram = &mut scram(cluster, 256, &USER.replace('=', "=3D"), "pass word")
        .await
        .unwrap();
    assert_eq!(write(with_scram).await, 0);
    for (user, password) in [(USER, "password"), (USER, ""), ("other", "pass word")] {
        let refusal = with_password(cluster, user, password).await.err().unwrap();
        assert!(refusal.contains("wrong user or password"), "{refusal}");
    }

    phase("a deleted user loses its access");
    operator.admin().delete_key(USER).await.unwrap();
    assert_ne!(write(with_plain).await, 0);
    assert!(with_password(cluster, USER, "pass word").await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn acls_are_translated_without_the_setting() {
    let (guarded, mut ops) = start(&[]).await;
    let acls = [
        "User:a Write Group:g",
        "User:a All Cluster:kafka-cluster",
        "User:a AlterConfigs Topic:orders",
    ];
    assert_eq!(
        create(&mut ops, &acls).await,
        [INVALID_REQUEST, 0, INVALID_REQUEST]
    );
    let operator = guarded.client(&guarded.administrator).await.unwrap();
    assert_eq!(
        operator.admin().list_access_rules().await.unwrap(),
        ["key:a all cluster"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn certificate_has_the_acls_of_its_subject() {
    let options = guarded_settings(&[KAFKA_ACLS, ("auth.administrators", "\"certificate:ops\"")]);
    let cluster = Cluster::start_encrypted(options, &["ops", "billing"]).await;
    create_orders(&client_with_certificate(&cluster, "ops").await).await;
    let ops = &mut connection_with_certificate(&cluster, "ops").await;
    let billing = &mut connection_with_certificate(&cluster, "billing").await;
    for (acl, expected) in [
        (
            "User:billing Write Topic:orders",
            TOPIC_AUTHORIZATION_FAILED,
        ),
        ("User:CN=billing Write Topic:orders", 0),
        (
            "User:CN=billing deny-All Topic:o*",
            TOPIC_AUTHORIZATION_FAILED,
        ),
    ] {
        add(ops, &[acl]).await;
        assert_eq!(write(billing).await, expected, "after {acl}");
    }

    phase("a subject with two common names, as from Active Directory");
    cluster
        .certificates()
        .add_client_with_subject("app", "/DC=shop/CN=ops/CN=app");
    let app = &mut connection_with_certificate(&cluster, "app").await;
    assert_eq!(write(app).await, TOPIC_AUTHORIZATION_FAILED);
    add(ops, &["User:CN=app,CN=ops,DC=shop Write Topic:orders"]).await;
    assert_eq!(write(app).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn port_without_tls_still_needs_credentials() {
    let mut options = guarded_settings(&[
        ("listen.kafka_external", ""),
        ("kafka.external_tls", "false"),
        ("auth.administrators", "\"certificate:ops,key:app\""),
    ]);
    options.settings.retain(|(key, _)| *key != "listen.kafka");
    let cluster = Cluster::start_encrypted(options, &["ops"]).await;
    let operator = client_with_certificate(&cluster, "ops").await;
    create_orders(&operator).await;
    let key = operator.admin().create_key("app").await.unwrap();
    assert_eq!(
        write(&mut scram(&cluster, 512, "app", &key).await.unwrap()).await,
        0
    );
    let stranger = &mut Connection::open(&cluster.nodes()[0].kafka_address()).await;
    assert_ne!(write(stranger).await, 0);
}
