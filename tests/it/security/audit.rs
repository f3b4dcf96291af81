//! The audit log: `_flotilla.audit`.

use flotilla_client::admin::AccessQuestion;
use flotilla_client::{Client, ErrorCode, NewTopic, NodeId, ProducerRecord, Publication};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::Endpoint;
use flotilla_harness::http::{HttpRequest, ask};
use flotilla_harness::phase::phase;
use serde_json::{Value, json};

use crate::push::delivery::{TIMEOUT, read, subscription};
use crate::security::access::Guarded;
use crate::support::topics::{create, name};

const AUDIT: &str = "_flotilla.audit";

/// The harness turns the audit log off.
pub(super) async fn turn_on(cluster: &mut Cluster) {
    cluster.kill_all();
    for id in 1..=cluster.nodes().len() as u64 {
        let node = cluster.node_mut(NodeId::new(id));
        node.set_environment(&[("FLOTILLA_AUDIT_ENABLED", "on")]);
    }
    cluster.start_all().await;
}

async fn entries(client: &Client) -> Vec<Value> {
    let records = read(client, &name(AUDIT)).await.into_iter();
    let values = records.map(|record| serde_json::from_slice(&record.value.unwrap()).unwrap());
    values.collect()
}

fn summary(entry: &Value) -> String {
    let fields = ["principal", "action", "resource", "outcome"];
    fields.map(|field| entry[field].as_str().unwrap()).join(" ")
}

/// Goal: each change and each refusal is recorded once with its caller, through whichever node and interface it was made. The
/// entries have no secrets, survive the loss of all processes, and cannot be forged.
#[tokio::test(flavor = "multi_thread")]
async fn audit_log_records_each_change_with_its_principal() {
    let mut guarded = Guarded::start(3).await;
    turn_on(&mut guarded.cluster).await;
    let root = guarded.client(&guarded.administrator).await.unwrap();
    let key = root.admin().create_key("ci").await.unwrap();
    let rules = vec![
        "key:ci all topic:*".to_owned(),
        "key:ci all group:*".to_owned(),
    ];
    root.admin()
        .change_access_rules(rules, Vec::new())
        .await
        .unwrap();
    let orders = name("orders");
    create(&root, &orders, 1, 3).await;
    let again = root
        .admin()
        .create_topic(NewTopic::new(orders.clone()))
        .await;
    assert_eq!(again.unwrap_err().code(), ErrorCode::TopicExists);

    phase("another caller uses HTTP at each node");
    for node in guarded.cluster.nodes() {
        let body = json!({ "config": { "retention_ms": format!("{}000000", node.id()) } });
        let request = HttpRequest::new("PATCH", "/v1/topics/orders").body(body.to_string());
        let request = request.header("authorization", format!("Bearer {key}"));
        until(
            "the node knows the key and its rules",
            TIMEOUT,
            async || {
                let listed = HttpRequest::get("/v1/topics/orders")
                    .header("authorization", format!("Bearer {key}"));
                (ask(&node.http_address(), &listed).await.ok()?.status == 200).then_some(())
            },
        )
        .await;
        assert_eq!(
            ask(&node.http_address(), &request).await.unwrap().status,
            200
        );
    }
    let ci = guarded.client(&key).await.unwrap();
    let endpoint = Endpoint::accepting().await;
    let config = [
        ("bearer_token", "env:FLOTILLA_SECRET_UNTOLD"),
        ("paused", "true"),
    ];
    let new = subscription("billing", &orders, &endpoint, &config);
    root.admin().create_subscription(new).await.unwrap();

    phase("a rule for all topics does not allow changing the log");
    let forged = Publication::new(ProducerRecord::new(name(AUDIT), "{}"));
    let refused = ci.publish(vec![forged]).await.remove(0).unwrap_err();
    assert_eq!(refused.code(), ErrorCode::PermissionDenied);
    let refused = ci.admin().delete_topic(&name(AUDIT)).await.unwrap_err();
    assert_eq!(refused.code(), ErrorCode::PermissionDenied);
    for (client, action, is_allowed) in [
        (&ci, "consume", true),
        (&ci, "publish", false),
        (&ci, "delete", false),
        (&root, "publish", false),
        (&root, "delete", true),
    ] {
        let question = AccessQuestion {
            action: action.to_owned(),
            resource: format!("topic:{AUDIT}"),
            ..AccessQuestion::default()
        };
        let response = client.admin().test_access(question).await.unwrap();
        assert_eq!(response.allowed, is_allowed, "{action}: {response:?}");
        assert_eq!(
            response.reason.contains("audit log"),
            !is_allowed,
            "{response:?}"
        );
    }

    phase("all nodes are killed");
    guarded.cluster.kill_all();
    guarded.cluster.start_all().await;
    let entries = entries(&root).await;
    let first = entries[0]["principal"].as_str().unwrap();
    let summaries: Vec<_> = entries
        .iter()
        .map(|one| summary(one).replace(first, "root"))
        .collect();
    assert_eq!(
        summaries,
        [
            "root CreateKey access OK",
            "root ChangeRules access OK",
            "root CreateTopic topic:orders OK",
            "key:ci AlterTopic topic:orders OK",
            "key:ci AlterTopic topic:orders OK",
            "key:ci AlterTopic topic:orders OK",
            "root CreateSubscription group:billing OK",
            "key:ci DeleteTopic topic:_flotilla.audit PERMISSION_DENIED",
        ]
    );
    assert_eq!(entries[4]["node"], 2);
    assert_eq!(entries[4]["details"], json!({ "retention_ms": "2000000" }));
    let text = Value::from(entries).to_string();
    for secret in [&key, "UNTOLD", endpoint.url()] {
        assert!(!text.contains(secret), "{text}");
    }
}
