//! Who may use a queue, and who owns one that a share consumer has created.

use std::time::Duration;

use flotilla_client::ErrorCode;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;

use super::share_groups::{ACCEPT, Member};
use super::worker::{Worker, new_queue, options, publish_jobs};
use crate::kafka::security::plain;
use crate::push::delivery::{TIMEOUT, describe, work};
use crate::security::access::Guarded;
use crate::support::topics::{create, name};

const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
const GROUP_AUTHORIZATION_FAILED: i16 = 30;

#[tokio::test(flavor = "multi_thread")]
async fn workers_need_the_queue_and_its_topic_at_each_call() {
    let guarded = Guarded::start_with(1, &[("listen.kafka", "")]).await;
    let operator = guarded.client(&guarded.administrator).await.unwrap();
    let admin = operator.admin();
    let change = async |grant: &[&str], revoke: &[&str]| {
        let owned = |rules: &[&str]| rules.iter().map(|rule| (*rule).to_owned()).collect();
        admin
            .change_access_rules(owned(grant), owned(revoke))
            .await
            .unwrap();
    };
    create(&operator, &name("jobs"), 1, 1).await;
    publish_jobs(&operator, &["a1"]).await;
    admin
        .create_subscription(new_queue("work", &[]))
        .await
        .unwrap();
    let first = admin.create_key("first").await.unwrap();
    let second = admin.create_key("second").await.unwrap();
    let team = guarded.client(&first).await.unwrap();
    let worker = Worker {
        queue: team.queue(work("work")),
    };
    let join = async |key: &str| {
        Member::join(plain(&guarded.cluster, key).await.unwrap(), "workers").await
    };
    let refusal = async |queue: &str| {
        team.queue(work(queue))
            .receive(&options(1, Duration::ZERO))
            .await
            .unwrap_err()
            .code()
    };

    change(&["key:first consume group:work"], &[]).await;
    assert_eq!(
        [refusal("work").await, refusal("unknown").await],
        [ErrorCode::PermissionDenied; 2]
    );
    assert_eq!(join(&first).await.err(), Some(GROUP_AUTHORIZATION_FAILED));
    change(
        &[
            "key:first consume topic:jobs",
            "key:second consume group:workers",
        ],
        &[],
    )
    .await;
    assert_eq!(join(&second).await.err(), Some(TOPIC_AUTHORIZATION_FAILED));
    let [message] = worker.expect([("a1", 1)]).await;

    phase("a queue cannot take the members of another team's group");
    change(&["key:first alter group:mine"], &[]).await;
    let taken = team
        .admin()
        .create_subscription(new_queue("mine", &[("share_group", "workers")]))
        .await;
    assert_eq!(taken.unwrap_err().code(), ErrorCode::PermissionDenied);

    phase("the next member replaces an owner that has lost its access");
    change(
        &[
            "key:first consume group:workers",
            "key:second consume topic:jobs",
        ],
        &[],
    )
    .await;
    join(&first).await.unwrap();
    assert_eq!(
        describe(&operator, "workers.jobs").await.creator,
        "key:first"
    );
    change(&["key:first deny-consume group:workers.jobs"], &[]).await;
    assert_eq!(refusal("workers.jobs").await, ErrorCode::PermissionDenied);
    let queue = team.queue(work("work"));
    let renewal = [message.renew()];
    let waiting = tokio::spawn(async move {
        queue
            .settle_and_receive(&renewal, &options(1, TIMEOUT))
            .await
    });
    until("the call waits", TIMEOUT, async || {
        let workers = operator.queue(work("work")).describe().await.ok()?.workers;
        (workers.iter().any(|worker| worker.waiting_calls > 0)).then_some(())
    })
    .await;
    change(&[], &["key:first consume topic:jobs"]).await;
    assert_eq!(
        worker
            .queue
            .settle(&[message.accept()])
            .await
            .unwrap_err()
            .code(),
        ErrorCode::PermissionDenied
    );
    let mut member = until("the other member joins", TIMEOUT, async || {
        join(&second).await.ok()
    })
    .await;
    publish_jobs(&operator, &["b1"]).await;
    member.expect(&[(1, 1)]).await;
    assert_eq!(
        describe(&operator, "workers.jobs").await.creator,
        "key:second"
    );

    phase("a call that was waiting does not get the message either");
    let refused = waiting.await.unwrap().unwrap_err();
    assert_eq!(refused.code(), ErrorCode::PermissionDenied);
    assert!(!refused.is_definite(), "its renewal was applied");
    let queue = operator.queue(work("work"));
    Worker { queue }.expect([("b1", 1)]).await;

    phase("an open share session loses its rights too");
    change(&[], &["key:second consume topic:jobs"]).await;
    assert_eq!(
        member.acknowledge(1, 1, &[ACCEPT]).await,
        TOPIC_AUTHORIZATION_FAILED
    );
    publish_jobs(&operator, &["c1"]).await;
    let fetched = member.fetch().await;
    let partition = &fetched.responses[0].partitions[0];
    assert_ne!(partition.error_code, 0, "{fetched:?}");
    assert!(partition.acquired_records.is_empty(), "{fetched:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn acl_for_other_groups_does_not_deny_the_queue_of_a_share_group() {
    let guarded =
        Guarded::start_with(1, &[("listen.kafka", ""), ("auth.kafka_acls", "true")]).await;
    let operator = guarded.client(&guarded.administrator).await.unwrap();
    create(&operator, &name("jobs"), 1, 1).await;
    let admin = operator.admin();
    let key = admin.create_key("shop").await.unwrap();
    let acls = [
        "Read Topic:jobs",
        "Read Group:shop",
        "deny-All Group:shop.*",
    ];
    let acls = acls.map(|acl| format!("User:shop {acl}"));
    admin
        .change_access_rules(acls.to_vec(), Vec::new())
        .await
        .unwrap();
    let connection = plain(&guarded.cluster, &key).await.unwrap();
    let mut member = Member::join(connection, "shop").await.unwrap();
    publish_jobs(&operator, &["a1"]).await;
    member.expect(&[(0, 1)]).await;
}
