//! `/v1/cluster`, `/v1/access` and the files of the console.

use flotilla_client::ProducerRecord;
use flotilla_client::admin::{RedriveOptions, SubscriptionRequest};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::{Endpoint, Reply};
use flotilla_harness::http::{HttpRequest, ask, get};
use flotilla_harness::phase::phase;
use serde_json::{Value, json};

use crate::push::delivery::{TIMEOUT, handle, publish, start_cluster, subscription};
use crate::security::access::Guarded;
use crate::support::interfaces::assert_problem;
use crate::support::topics::{create, name};

fn about_dead_letters(cluster: &Value) -> Option<Value> {
    let mut findings = cluster["findings"].as_array()?.iter();
    findings.find(|one| one["code"] == "dead-letters").cloned()
}

/// Goal: dead letters are a finding about their subscription until they are redriven, although their topic keeps them.
#[tokio::test(flavor = "multi_thread")]
async fn a_redrive_ends_the_finding_about_dead_letters() {
    let cluster = start_cluster(1).await;
    let (client, address) = (cluster.client().await, cluster.nodes()[0].http_address());
    create(&client, &name("orders"), 2, 1).await;
    let endpoint =
        Endpoint::start(|_| Reply::With(400, "x-kb-disposition", "dead-letter".into())).await;
    let new = subscription("billing", &name("orders"), &endpoint, &[]);
    client.admin().create_subscription(new).await.unwrap();
    publish(&client, vec![ProducerRecord::new(name("orders"), "{}"); 3]).await;
    let with_waiting = async |count: u64| {
        until("the dead letters are counted", TIMEOUT, async || {
            let body = get(&address, "/v1/cluster").await.unwrap().json();
            (body["dead_letters"][0]["waiting"] == count).then_some(body)
        })
        .await
    };
    let finding = about_dead_letters(&with_waiting(3).await).unwrap();
    assert_eq!(
        finding["subject"],
        json!({ "kind": "subscription", "name": "billing" })
    );
    assert_eq!(
        finding["remedies"][1]["command"],
        "flotilla subscription redrive billing"
    );

    phase("they are redriven");
    endpoint.decide(|_| Reply::Status(200));
    handle(
        &client,
        "billing",
        SubscriptionRequest::Redrive(RedriveOptions::default()),
    )
    .await;
    assert_eq!(about_dead_letters(&with_waiting(0).await), None);
    let partitions = get(&address, "/v1/cluster/partitions?topic=orders&node=1")
        .await
        .unwrap()
        .json();
    let ends = partitions["partitions"].as_array().unwrap().iter();
    assert_eq!(
        ends.map(|one| one["high_watermark"].as_u64().unwrap())
            .sum::<u64>(),
        3
    );
}

/// Goal: the files of the console are public, but a caller sees the cluster only while a rule allows it, cached or not.
#[tokio::test(flavor = "multi_thread")]
async fn console_routes_apply_access_rules() {
    let guarded = Guarded::start(1).await;
    let (root, address) = (
        &guarded.administrator,
        guarded.cluster.nodes()[0].http_address(),
    );
    let key = guarded
        .client(root)
        .await
        .unwrap()
        .admin()
        .create_key("viewer")
        .await
        .unwrap();
    let send = async |key: &str, request: HttpRequest| {
        ask(
            &address,
            &request.header("authorization", format!("Bearer {key}")),
        )
        .await
        .unwrap()
    };
    let change = |verb: &str| {
        let body = json!({ verb: ["key:viewer describe cluster"] });
        HttpRequest::new("PATCH", "/v1/access/rules").body(body.to_string())
    };
    assert_problem(&send(&key, change("grant")).await, 403, "PERMISSION_DENIED");
    assert_eq!(send(root, change("grant")).await.json()["granted"], 1);
    assert_eq!(
        send(&key, HttpRequest::get("/v1/cluster")).await.json()["nodes"][0]["up"],
        true
    );
    assert_eq!(send(root, change("revoke")).await.json()["revoked"], 1);
    for path in [
        "/v1/cluster",
        "/v1/cluster/partitions",
        "/v1/access/rules",
        "/v1/access/keys",
    ] {
        assert_problem(
            &send(&key, HttpRequest::get(path)).await,
            403,
            "PERMISSION_DENIED",
        );
    }
    let test = HttpRequest::post(
        "/v1/access/tests",
        r#"{"action":"describe","resource":"cluster"}"#,
    );
    let tested = send(&key, test).await.json();
    assert_eq!(
        (&tested["principal"], &tested["allowed"]),
        (&json!("key:viewer"), &json!(false))
    );

    phase("a page names its files by relative addresses, and browsers can keep it");
    let page = get(&address, "/console/topics/a.b").await.unwrap();
    assert!(page.text().contains("\"../../console/console.js"));
    assert!(
        !page
            .header("content-security-policy")
            .unwrap()
            .contains("unsafe")
    );
    let again =
        HttpRequest::get("/console/groups/c").header("if-none-match", page.header("etag").unwrap());
    assert_eq!(ask(&address, &again).await.unwrap().status, 304);
    let settings = get(&address, "/console/settings.json")
        .await
        .unwrap()
        .json();
    assert_eq!(settings["authentication"], true);
}
