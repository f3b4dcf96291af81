//! Push delivery: the rate after an outage of the endpoint.

use std::time::Duration;

use flotilla_client::ProducerRecord;
use flotilla_client::admin::{SubscriptionPhase, SubscriptionState};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::{Endpoint, Reply};
use flotilla_harness::phase::phase;
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::push::delivery::{
    QUICK, TIMEOUT, describe, publish, start_cluster, subscription, wait_for_state,
};
use crate::support::topics::{create, name};

/// Messages per second.
const RATE: usize = 60;
const USUAL_COUNT: usize = 12 * RATE;
/// Messages that wait for the endpoint.
const MISSED_COUNT: usize = 5 * RATE;

/// Goal: an endpoint that returns after an outage is not overloaded by the messages that have waited for it.
#[tokio::test(flavor = "multi_thread")]
async fn delivery_rate_is_limited_after_an_outage() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 1).await;
    let endpoint = Endpoint::accepting().await;
    let config = [&QUICK[..], &[("max_attempts", "1000")]].concat();
    let new = subscription("billing", &topic, &endpoint, &config);
    client.admin().create_subscription(new).await.unwrap();

    phase("messages arrive all the time");
    let publishing = tokio::spawn({
        let client = client.clone();
        async move {
            let mut ticks = interval(Duration::from_millis(100));
            ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
            loop {
                ticks.tick().await;
                let records = (0..RATE / 10).map(|_| ProducerRecord::new(topic.clone(), "message"));
                publish(&client, records.collect()).await;
            }
        }
    });
    until("the usual rate is known", TIMEOUT, async || {
        (endpoint.received_count() >= USUAL_COUNT).then_some(())
    })
    .await;

    phase("the endpoint is down");
    endpoint.decide(|_| Reply::Status(503));
    let down_at = Instant::now();
    let is_down = |state: &SubscriptionState| {
        state.phase == SubscriptionPhase::BreakerOpen && state.lag_messages >= MISSED_COUNT as u64
    };
    wait_for_state(&client, "billing", "down", is_down).await;

    phase("it is back");
    endpoint.decide(|_| Reply::Status(200));
    let back_at = Instant::now();
    until("billing has caught up", 2 * TIMEOUT, async || {
        let state = describe(&client, "billing").await.state?;
        let is_delivering = state.phase == SubscriptionPhase::Delivering;
        (is_delivering && state.lag_messages < RATE as u64).then_some(())
    })
    .await;
    let took = back_at.elapsed();
    publishing.abort();

    let part = Duration::from_secs(3);
    let before = endpoint.highest_rate(..down_at, part);
    let after = endpoint.highest_rate(back_at.., part);
    phase(format_args!(
        "{before:.0} per second before, up to {after:.0} after, caught up after {took:?}"
    ));
    // More than the exact limit, because tests share the machine.
    assert!(
        after <= 1.75 * before,
        "{after} instead of {before} per second"
    );
    assert!(after >= 1.2 * RATE as f64, "{after}: it does not catch up");
}
