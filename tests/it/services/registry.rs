//! The registry of services: instances are listed while they renew their leases, whatever happens to the nodes.

use std::time::Duration;

use flotilla_client::{
    Client, ClientError, ErrorCode, InstanceId, NewInstance, ServiceHealth, ServiceQuery,
};
use flotilla_harness::cluster::{Cluster, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::http::{HttpRequest, HttpResponse, ask, get};
use flotilla_harness::phase::phase;
use futures::future::try_join_all;
use serde_json::{Value, json};

use crate::security::access::Guarded;
use crate::services::fixtures::{TIMEOUT, kind};
use crate::support::interfaces::assert_problem;
use crate::support::retries::AdminRetries;

fn instance(service: &str, id: &str, version: &str) -> NewInstance {
    NewInstance::new(kind(service), version).id(InstanceId::parse(id).unwrap())
}

fn code<T>(result: Result<T, ClientError>) -> Option<ErrorCode> {
    result.err().map(|error| error.code())
}

async fn ids(client: &Client, service: &str, range: &str) -> Vec<String> {
    let found = client.services().get(&kind(service), range).await.unwrap();
    found
        .instances
        .iter()
        .map(|one| one.id.to_string())
        .collect()
}

/// Goal: instances are found by their version, a watcher sees each change of them, and a service whose last instance has
/// fallen silent is down until it is deleted.
#[tokio::test(flavor = "multi_thread")]
async fn registry_lists_instances_while_their_leases_last() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let (registry, all) = (client.services(), ServiceQuery::default());
    let empty = registry.list(&all).await.unwrap();
    assert!(empty.services.is_empty());
    assert_eq!(
        code(registry.get(&kind("auth"), "").await),
        Some(ErrorCode::UnknownService)
    );

    let old = instance("auth", "old", "v1.4.2").lease_duration(Duration::from_secs(3));
    let (seen, old) = tokio::join!(
        registry.watch(&all, &empty.etag, TIMEOUT),
        registry.register(old)
    );
    assert_eq!(
        seen.unwrap().services[0].instances[0].description.version,
        "1.4.2"
    );
    let new = registry
        .register(instance("auth", "new", "2.0.0"))
        .await
        .unwrap();
    assert_eq!(ids(&client, "auth", "").await, ["new", "old"]);
    assert_eq!(ids(&client, "auth", "^1.2").await, ["old"]);
    assert_eq!(ids(&client, "auth", ">=1.5, <3").await, ["new"]);

    phase("bad input changes nothing");
    let before = registry.list(&all).await.unwrap();
    for (wrong, expected) in [
        (instance("auth", "new", "2.0.1"), ErrorCode::InstanceExists),
        (
            instance("auth", "more", "latest"),
            ErrorCode::InvalidArgument,
        ),
        (
            instance("auth", "more", "1.0.0").address("x".repeat(3_000)),
            ErrorCode::InvalidArgument,
        ),
        (
            instance("auth", "more", "1.0.0").lease_duration(Duration::ZERO),
            ErrorCode::InvalidArgument,
        ),
    ] {
        assert_eq!(code(registry.register(wrong).await), Some(expected));
    }
    assert_eq!(
        code(registry.get(&kind("auth"), "newest").await),
        Some(ErrorCode::InvalidArgument)
    );
    assert_eq!(
        code(registry.delete(&kind("auth")).await),
        Some(ErrorCode::InstanceExists)
    );
    let short = Duration::from_millis(500);
    assert_eq!(
        registry.watch(&all, &before.etag, short).await.unwrap(),
        before
    );

    phase("an instance reports its health");
    new.report_health(Err("no database".to_owned()));
    let ill = registry.watch(&all, &before.etag, TIMEOUT).await.unwrap();
    assert_eq!(ill.health(), ServiceHealth::Degraded);
    assert_eq!(
        ill.services[0].error().unwrap(),
        "instance new: no database"
    );

    phase("an instance that has lost its lease registers again, with its health");
    registry.release_lease(new.lease()).await.unwrap();
    until("it is back", TIMEOUT, async || {
        let found = registry.get(&kind("auth"), "^2").await.unwrap();
        found.instances.first()?.error.clone()
    })
    .await;

    phase("one leaves, and the other falls silent");
    new.deregister().await.unwrap();
    assert_eq!(ids(&client, "auth", "").await, ["old"]);
    let last = registry.list(&all).await.unwrap();
    drop(old);
    let down = registry.watch(&all, &last.etag, TIMEOUT).await.unwrap();
    assert_eq!(
        (down.health(), down.services[0].instances.len()),
        (ServiceHealth::Down, 0)
    );
    registry.delete(&kind("auth")).await.unwrap();
    assert!(registry.list(&all).await.unwrap().services.is_empty());
}

