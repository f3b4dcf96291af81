//! The library for services inside one process: lifecycle, health, messages and the HTTP port, without a cluster.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flotilla_harness::http::get;
use flotilla_services::prometheus::IntCounter;
use flotilla_services::{
    BoxError, Broker, CallError, Config, Context, Json, JsonPayload, LifecycleError, Message,
    RegisterError, Service, async_trait,
};
use parking_lot::Mutex;

use crate::services::fixtures::{Scripted, Seen, kind, message, started};

#[derive(Clone, Default)]
struct Logged {
    name: &'static str,
    version: Option<&'static str>,
    dependencies: &'static [&'static str],
    log: Arc<Mutex<Vec<String>>>,
    is_ill: Arc<AtomicBool>,
}

#[async_trait]
impl Service for Logged {
    fn service_type(&self) -> &str {
        self.name
    }

    fn version(&self) -> &str {
        self.version.unwrap_or("1.0.0")
    }

    fn dependencies(&self) -> &[&str] {
        self.dependencies
    }

    async fn start(&self, _: &Context) -> Result<(), BoxError> {
        assert_ne!(self.name, "broken", "no database");
        self.log.lock().push(format!("start {}", self.name));
        Ok(())
    }

    async fn stop(&self) -> Result<(), BoxError> {
        self.log.lock().push(format!("stop {}", self.name));
        Ok(())
    }

    async fn health(&self) -> Result<(), BoxError> {
        match (self.is_ill.load(Ordering::Relaxed), self.name) {
            (false, _) => Ok(()),
            (true, "hangs") => std::future::pending().await,
            (true, "panics") => panic!("out of order"),
            (true, _) => Err("no database".into()),
        }
    }
}

