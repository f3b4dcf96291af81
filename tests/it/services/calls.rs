//! Requests and replies between services, through the cluster and directly, and what operators see of them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use flotilla_client::{NewInstance, TraceParent};
use flotilla_harness::cluster::{Cluster, ClusterOptions, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::http::{HttpRequest, ask, get};
use flotilla_harness::phase::phase;
use flotilla_protocol::v1;
use flotilla_protocol::v1::direct_calls_client::DirectCallsClient;
use flotilla_protocol::v1::direct_calls_server::{DirectCalls, DirectCallsServer};
use flotilla_services::{
    Balancing, BoxError, Broker, CallError, CallOptions, Config, Context, Recipient, Service,
    ServiceChannel, ServiceError, async_trait, current_trace,
};
use tokio::sync::{Semaphore, watch};
use tonic::service::RoutesBuilder;
use tonic::{Code, Request, Response, Status};

use crate::services::fixtures::{
    Scripted, Seen, TIMEOUT, config, id, kind, message, started, text,
};

const TRACE: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

/// `who` replies with the id of the instance and its trace. `relay` calls `who` of the service `back`.
fn responding(context: &Context) {
    let instance = context.instance_id().clone();
    context.handle("who", move |_| {
        std::future::ready(Ok(format!("{instance} {}", current_trace().unwrap())))
    });
    context.handle("refuse", |_| async {
        Err::<(), _>(ServiceError::new("USER_NOT_FOUND", "there is no ada").into())
    });
    let caller = context.clone();
    context.handle("relay", move |_| {
        let caller = caller.clone();
        async move { Ok(caller.call(message("back", "who", "")).await?) }
    });
}

fn with_ports(cluster: &Cluster, instance: &str) -> Config {
    let mut config = config(cluster);
    config.instance_id = Some(id(instance));
    (
        config.server.grpc_port,
        config.server.http_port,
        config.server.accepts_direct_calls,
    ) = (Some(0), Some(0), true);
    config
}

/// Goal: a request gets its reply or the error of the service, in the trace of its caller, in all interfaces. The graph and the
/// metrics show this traffic.
#[tokio::test(flavor = "multi_thread")]
async fn a_request_gets_its_reply() {
    let cluster = Cluster::start(1).await;
    let (http, bootstrap) = (
        cluster.nodes()[0].http_address(),
        cluster.bootstrap_argument(),
    );
    let command =
        async |words: &[&str]| flotilla(&[&["service"], words, &[&bootstrap]].concat(), "").await;
    let _back = started(with_ports(&cluster, "b"), Scripted("back", responding)).await;
    let front = started(with_ports(&cluster, "f"), Scripted("front", responding)).await;

    let request =
        HttpRequest::post("/broker/services/front/calls/relay", "").header("traceparent", TRACE);
    let response = ask(&http, &request).await.unwrap();
    let (trace, sent) = (
        TraceParent::parse(&response.text()[2..]).unwrap(),
        TraceParent::parse(TRACE).unwrap(),
    );
    assert!(response.text().starts_with("b ") && response.header("flotilla-instance") == Some("f"));
    assert!(trace.trace_id == sent.trace_id && trace.span_id != sent.span_id && trace.is_sampled);
    assert!(
        command(&["call", "back", "who"])
            .await
            .stdout
            .starts_with("b 00-")
    );

    phase("errors");
    let refused = front
        .call(message("back", "refuse", "").from(kind("front")))
        .await
        .unwrap_err();
    assert_eq!(
        refused.service_error(),
        Some(&ServiceError::new("USER_NOT_FOUND", "there is no ada"))
    );
    let refused = ask(
        &http,
        &HttpRequest::post("/broker/services/back/calls/other", ""),
    )
    .await
    .unwrap();
    assert_eq!(
        (refused.status, refused.json()["code"].as_str()),
        (502, Some("UNKNOWN_MESSAGE_TYPE"))
    );
    let refused = command(&["call", "back", "refuse"]).await;
    assert!(
        refused.code == Some(1) && refused.stderr.contains("USER_NOT_FOUND"),
        "{refused:?}"
    );
    let late = command(&[
        "call",
        "back",
        "who",
        "--instance",
        "gone",
        "--wait",
        "300ms",
    ])
    .await;
    assert!(
        late.stderr.contains("instance gone is not running"),
        "{late:?}"
    );

    phase("the graph and the metrics");
    assert_eq!(
        ask(
            &http,
            &HttpRequest::post("/broker/services/back/messages/who?from=front", "")
        )
        .await
        .unwrap()
        .status,
        200
    );
    front
        .call_direct(message("back", "who", "").from(kind("front")))
        .await
        .unwrap();
    let mermaid = until("the graph has the direct call", TIMEOUT, async || {
        Some(command(&["graph", "--format", "mermaid"]).await.stdout)
            .filter(|text| text.contains("1 direct call"))
    })
    .await;
    assert!(
        mermaid.contains("s2[\"front\"]") && mermaid.contains("s2 -.->|\"1 message\"| s1"),
        "{mermaid}"
    );
    let dot = get(&http, "/broker/graph?format=dot").await.unwrap().text();
    assert!(
        dot.contains("\"front\" -> \"back\" [label=\"2 calls, 1 failed, "),
        "{dot}"
    );
    assert_eq!(
        get(&http, "/broker/graph").await.unwrap().json()["edges"]
            .as_array()
            .unwrap()
            .len(),
        5
    );
    let metrics = get(&http, "/metrics").await.unwrap().text();
    assert!(
        metrics.contains(r#"flotilla_service_errors_total{from="front",to="back",kind="call"} 1"#),
        "{metrics}"
    );
    let own = get(&front.http_address().unwrap().to_string(), "/metrics")
        .await
        .unwrap()
        .text();
    assert!(own.contains(r#"flotilla_instance_handler_seconds_count{message_type="relay",result="ok",service="front"} 1"#), "{own}");
}

/// Goal: the deadline of a caller ends the handler two services away, and a request whose deadline has passed is not handled.
#[tokio::test(flavor = "multi_thread")]
async fn deadline_is_propagated_with_its_request() {
    let cluster = Cluster::start(1).await;
    let running = Arc::new(Semaphore::new(1));
    let (seen, permits) = (Seen::default(), Arc::clone(&running));
    let hanging = Scripted("back", move |context: &Context| {
        let permits = Arc::clone(&permits);
        context.handle("who", move |_| {
            let permit = Arc::clone(&permits).try_acquire_owned();
            async move {
                let _permit = permit;
                std::future::pending::<Result<(), BoxError>>().await
            }
        });
    });
    let mut patient = config(&cluster);
    (patient.call_timeout, patient.handler_timeout) = (TIMEOUT, 10 * TIMEOUT);
    let back = started(patient.clone(), hanging).await;
    let _front = started(patient, Scripted("front", responding)).await;
    let mut hurried = config(&cluster);
    hurried.call_timeout = Duration::from_secs(2);
    let caller = Broker::new(hurried).unwrap();
    let has_permits = async |count| {
        until("the handler", TIMEOUT / 2, async || {
            (running.available_permits() == count).then_some(())
        })
        .await
    };
    let (late, ()) = tokio::join!(caller.call(message("front", "relay", "")), has_permits(0));
    assert!(late.is_err());
    has_permits(1).await;

    back.stop().await.unwrap();
    let Err(CallError::Timeout {
        source: Some(cause),
        ..
    }) = caller.call(message("back", "note", "late")).await
    else {
        panic!()
    };
    assert!(
        cause.to_string().contains("no instance is running"),
        "{cause}"
    );
    let back = started(config(&cluster), Scripted("back", seen.notes())).await;
    let messages = back.client().unwrap().service_messages();
    until("the inbox is read", TIMEOUT, async || {
        messages
            .inbox_status(&kind("back"))
            .await
            .ok()?
            .filter(|inbox| inbox.waiting == 0)
    })
    .await;
    assert!(seen.texts().is_empty());
}

/// Goal: a call gets its reply although the node on which it waits is killed, and a repeated call is not handled again.
#[tokio::test(flavor = "multi_thread")]
async fn call_survives_the_loss_of_its_node() {
    let mut cluster = Cluster::start(3).await;
    let (calls, mut called) = watch::channel(0);
    let (may_respond, responses) = watch::channel(false);
    let slow = Scripted("back", move |context: &Context| {
        let (calls, responses) = (calls.clone(), responses.clone());
        context.handle("slow", move |_| {
            calls.send_modify(|count| *count += 1);
            let mut responses = responses.clone();
            async move { Ok(responses.wait_for(|may| *may).await.map(|_| "done")?) }
        });
    });
    let _back = started(config(&cluster), slow).await;
    let messages = cluster.client().await.service_messages();
    let request = || messages.call(message("back", "slow", "").id("first"), TIMEOUT);
    let killing = async {
        called.wait_for(|count| *count == 1).await.unwrap();
        let first = cluster.nodes()[0].id();
        cluster.node_mut(first).kill();
        may_respond.send_replace(true);
    };
    assert_eq!(
        tokio::join!(request(), killing).0.unwrap().result.unwrap(),
        "done"
    );
    assert_eq!(request().await.unwrap().result.unwrap(), "done");
    assert_eq!(*called.borrow(), 1);
}

/// A tonic service of the user. It has the API of direct calls, because that is at hand.
#[derive(Clone, Default)]
struct Mounted {
    calls: Arc<AtomicUsize>,
    is_failing: Arc<AtomicBool>,
}

#[async_trait]
impl DirectCalls for Mounted {
    async fn call(
        &self,
        request: Request<v1::DirectCallRequest>,
    ) -> Result<Response<v1::CallServiceResponse>, Status> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        assert!(current_trace().is_some());
        match (
            self.is_failing.load(Ordering::Relaxed),
            request.into_inner().message,
        ) {
            (false, _) => Ok(Response::new(v1::CallServiceResponse::default())),
            (true, None) => Err(Status::unavailable("no database")),
            (true, Some(_)) => std::future::pending().await,
        }
    }
}

#[async_trait]
impl Service for Mounted {
    fn service_type(&self) -> &str {
        "auth"
    }

    async fn start(&self, _: &Context) -> Result<(), BoxError> {
        Ok(())
    }

    fn mount(&self, routes: &mut RoutesBuilder) {
        routes.add_service(DirectCallsServer::new(self.clone()));
    }
}

async fn call(channel: &ServiceChannel, hangs: bool) -> Result<(), Code> {
    let request = v1::DirectCallRequest {
        message: hangs.then(Default::default),
    };
    DirectCallsClient::new(channel.clone())
        .call(request)
        .await
        .map(drop)
        .map_err(|status| status.code())
}

/// Goal: the calls of a tonic client are balanced, retried within a budget, limited in time, and kept from an instance that fails.
#[tokio::test(flavor = "multi_thread")]
async fn direct_calls_avoid_instances_that_fail() {
    let cluster = Cluster::start(1).await;
    let (servers, mut brokers) = ([Mounted::default(), Mounted::default()], Vec::new());
    for (server, name) in servers.iter().zip(["one", "two"]) {
        let mut config = with_ports(&cluster, name);
        (config.server.accepts_direct_calls, config.stop_timeout) =
            (false, Duration::from_millis(100));
        brokers.push(started(config, server.clone()).await);
    }
    let take_counts = || {
        servers
            .each_ref()
            .map(|server| server.calls.swap(0, Ordering::Relaxed))
    };
    let mut options = CallOptions {
        balancing: Balancing::RoundRobin,
        ..CallOptions::default()
    };
    options.breaker.probe_interval = TIMEOUT;
    let channel = |options: &CallOptions| brokers[0].channel("auth", options.clone()).unwrap();
    let successes = async |channel: &ServiceChannel, count| {
        let mut successes = 0;
        for _ in 0..count {
            successes += usize::from(call(channel, false).await.is_ok());
        }
        successes
    };
    let balanced = channel(&options);
    assert_eq!(
        (successes(&balanced, 20).await, take_counts()),
        (20, [10, 10])
    );
    assert_eq!(
        call(
            &channel(&CallOptions {
                version_range: "^2".into(),
                ..options.clone()
            }),
            false
        )
        .await,
        Err(Code::Unavailable)
    );

    phase("one instance fails: its calls are retried until its breaker opens");
    servers[0].is_failing.store(true, Ordering::Relaxed);
    assert_eq!(
        (successes(&balanced, 50).await, take_counts()),
        (50, [8, 50])
    );

    phase(
        "one instance hangs: only idempotent calls are retried, and the others go where less is in flight",
    );
    let hurried = CallOptions {
        attempt_timeout: Some(Duration::from_millis(500)),
        ..options.clone()
    };
    let (once, again) = (
        channel(&hurried),
        channel(&CallOptions {
            is_idempotent: true,
            ..hurried.clone()
        }),
    );
    let mut results = <[_; 4]>::from(tokio::join!(
        call(&once, true),
        call(&once, true),
        call(&again, true),
        call(&again, true)
    ));
    results[..2].sort_by_key(Result::is_ok);
    assert_eq!(
        (results, take_counts()),
        (
            [Err(Code::DeadlineExceeded), Ok(()), Ok(()), Ok(())],
            [2, 3]
        )
    );
    let least = channel(&CallOptions::default());
    tokio::select! {
        () = async { while call(&least, true).await.is_ok() {} } => panic!("it has not hung"),
        () = async {
            until("a call hangs", TIMEOUT, async || (servers[0].calls.load(Ordering::Relaxed) == 1).then_some(())).await;
            take_counts();
            assert_eq!((successes(&least, 10).await, take_counts()), (10, [0, 10]));
        } => {}
    }

    phase("both fail: the budget ends the retries");
    servers[1].is_failing.store(true, Ordering::Relaxed);
    options.breaker.failures = u32::MAX;
    assert_eq!(successes(&channel(&options), 500).await, 0);
    let retries = take_counts().iter().sum::<usize>() - 500;
    assert!((100..400).contains(&retries), "{retries}");
}

/// Goal: handlers are called directly, on a chosen instance or on one that still runs, even while the cluster is down.
#[tokio::test(flavor = "multi_thread")]
async fn direct_calls_need_no_node() {
    let mut cluster = Cluster::start(1).await;
    let one = started(with_ports(&cluster, "one"), Scripted("back", responding)).await;
    let two = started(with_ports(&cluster, "two"), Scripted("back", responding)).await;
    let who = async |recipient| {
        text(
            &one.call_direct(message("back", "who", "").recipient(recipient))
                .await
                .unwrap()[..3],
        )
    };
    assert_eq!(who(Recipient::Instance(id("two"))).await, "two");
    let refused = one
        .call_direct(message("back", "refuse", ""))
        .await
        .unwrap_err();
    assert_eq!(refused.service_error().unwrap().code, "USER_NOT_FOUND");

    cluster.kill_all();
    drop(two);
    until("its port is closed", TIMEOUT, async || {
        one.call_direct(message("back", "who", "").recipient(Recipient::Instance(id("two"))))
            .await
            .err()
    })
    .await;
    for _ in 0..10 {
        assert_eq!(who(Recipient::AnyInstance).await, "one");
    }
}

/// Goal: the cluster checks instances over HTTP, gRPC and TCP, and their health follows the results.
#[tokio::test(flavor = "multi_thread")]
async fn the_cluster_checks_instances() {
    let settings = vec![("outbound.allowed_networks", "\"127.0.0.1\"".to_owned())];
    let cluster = Cluster::start_with(ClusterOptions {
        node_count: 1,
        settings,
    })
    .await;
    let registry = cluster.client().await.services();
    let mut config = Config::default();
    (config.server.grpc_port, config.server.http_port) = (Some(0), Some(0));
    let target = started(config.clone(), Scripted("back", responding)).await;
    let (grpc, http) = (
        target.grpc_address().unwrap(),
        target.http_address().unwrap(),
    );
    let instance = |name: &str, check: &str| {
        NewInstance::new(kind("legacy"), "1.0.0")
            .id(id(name))
            .check(check)
            .lease_duration(Duration::from_secs(4))
    };
    assert!(
        registry
            .register(instance("wrong", "ping://localhost"))
            .await
            .unwrap_err()
            .to_string()
            .contains("invalid check")
    );
    let mut registrations = Vec::new();
    for (name, check) in [
        ("grpc", format!("grpc://{grpc}/back")),
        ("grpc-other", format!("grpc://{grpc}/other")),
        ("http", format!("http://{http}/health")),
        ("http-other", format!("http://{http}/other")),
        ("refused", format!("tcp://127.0.0.2:{}", grpc.port())),
        ("tcp", format!("tcp://{grpc}")),
    ] {
        registrations.push(registry.register(instance(name, &check)).await.unwrap());
    }
    let wait_for_healthy = async |expected: &[&str]| {
        until("these instances are healthy", TIMEOUT, async || {
            let found = registry.get(&kind("legacy"), "").await.ok()?;
            let is_expected = found
                .healthy()
                .map(|one| one.id.as_str())
                .eq(expected.iter().copied());
            let mut errors = found.instances.iter().filter_map(|one| one.error.as_ref());
            let are_checked = errors.all(|error| error.contains("fails"));
            (is_expected && are_checked).then_some(found)
        })
        .await
    };
    let found = wait_for_healthy(&["grpc", "http", "tcp"]).await;
    let errors: Vec<_> = found
        .instances
        .iter()
        .filter_map(|one| one.error.as_deref())
        .collect();
    assert!(
        errors[0].contains("NotFound")
            && errors[1].contains("404")
            && errors[2].contains("allowed_networks"),
        "{errors:?}"
    );

    target.stop().await.unwrap();
    wait_for_healthy(&[]).await;
    (config.server.grpc_port, config.server.http_port) = (Some(grpc.port()), Some(http.port()));
    let _target = started(config, Scripted("back", responding)).await;
    wait_for_healthy(&["grpc", "http", "tcp"]).await;
}
