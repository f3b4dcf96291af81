//! Real nodes deliver to axum services with a receiver.

use std::collections::BTreeMap;
use std::future::pending;
use std::path::Path;
use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::routing::post;
use flotilla_client::admin::{NewSubscription, SubscriptionStart};
use flotilla_client::{Client, ConsumerRecord, Publication, TopicName};
use flotilla_harness::cluster::Certificates;
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::{Endpoint, Reply};
use flotilla_harness::http::{HttpRequest, ask};
use flotilla_harness::issuer::Issuer;
use flotilla_harness::phase::phase;
use flotilla_receiver::{AllowedClients, IssuerConfig, Message, Receiver};
use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use crate::push::delivery::{
    QUICK, SECRET, TIMEOUT, delivering_node, header, read, start_cluster, text, wait_for_state,
    work,
};
use crate::support::topics::{create, name};

#[path = "../../../examples/rust/receive.rs"]
#[allow(dead_code, unreachable_pub, reason = "its main function is for cargo")]
mod receive;

const OTHER_SECRET: &str = "whsec_C2FVsBQIhrscChlQIMV+b5sSYspob7oD";

/// Runs services until it is dropped.
#[derive(Default)]
struct Services(JoinSet<()>);

impl Services {
    /// Returns the address of the new service.
    async fn start(&mut self, service: Router) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        self.0
            .spawn(async move { axum::serve(listener, service).await.unwrap() });
        address
    }
}

async fn subscribe(
    client: &Client,
    subscription: &str,
    topic: &TopicName,
    address: &str,
    config: &[(&str, &str)],
) {
    let endpoint = format!("http://{address}/events");
    let mut new = NewSubscription::new(work(subscription), topic.clone(), &endpoint);
    let config = QUICK.iter().chain(config);
    new.config
        .extend(config.map(|&(key, value)| (key.to_owned(), value.to_owned())));
    new.start = SubscriptionStart::Earliest;
    client.admin().create_subscription(new).await.unwrap();
}

async fn publish(client: &Client, topic: &TopicName, id: &str, value: &str) {
    let event = Publication::to(topic.clone(), value.to_owned()).message_id(id);
    client.publish_one(event).await.unwrap();
}

async fn dead_letters(client: &Client, subscription: &str, count: usize) -> Vec<ConsumerRecord> {
    let topic = name(&format!("{subscription}_errors"));
    until("the dead letters are there", TIMEOUT, async || {
        let letters = read(client, &topic).await;
        (letters.len() >= count).then_some(letters)
    })
    .await
}

