//! State that piles up has an end, and a warning before its limit.

use std::time::Duration;

use flotilla_client::{ErrorCode, NewInstance};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_types::{ServiceType, partition_of_key};
use futures::future::join_all;

use super::archive::command;
use crate::support::topics::{create, name};

const TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread")]
async fn stopped_services_cause_a_finding_and_make_room_for_new_ones() {
    let cluster = Cluster::start(1).await;
    let registry = cluster.client().await.services();
    let of_one_coordinator: Vec<_> = (0..100_000)
        .map(|number| format!("preview-{number}"))
        .filter(|name| partition_of_key(name.as_bytes(), 16).get() == 0)
        .map(|name| ServiceType::parse(&name).unwrap())
        .take(1_010)
        .collect();
    let [running, with_inbox, oldest, others @ ..] = &of_one_coordinator[..] else {
        unreachable!()
    };
    let start = async |service: &ServiceType| {
        let instance = NewInstance::new(service.clone(), "1.0.0");
        registry.register(instance).await.unwrap()
    };
    let run_once = async |service: &ServiceType| start(service).await.deregister().await.unwrap();
    let _running = start(running).await;
    run_once(with_inbox).await;
    let sent = command(&cluster, &format!("service send {with_inbox} greeting 1")).await;
    run_once(oldest).await;

    phase("more types register than the coordinator can hold");
    for services in others.chunks(50) {
        join_all(services.iter().map(&run_once)).await;
    }
    assert!(registry.get(running, "").await.is_ok());
    assert!(registry.get(with_inbox, "").await.is_ok(), "{sent}");
    let evicted = registry.get(oldest, "").await.unwrap_err();
    assert_eq!(evicted.code(), ErrorCode::UnknownService);

    phase("the finding lasts until enough types are deleted");
    let is_reported = async || {
        command(&cluster, "doctor")
            .await
            .contains("of the limit of 1000")
    };
    until("doctor warns", TIMEOUT, async || {
        is_reported().await.then_some(())
    })
    .await;
    for service in &others[750..] {
        registry.delete(service).await.unwrap();
    }
    until("the warning ends", TIMEOUT, async || {
        (!is_reported().await).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deletion_of_a_subscription_names_the_topic_that_stays() {
    let cluster = Cluster::start(1).await;
    create(&cluster.client().await, &name("orders"), 1, 1).await;
    command(&cluster, "subscription create mail --topic orders --pull").await;
    let said = command(&cluster, "subscription delete mail --yes").await;
    assert!(said.contains("topic mail_errors stays"), "{said}");
    assert!(
        command(&cluster, "topic list")
            .await
            .contains("mail_errors")
    );
}
