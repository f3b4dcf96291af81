//! What an endpoint gets: the ids of messages, their types and attributes, and credentials.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use flotilla_client::admin::{RedriveOptions, SubscriptionRequest};
use flotilla_client::{Client, ErrorCode, TopicName};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::{Endpoint, Received, Reply};
use flotilla_harness::http::{HttpRequest, ask, get};
use flotilla_harness::phase::phase;
use serde_json::Value;

use super::delivery::{TIMEOUT, describe, handle, read, subscription, work};
use super::secrets::{deliver, start_with_key};
use crate::support::topics::{create, name};

/// Goal: an id names one message, requests are what frameworks expect, and credentials arrive without being shown.
#[tokio::test(flavor = "multi_thread")]
async fn requests_have_unique_ids_usual_types_and_credentials() {
    let (cluster, files) = start_with_key().await;
    let (client, http) = (cluster.client().await, cluster.nodes()[0].http_address());
    fs::write(files.path().join("api-key"), "k-17\n").unwrap();
    fs::write(files.path().join("unprefixed"), "c2VjcmV0cw==").unwrap();
    tokio::join!(
        check_ids(&client, &http),
        check_redriven_id(&client),
        check_events(&client, &http),
        check_credentials(&client, &http),
    );
}

async fn subscribe(
    client: &Client,
    topic: &str,
    endpoint: &Endpoint,
    config: &[(&str, &str)],
) -> TopicName {
    let topic = name(topic);
    create(client, &topic, 1, 1).await;
    let new = subscription(topic.as_str(), &topic, endpoint, config);
    client.admin().create_subscription(new).await.unwrap();
    topic
}

async fn wait_for_request(endpoint: &Endpoint, number: usize) -> Received {
    until("the request arrives", TIMEOUT, async || {
        endpoint.received().get(number).cloned()
    })
    .await
}

async fn check_ids(client: &Client, http: &str) {
    phase("similar names and a topic that is created again have other ids");
    let endpoint = Endpoint::accepting().await;
    let dotted = subscribe(client, "shop.orders", &endpoint, &[]).await;
    let topic = subscribe(client, "shop_orders", &endpoint, &[]).await;
    let other = deliver(client, &dotted, "other", &endpoint).await;
    let old = deliver(client, &topic, "old", &endpoint).await;
    client.admin().delete_topic(&topic).await.unwrap();
    create(client, &topic, 1, 1).await;
    let new = deliver(client, &topic, "new", &endpoint).await;
    for header in ["webhook-id", "x-kb-messageid"] {
        let ids = BTreeSet::from([&other, &old, &new].map(|request| request.header(header)));
        assert_eq!(ids.len(), 3, "{ids:?}");
        let trace = async |request: &Received| {
            let path = format!("/v1/trace/{}", request.header(header));
            let response = get(http, &path).await.unwrap();
            serde_json::from_slice::<Value>(&response.body).unwrap()
        };
        let (found, gone) = (trace(&other).await, trace(&old).await);
        assert_eq!(found["messages"][0]["topic"], "shop.orders", "{found}");
        assert!(gone.to_string().contains("created again"), "{gone}");
    }
}

async fn check_redriven_id(client: &Client) {
    phase("a redrive keeps the id");
    let endpoint = Endpoint::start(|request| match request.number {
        0 => Reply::With(422, "x-kb-disposition", "dead-letter".to_owned()),
        _ => Reply::Status(200),
    })
    .await;
    let topic = subscribe(client, "refunds", &endpoint, &[]).await;
    let first = deliver(client, &topic, "refund", &endpoint).await;
    until("it is a dead letter", TIMEOUT, async || {
        read(client, &name("refunds_errors")).await.pop()
    })
    .await;
    handle(
        client,
        "refunds",
        SubscriptionRequest::Redrive(RedriveOptions::default()),
    )
    .await;
    let second = wait_for_request(&endpoint, 1).await;
    for header in ["webhook-id", "x-kb-messageid"] {
        assert_eq!(second.header(header), first.header(header));
    }
}