/// Goal: a service with another secret handles nothing. A service with the right one decides what happens to a message, and
/// handles each message once, even if the delivering node is killed before it has the response.
#[tokio::test(flavor = "multi_thread")]
async fn a_service_handles_each_message_of_its_subscription_once() {
    let mut cluster = start_cluster(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 3, 3).await;
    let mut services = Services::default();
    let signed = [("signing_secrets", "env:FLOTILLA_SECRET_HOOK")];

    phase("a service with another secret refuses the message");
    let stranger = receive::service(OTHER_SECRET).unwrap();
    let stranger = services.start(stranger).await;
    let config = [&signed[..], &[("max_attempts", "2")]].concat();
    subscribe(&client, "stranger", &topic, &stranger, &config).await;
    publish(&client, &topic, "order-1", r#"{"orderId":"1"}"#).await;
    let letters = dead_letters(&client, "stranger", 1).await;
    assert_eq!(header(&letters[0], "dead-letter-status"), "403");
    let reply = header(&letters[0], "dead-letter-answer");
    assert!(reply.starts_with("the signature is not valid"), "{reply}");
    let stranger = work("stranger");
    client.admin().delete_subscription(&stranger).await.unwrap();

    phase("the example accepts an order, and sends anything else to the dead-letter topic at once");
    let example = services.start(receive::service(SECRET).unwrap()).await;
    subscribe(&client, "shipping", &topic, &example, &signed).await;
    publish(&client, &topic, "order-2", "two pairs of shoes").await;
    let letters = dead_letters(&client, "shipping", 1).await;
    assert_eq!(text(&letters[0]), "two pairs of shoes");
    assert_eq!(header(&letters[0], "dead-letter-attempts"), "1");
    let reply = header(&letters[0], "dead-letter-answer");
    assert!(reply.contains("line 1 column"), "{reply}");
    let has_delivered = |state: &_| state_is_done(state, 1);
    wait_for_state(&client, "shipping", "up to date", has_delivered).await;

    phase("a node is killed before it has the response of a service");
    let handled: Arc<Mutex<BTreeMap<String, Vec<u32>>>> = Arc::default();
    let log = Arc::clone(&handled);
    let handle = async move |message: Message| {
        log.lock()
            .entry(message.id)
            .or_default()
            .push(message.attempt);
    };
    let receiver = Receiver::builder()
        .signing_secrets([OTHER_SECRET, SECRET])
        .deduplicate(100);
    let requests = Arc::new(Semaphore::new(0));
    let responses = Arc::clone(&requests);
    // The first response does not leave the service.
    let withhold = from_fn(move |request: Request, next: Next| {
        let responses = Arc::clone(&responses);
        async move {
            let response = next.run(request).await;
            responses.add_permits(1);
            if responses.available_permits() == 1 {
                pending::<()>().await;
            }
            response
        }
    });
    let service = Router::new()
        .route("/events", post(handle))
        .layer(receiver.build().unwrap())
        .layer(withhold);
    let once = name("payments");
    create(&client, &once, 1, 3).await;
    let address = services.start(service).await;
    subscribe(&client, "billing", &once, &address, &signed).await;
    let node = delivering_node(&client, "billing").await;
    publish(&client, &once, "payment-1", "{}").await;
    until("the service has handled the message", TIMEOUT, async || {
        (requests.available_permits() == 1).then_some(())
    })
    .await;
    cluster.node_mut(node).kill();
    publish(&client, &once, "payment-2", "{}").await;
    let has_delivered = |state: &_| state_is_done(state, 2);
    let state = wait_for_state(&client, "billing", "up to date", has_delivered).await;
    assert_ne!(state.node, node);
    let expected = ["payment-1", "payment-2"].map(|id| (id.to_owned(), vec![1]));
    assert_eq!(*handled.lock(), BTreeMap::from(expected));
    assert_eq!(
        requests.available_permits(),
        3,
        "the first message came twice"
    );
}

fn state_is_done(state: &flotilla_client::admin::SubscriptionState, delivered: u64) -> bool {
    state.lag_messages == 0 && state.delivered >= delivered
}

/// Goal: a service accepts messages only with an access token for it, from the clients in its `.kavak/auth`.
#[tokio::test(flavor = "multi_thread")]
async fn a_service_accepts_the_access_tokens_of_its_allowed_clients() {
    let directory = TempDir::with_prefix("flotilla-issuer-").unwrap();
    let certificates = Certificates::make(directory.path(), 1, &[]).await;
    let issuer = Issuer::start(&certificates).await;
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../clients/go/example");
    let allowed = AllowedClients::read(example.join(".kavak/auth/auth.production.yaml")).unwrap();
    let config = IssuerConfig {
        extra_roots_pem: std::fs::read(certificates.authority()).unwrap(),
        ..IssuerConfig::new(issuer.address(), &["kbroker-inbox"])
    };
    let receiver = Receiver::builder()
        .access_tokens(config, "billing", allowed)
        .build()
        .unwrap();
    let service = Router::new()
        .route("/events", post(async |_: Message| ()))
        .layer(receiver);
    let mut services = Services::default();
    let address = services.start(service).await;

    phase("other clients and scopes are refused");
    let stranger = Issuer::start(&certificates).await;
    for (token, status) in [
        (
            issuer.token("kbroker-outbox", "shipping.event-receive"),
            403,
        ),
        (issuer.token("reports", "billing.event-receive"), 403),
        (
            stranger.token("kbroker-outbox", "billing.event-receive"),
            401,
        ),
        (String::new(), 401),
    ] {
        let request = HttpRequest::post("/events", "{}");
        let request = request.header("authorization", format!("Bearer {token}"));
        let response = ask(&address, &request).await.unwrap();
        assert_eq!(response.status, status, "{}", response.text());
    }

    phase("a node gets a token for the service, and delivers");
    let token = issuer.token("kbroker-outbox", "billing.event-receive");
    let tokens = Endpoint::start(move |_| {
        Reply::Body(format!(r#"{{"access_token":"{token}","expires_in":600}}"#))
    })
    .await;
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 1).await;
    let config = [
        ("oauth_token_url", tokens.url()),
        ("oauth_client_secret", "env:FLOTILLA_SECRET_HOOK"),
        ("oauth_scope", "billing.event-receive"),
    ];
    subscribe(&client, "billing", &topic, &address, &config).await;
    publish(&client, &topic, "order-1", "{}").await;
    let has_delivered = |state: &_| state_is_done(state, 1);
    wait_for_state(&client, "billing", "up to date", has_delivered).await;
}