fn broker_of(template: &Logged, services: &[(&'static str, &'static [&'static str])]) -> Broker {
    let mut config = Config::default();
    config.server.http_port = Some(0);
    let broker = Broker::new(config).unwrap();
    for (name, dependencies) in services {
        broker
            .register_service(Logged {
                name,
                dependencies,
                ..template.clone()
            })
            .unwrap();
    }
    broker
}

/// Goal: services start after their dependencies and stop before them, even if a later one fails to start.
#[tokio::test]
async fn services_start_in_the_order_of_their_dependencies() {
    let template = Logged::default();
    let broker = broker_of(
        &template,
        &[("profile", &["auth"]), ("auth", &["keys"]), ("keys", &[])],
    );
    broker.run_until(async {}).await.unwrap();
    let expected = [
        "start keys",
        "start auth",
        "start profile",
        "stop profile",
        "stop auth",
        "stop keys",
    ];
    assert_eq!(std::mem::take(&mut *template.log.lock()), expected);
    assert_eq!(
        broker.get_service::<Logged>("auth").unwrap().dependencies,
        ["keys"]
    );
    assert!(broker.get_service::<Logged>("mail").is_none());
    assert!(matches!(broker.start().await, Err(LifecycleError::Started)));

    let broker = broker_of(&template, &[("keys", &[]), ("broken", &[]), ("later", &[])]);
    let Err(LifecycleError::Start { service, source }) = broker.start().await else {
        panic!("it has started")
    };
    assert!(service == kind("broken") && source.to_string().contains("no database"));
    assert_eq!(*template.log.lock(), ["start keys", "stop keys"]);
}

/// Goal: each mistake in a set of services is named, and nothing is started.
#[tokio::test]
async fn invalid_set_of_services_is_refused() {
    let template = Logged::default();
    let broker = broker_of(
        &template,
        &[("keys", &[]), ("a", &["b"]), ("b", &["c"]), ("c", &["a"])],
    );
    let register = |name, version| {
        broker.register_service(Logged {
            name,
            version,
            ..Logged::default()
        })
    };
    assert!(matches!(register("a", None), Err(RegisterError::Exists(_))));
    assert!(matches!(
        register("d", Some("latest")),
        Err(RegisterError::Version { .. })
    ));
    assert!(matches!(
        register("a b", None),
        Err(RegisterError::Name { .. })
    ));
    assert!(
        broker
            .start()
            .await
            .unwrap_err()
            .to_string()
            .contains("a -> b -> c -> a")
    );
    let error = broker_of(&template, &[("a", &["absent"])])
        .start()
        .await
        .unwrap_err();
    assert!(matches!(error, LifecycleError::Dependency { .. }));
    assert!(template.log.lock().is_empty());
}

/// Goal: a health check that fails, hangs or panics makes its own service unhealthy and no other, until it recovers.
#[tokio::test]
async fn health_is_reported_per_service() {
    let template = Logged::default();
    let broker = broker_of(
        &template,
        &[("fails", &[]), ("hangs", &[]), ("panics", &[])],
    );
    let counting = |context: &Context| {
        context
            .metrics()
            .register(Box::new(IntCounter::new("own_total", "Own").unwrap()))
            .unwrap()
    };
    broker
        .register_service(Scripted("works", counting))
        .unwrap();
    broker.start().await.unwrap();
    let http = broker.http_address().unwrap().to_string();
    assert_eq!(get(&http, "/health").await.unwrap().status, 200);

    template.is_ill.store(true, Ordering::Relaxed);
    let (health, response, listed) = tokio::join!(
        broker.health_check(),
        get(&http, "/broker/health"),
        get(&http, "/broker/services")
    );
    let error = |name| health[&kind(name)].clone().unwrap_err();
    assert_eq!(error("fails"), "no database");
    assert!(
        error("hangs").contains("has not returned") && error("panics").contains("out of order")
    );
    assert_eq!(health[&kind("works")], Ok(()));
    let response = response.unwrap();
    assert_eq!(
        (
            response.status,
            response.json()["services"]["fails"]["error"].as_str()
        ),
        (503, Some("no database"))
    );
    assert_eq!(listed.unwrap().json()["services"][3]["status"], "ok");
    let metrics = get(&http, "/metrics").await.unwrap().text();
    assert!(
        metrics.contains("own_total 0")
            && metrics.contains("flotilla_instance_healthy{service=\"fails\"} 0"),
        "{metrics}"
    );

    template.is_ill.store(false, Ordering::Relaxed);
    flotilla_harness::condition::until(
        "all are healthy",
        crate::services::fixtures::TIMEOUT,
        async || {
            broker
                .health_check()
                .await
                .values()
                .all(Result::is_ok)
                .then_some(())
        },
    )
    .await;
}

/// Goal: without a cluster, messages arrive in order and before the service stops, and requests get replies.
#[tokio::test]
async fn services_exchange_messages_without_a_cluster() {
    let seen = Seen::default();
    let notes = seen.notes();
    let service = Scripted("profile", move |context: &Context| {
        notes(context);
        context.handle("double", |request: Message| async move {
            Ok(Json(request.parse::<u32>()? * 2))
        });
    });
    let broker = started(Config::default(), service).await;
    assert_eq!(
        broker
            .call(Message::json("profile", "double", &21).unwrap())
            .await
            .unwrap(),
        "42"
    );
    let refused = broker
        .call(message("profile", "double", "many"))
        .await
        .unwrap_err();
    assert_eq!(refused.service_error().unwrap().code, "INVALID_PAYLOAD");
    assert!(matches!(
        broker.send_message(message("mail", "note", "")).await,
        Err(CallError::UnknownService(_))
    ));

    let texts: Vec<_> = (0..5_000).map(|number| number.to_string()).collect();
    broker
        .send_message(message("profile", "unknown", ""))
        .await
        .unwrap();
    broker
        .send_messages(texts.iter().map(|text| message("profile", "note", text)))
        .await
        .unwrap();
    broker.stop().await.unwrap();
    assert_eq!(seen.texts(), texts);
    assert!(matches!(
        broker.send_message(message("profile", "note", "")).await,
        Err(CallError::NotRunning(_))
    ));
}