/// Goal: no live instance is removed when the node that keeps its lease is killed, or when all nodes are.
#[tokio::test(flavor = "multi_thread")]
async fn leases_survive_node_failures() {
    const LEASE: Duration = Duration::from_secs(8);
    let mut cluster = Cluster::start(3).await;
    let registry = cluster.client().await.services();
    // So many types are on all nodes.
    let instances = (0..200).map(|number| {
        let new = instance(
            &format!("type-{}", number % 40),
            &number.to_string(),
            "1.0.0",
        );
        registry.register(new.lease_duration(LEASE))
    });
    let _live = try_join_all(instances).await.unwrap();
    let all = ServiceQuery::default();
    let before = registry.list(&all).await.unwrap();
    // Its expiry shows that a whole lease has passed.
    let silent = instance("silent", "one", "1.0.0").lease_duration(LEASE + Duration::from_secs(1));
    registry.acquire_lease(&silent, None).await.unwrap();

    cluster.kill_all();
    cluster.start_all().await;
    registry.list(&all).await.unwrap();
    let first = cluster.nodes()[0].id();
    cluster.node_mut(first).kill();
    until("the silent instance is gone", TIMEOUT, async || {
        let found = registry.get(&kind("silent"), "").await.ok()?;
        found.instances.is_empty().then_some(())
    })
    .await;
    assert_eq!(
        registry.list(&all).await.unwrap().services[1..],
        before.services
    );
}

async fn send(address: &str, method: &'static str, path: &str, body: &Value) -> HttpResponse {
    let request = HttpRequest::new(method, format!("/broker/services/{path}"));
    let request = request
        .header("content-type", "application/json")
        .body(body.to_string());
    ask(address, &request).await.unwrap()
}

/// Goal: a service in any language takes part over HTTP, and operators see it there and on the command line.
#[tokio::test(flavor = "multi_thread")]
async fn the_registry_is_served_over_http_and_on_the_command_line() {
    let cluster = Cluster::start(1).await;
    let (http, bootstrap) = (
        cluster.nodes()[0].http_address(),
        cluster.bootstrap_argument(),
    );
    let command =
        async |words: &[&str]| flotilla(&[&["service"], words, &[&bootstrap]].concat(), "").await;
    let body = json!({"version": "1.0.0", "address": "10.0.0.7:9000", "lease_ms": 600_000, "metadata": {"zone": "a"}});
    let lease = send(&http, "PUT", "auth/instances/one", &body).await.json();
    assert_problem(
        &send(&http, "PUT", "auth/instances/one", &body).await,
        409,
        "INSTANCE_EXISTS",
    );
    let listed = get(&http, "/broker/services").await.unwrap().json();
    assert_eq!(
        listed["services"][0]["instances"][0]["address"],
        "10.0.0.7:9000"
    );
    assert_eq!(get(&http, "/broker/health").await.unwrap().status, 200);
    let printed: Value =
        serde_json::from_str(&command(&["list", "-o", "json"]).await.stdout).unwrap();
    assert_eq!(printed["services"][0]["type"], "auth");
    assert!(command(&["info", "auth"]).await.stdout.contains("zone=a"));
    assert_eq!(command(&["health"]).await.code, Some(0));

    phase("the only instance is unhealthy");
    let renewal = json!({"registration_id": lease["registration_id"], "error": "no database"});
    let watch = format!(
        "/broker/services?type=auth&known_etag={}",
        listed["etag"].as_str().unwrap()
    );
    let (seen, renewed) = tokio::join!(
        get(&http, &watch),
        send(&http, "POST", "auth/instances/one/renew", &renewal)
    );
    assert_eq!(renewed.status, 204);
    assert_eq!(seen.unwrap().json()["services"][0]["status"], "down");
    let health = get(&http, "/broker/health").await.unwrap();
    assert_eq!(health.status, 503);
    assert_eq!(
        health.json()["services"]["auth"]["error"],
        "instance one: no database"
    );
    let checked = command(&["health"]).await;
    assert!(checked.code == Some(1) && checked.stdout.contains("no database"));

    phase("it is removed");
    let id = lease["registration_id"].as_str().unwrap();
    let removal = HttpRequest::new(
        "DELETE",
        format!("/broker/services/auth/instances/one?registration_id={id}"),
    );
    assert_eq!(ask(&http, &removal).await.unwrap().status, 204);
    assert_problem(
        &send(&http, "POST", "auth/instances/one/renew", &renewal).await,
        404,
        "UNKNOWN_INSTANCE",
    );
    assert_eq!(command(&["delete", "auth"]).await.code, Some(0));
    assert_problem(
        &get(&http, "/broker/services/auth").await.unwrap(),
        404,
        "UNKNOWN_SERVICE",
    );
}

/// Goal: a caller registers and sees only the services that the rules allow.
#[tokio::test(flavor = "multi_thread")]
async fn access_rules_apply_to_services() {
    let guarded = Guarded::start(1).await;
    let operator = guarded.client(&guarded.administrator).await.unwrap();
    let rule = "key:* own service:{name}".to_owned();
    operator
        .admin()
        .change_access_rules(vec![rule], Vec::new())
        .await
        .unwrap();
    let key = operator.admin().create_key_retrying("auth").await.unwrap();
    let registry = guarded.client(&key).await.unwrap().services();
    let _other = operator
        .services()
        .register(instance("profile", "one", "1.0.0"))
        .await
        .unwrap();
    let _own = registry
        .register(instance("auth", "one", "1.0.0"))
        .await
        .unwrap();

    let denied = Some(ErrorCode::PermissionDenied);
    assert_eq!(
        code(registry.register(instance("profile", "two", "1.0.0")).await),
        denied
    );
    assert_eq!(code(registry.get(&kind("profile"), "").await), denied);
    assert_eq!(code(registry.delete(&kind("auth")).await), denied);
    let listed = registry.list(&ServiceQuery::default()).await.unwrap();
    assert!(
        listed
            .services
            .iter()
            .map(|one| &one.service)
            .eq([&kind("auth")])
    );
}