async fn check_events(client: &Client, http: &str) {
    phase("an event that curl has published keeps its attributes, and is JSON");
    let endpoint = Endpoint::accepting().await;
    let config = [("format", "cloudevents"), ("header_encoding", "ascii")];
    subscribe(client, "events", &endpoint, &config).await;
    let attributes = [
        ("ce-id", "e-1"),
        ("ce-source", "/shop"),
        ("ce-type", "order.paid"),
    ];
    let mut request = HttpRequest::post("/publish/events", r#"{"order":1}"#)
        .header("Content-Type", "application/x-www-form-urlencoded")
        .header("Flotilla-Key", "Zoë")
        .header("Flotilla-Header-Cookie", "session=forged");
    for (name, value) in attributes {
        request = request.header(name, value);
    }
    assert_eq!(ask(http, &request).await.unwrap().status, 200);
    let event = wait_for_request(&endpoint, 0).await;
    let others = [
        ("content-type", "application/json"),
        ("x-kb-key", "Zo%C3%AB"),
        ("x-kb-encoded", "x-kb-key"),
    ];
    for (name, value) in attributes.into_iter().chain(others) {
        assert_eq!(event.header(name), value);
    }
    assert!(!event.headers.contains_key("cookie"));
    let torn = request.header("ce-id", "e-2");
    assert_eq!(ask(http, &torn).await.unwrap().status, 400);
}

async fn check_credentials(client: &Client, http: &str) {
    phase("a login and fixed headers are sent, but not shown");
    let endpoint = Endpoint::accepting().await;
    let config = [
        ("basic_user", "shop"),
        ("basic_password", "open sesame"),
        ("headers", "X-Tenant=acme,X-Api-Key=file:api-key"),
    ];
    let topic = subscribe(client, "billing", &endpoint, &config).await;
    let request = deliver(client, &topic, "", &endpoint).await;
    for (name, value) in [
        ("authorization", "Basic c2hvcDpvcGVuIHNlc2FtZQ=="),
        ("x-api-key", "k-17"),
        ("x-tenant", "acme"),
        ("content-length", "0"),
    ] {
        assert_eq!(request.header(name), value);
    }
    let described = get(http, "/v1/subscriptions/billing").await.unwrap();
    let described: Value = serde_json::from_slice(&described.body).unwrap();
    assert_eq!(described["config"]["basic_password"], "********");
    assert_eq!(
        described["config"]["headers"],
        "X-Api-Key=file:api-key,X-Tenant=********"
    );

    phase("a refusal that repeats credentials does not show them");
    let echo = "wrong key k-17 or password open sesame";
    let refusing = Endpoint::start(move |_| Reply::With(302, "location", echo.to_owned())).await;
    let refused = subscribe(client, "refusing", &refusing, &config).await;
    deliver(client, &refused, "order", &refusing).await;
    let masked = "wrong key ******** or password ********";
    until("the state quotes the response", TIMEOUT, async || {
        let state = describe(client, "refusing").await.state?;
        state.detail.ends_with(masked).then_some(())
    })
    .await;

    phase("a hidden header keeps the secret of its name");
    let (admin, billing) = (client.admin(), work("billing"));
    for (headers, is_accepted) in [
        ("X-Api-Key=first,X-Tenant=********", true),
        ("X-Api-Key=second,X-Tenant=********", true),
        ("X-Tenant=********,X-Zone=********", false),
    ] {
        let set = BTreeMap::from([("headers".to_owned(), headers.to_owned())]);
        let altered = admin.alter_subscription(&billing, set, Vec::new()).await;
        assert_eq!(altered.is_ok(), is_accepted, "{headers}");
    }
    until("the new key is sent", TIMEOUT, async || {
        let body = endpoint.received().len().to_string();
        let request = deliver(client, &topic, &body, &endpoint).await;
        assert_eq!(request.header("x-tenant"), "acme");
        (request.header("x-api-key") == "second").then_some(())
    })
    .await;

    phase("ambiguous signing secrets are refused");
    for secret in ["c2VjcmV0cw==", "whsec_c2VjcmV0cw", "file:unprefixed"] {
        let set = BTreeMap::from([("signing_secrets".to_owned(), secret.to_owned())]);
        let refused = admin
            .alter_subscription(&billing, set, Vec::new())
            .await
            .unwrap_err();
        assert_eq!(refused.code(), ErrorCode::ConfigInvalid, "{refused}");
        assert!(!refused.to_string().contains("c2VjcmV0cw"), "{refused}");
    }
}
