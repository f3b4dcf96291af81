//! Push delivery: outages of endpoints, poison messages, and the commands with which operators respond to them.

use std::collections::BTreeSet;

use flotilla_client::admin::{SubscriptionPhase, SubscriptionState};
use flotilla_client::{Client, ProducerRecord};
use flotilla_harness::cluster::{Cluster, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::{Endpoint, Received, Reply};
use flotilla_harness::http::{HttpRequest, ask};

use crate::push::delivery::{
    QUICK, TIMEOUT, describe, publish, read, start_cluster, subscription, text, wait_for_state,
};
use crate::support::topics::{create, name};

/// A topic and a subscription with one name, and their endpoint.
struct Hook<'a> {
    cluster: &'a Cluster,
    client: Client,
    name: &'static str,
    endpoint: Endpoint,
}

impl<'a> Hook<'a> {
    async fn start(
        cluster: &'a Cluster,
        hook: &'static str,
        config: &[(&str, &str)],
        decide: impl Fn(&Received) -> Reply + Send + Sync + 'static,
    ) -> Self {
        let (client, endpoint) = (cluster.client().await, Endpoint::start(decide).await);
        create(&client, &name(hook), 1, 1).await;
        let new = subscription(hook, &name(hook), &endpoint, config);
        client.admin().create_subscription(new).await.unwrap();
        Self {
            cluster,
            client,
            name: hook,
            endpoint,
        }
    }

    async fn publish(&self, word: &str, count: usize) {
        let record = |number| ProducerRecord::new(name(self.name), format!("{word} {number}"));
        publish(&self.client, (0..count).map(record).collect()).await;
    }

    async fn letters(&self) -> BTreeSet<String> {
        let letters = read(&self.client, &name(&format!("{}_errors", self.name))).await;
        letters.iter().map(text).collect()
    }

    async fn until(&self, what: &str, is_so: impl AsyncFn(&Self) -> bool) {
        let what = format!("{}: {what}", self.name);
        until(&what, TIMEOUT, async || is_so(self).await.then_some(())).await;
    }

    async fn wait_for_accepted(&self, count: usize) {
        let has_all = async |hook: &Self| hook.endpoint.accepted().len() == count;
        self.until("messages are accepted", has_all).await;
    }

    async fn wait_for_requests(&self, count: usize) {
        let has_all = async |hook: &Self| hook.endpoint.received_count() >= count;
        self.until("requests arrive", has_all).await;
    }

    async fn wait_for_letters(&self, count: usize) {
        let has_all = async |hook: &Self| hook.letters().await.len() == count;
        self.until("dead letters are stored", has_all).await;
    }

    async fn wait_for_phase(&self, phase: SubscriptionPhase, detail: &str) {
        let fits =
            |state: &SubscriptionState| state.phase == phase && state.detail.contains(detail);
        wait_for_state(&self.client, self.name, detail, fits).await;
    }

    /// Runs a command, in which `NAME` stands for the name. Checks its exit code, and returns all that it has printed.
    async fn run(&self, line: &str, code: i32) -> String {
        let (line, bootstrap) = (
            line.replace("NAME", self.name),
            self.cluster.bootstrap_argument(),
        );
        let words: Vec<_> = line.split(' ').chain([bootstrap.as_str()]).collect();
        let outcome = flotilla(&words, "").await;
        let printed = outcome.stdout + &outcome.stderr;
        assert_eq!(outcome.code, Some(code), "{line}: {printed}");
        printed
    }

    async fn assert_prints(&self, line: &str, code: i32, expected: &str) {
        let printed = self.run(line, code).await;
        assert!(printed.contains(expected), "{line}: {printed}");
    }
}

fn refuse_bad(request: &Received) -> Reply {
    let is_bad = request.body.starts_with(b"bad");
    Reply::Status(if is_bad { 500 } else { 200 })
}

/// Goal: messages wait for an endpoint that is down, whatever that looks like, and only poison messages become dead letters.
#[tokio::test(flavor = "multi_thread")]
async fn outages_are_told_from_poison_messages() {
    let cluster = start_cluster(1).await;
    tokio::join!(
        Box::pin(refusing_endpoint_keeps_its_backlog(&cluster)),
        Box::pin(ordered_messages_wait_in_their_order(&cluster)),
        Box::pin(run_of_poison_messages_delays_no_other(&cluster)),
        Box::pin(unsent_message_keeps_its_attempts(&cluster)),
        Box::pin(rate_limit_holds_all_messages(&cluster)),
        Box::pin(gone_endpoint_pauses_the_subscription(&cluster)),
    );
}

async fn refusing_endpoint_keeps_its_backlog(cluster: &Cluster) {
    let config = [("retry_delays_ms", "1000")];
    let hook = Hook::start(cluster, "deploy", &config, |_| Reply::Status(404)).await;
    hook.publish("order", 50).await;
    hook.wait_for_requests(150).await;
    let cause = "the endpoint answered 404";
    hook.wait_for_phase(SubscriptionPhase::BreakerOpen, cause)
        .await;
    assert_eq!(hook.letters().await.len(), 0);
    hook.endpoint.decide(|_| Reply::Status(200));
    hook.wait_for_accepted(50).await;
}

async fn ordered_messages_wait_in_their_order(cluster: &Cluster) {
    let config = [("ordering", "partition"), ("max_attempts", "1")];
    let hook = Hook::start(cluster, "ordered", &config, |_| Reply::Status(500)).await;
    hook.publish("order", 30).await;
    hook.wait_for_phase(SubscriptionPhase::BreakerOpen, "refused")
        .await;
    hook.endpoint.decide(|_| Reply::Status(200));
    hook.wait_for_accepted(21).await;
    assert_eq!(hook.letters().await.len(), 9);
    let accepted = hook.endpoint.received().into_iter();
    let accepted = accepted.filter(Received::is_accepted);
    let offsets = accepted.map(|request| request.header("x-kb-offset").parse::<u64>().unwrap());
    assert!(offsets.is_sorted());
}

async fn run_of_poison_messages_delays_no_other(cluster: &Cluster) {
    let config = [&QUICK[..], &[("max_attempts", "2")]].concat();
    let decide = |request: &Received| match request.body.starts_with(b"later") {
        true => Reply::With(503, "retry-after", "600".to_owned()),
        false => refuse_bad(request),
    };
    let hook = Hook::start(cluster, "poison", &config, decide).await;
    hook.publish("later", 25).await;
    hook.publish("bad", 300).await;
    hook.publish("good", 1).await;
    hook.wait_for_accepted(1).await;
    // The last refusals can have overtaken the first acceptance.
    hook.publish("better", 1).await;
    hook.wait_for_letters(300).await;
    assert!(
        hook.letters()
            .await
            .iter()
            .all(|text| text.starts_with("bad"))
    );
    let received = hook.endpoint.received().into_iter();
    let deferred = received.filter(|request| request.status == Some(503));
    assert_eq!(deferred.count(), 25, "they wait as the endpoint has asked");
}

async fn unsent_message_keeps_its_attempts(cluster: &Cluster) {
    let issuer = Endpoint::start(|_| Reply::Status(500)).await;
    let config = [
        ("max_attempts", "1"),
        ("oauth_token_url", issuer.url()),
        ("oauth_client_secret", "env:FLOTILLA_SECRET_HOOK"),
    ];
    let hook = Hook::start(cluster, "unsent", &config, refuse_bad).await;
    hook.publish("order", 1).await;
    let has_failed = async |_: &Hook<'_>| issuer.received_count() >= 2;
    hook.until("the issuer fails", has_failed).await;
    issuer.decide(|_| Reply::Body(r#"{"access_token":"a","token_type":"Bearer"}"#.to_owned()));
    hook.wait_for_accepted(1).await;
    assert_eq!(hook.endpoint.received()[0].header("x-kb-attempt"), "1");
}

async fn rate_limit_holds_all_messages(cluster: &Cluster) {
    let config = [("format", "cloudevents"), ("max_attempts", "1")];
    let limit = |_: &Received| Reply::With(429, "retry-after", "600".to_owned());
    let hook = Hook::start(cluster, "limited", &config, limit).await;
    hook.publish("first", 1).await;
    hook.wait_for_phase(SubscriptionPhase::BreakerOpen, "no requests until")
        .await;
    hook.publish("more", 5).await;
    wait_for_state(&hook.client, hook.name, "behind", |state| {
        state.lag_messages == 6
    })
    .await;
    assert_eq!(hook.endpoint.received_count(), 1);

    let corrected = Endpoint::accepting().await;
    let line = format!("subscription alter NAME --endpoint {}", corrected.url());
    let printed = hook.run(&line, 0).await;
    assert!(
        printed.contains(corrected.url()) && !printed.contains("max_attempts"),
        "{printed}"
    );
    let has_all = async |_: &Hook<'_>| corrected.accepted().len() == 6;
    hook.until("the new endpoint has all messages", has_all)
        .await;
}

async fn gone_endpoint_pauses_the_subscription(cluster: &Cluster) {
    let config = [("retry_policy", "standard-webhooks"), ("max_attempts", "1")];
    let hook = Hook::start(cluster, "gone", &config, |_| Reply::Status(410)).await;
    hook.publish("order", 1).await;
    hook.wait_for_phase(SubscriptionPhase::Paused, "answered 410")
        .await;
    let is_stored =
        async |hook: &Hook<'_>| describe(&hook.client, hook.name).await.config.is_paused;
    hook.until("the pause is stored", is_stored).await;
    hook.endpoint.decide(|_| Reply::Status(500));
    hook.run("subscription resume NAME", 0).await;
    hook.wait_for_letters(1).await;
    assert_eq!(
        hook.endpoint.received_count(),
        2,
        "max_attempts has an effect"
    );
}

/// Goal: each command does what it prints, or is refused.
#[tokio::test(flavor = "multi_thread")]
async fn commands_report_their_effects() {
    let cluster = start_cluster(1).await;
    tokio::join!(
        Box::pin(rewind_skips_only_on_request(&cluster)),
        Box::pin(skipping_all_refused_messages_ends_the_outage(&cluster)),
        Box::pin(redrive_reports_failures(&cluster)),
        Box::pin(waiting_redrive_blocks_nothing(&cluster)),
        Box::pin(mistakes_are_pointed_out(&cluster)),
    );
}

async fn rewind_skips_only_on_request(cluster: &Cluster) {
    let hook = Hook::start(cluster, "skip", &[("paused", "true")], refuse_bad).await;
    hook.publish("stale", 20).await;
    let to = r#"{"offsets":[{"partition":0,"offset":20}]}"#;
    let request = HttpRequest::post("/v1/subscriptions/skip/rewind", to);
    let address = cluster.nodes()[0].http_address();
    let line = "subscription rewind NAME --to 18";
    let (response, ()) = tokio::join!(
        ask(&address, &request),
        hook.assert_prints(line, 2, "--skip")
    );
    // The response is 202 if the outcome is late.
    assert!(matches!(response.unwrap().status, 400 | 202));
    hook.assert_prints(&format!("{line} --skip"), 0, "18 skipped")
        .await;
    hook.run("subscription resume NAME", 0).await;
    hook.wait_for_accepted(2).await;
    assert!(hook.endpoint.accepted().keys().eq(["stale 18", "stale 19"]));
}

async fn skipping_all_refused_messages_ends_the_outage(cluster: &Cluster) {
    let hook = Hook::start(cluster, "junk", &[], refuse_bad).await;
    hook.publish("bad", 20).await;
    hook.wait_for_phase(SubscriptionPhase::BreakerOpen, "refused")
        .await;
    hook.assert_prints("subscription resume NAME", 0, "was not paused")
        .await;
    hook.assert_prints("subscription rewind NAME --to 15", 2, "15 messages before")
        .await;
    hook.assert_prints("subscription rewind NAME --to 20 --skip", 0, "20 skipped")
        .await;
    hook.wait_for_phase(SubscriptionPhase::Delivering, "").await;
}

async fn redrive_reports_failures(cluster: &Cluster) {
    let hook = Hook::start(cluster, "again", &[("max_attempts", "1")], refuse_bad).await;
    hook.publish("bad", 7).await;
    hook.wait_for_letters(7).await;
    let expected = "0 of 7 messages delivered, 7 failed again";
    hook.assert_prints("subscription redrive NAME", 1, expected)
        .await;
    hook.endpoint.decide(|_| Reply::Status(200));
    let expected = "7 of 7 messages delivered";
    hook.assert_prints("subscription redrive NAME", 0, expected)
        .await;
    hook.assert_prints("subscription redrive NAME --cancel", 2, "no redrive")
        .await;
}

async fn waiting_redrive_blocks_nothing(cluster: &Cluster) {
    let reject = |_: &Received| Reply::With(400, "x-kb-disposition", "dead-letter".to_owned());
    let config = [("retry_delays_ms", "3600000")];
    let hook = Hook::start(cluster, "waits", &config, reject).await;
    hook.publish("bad", 2).await;
    hook.wait_for_letters(2).await;
    hook.endpoint.decide(refuse_bad);
    let first = "subscription redrive NAME --max-messages 1 --no-wait";
    hook.run(first, 0).await;
    hook.wait_for_requests(3).await;
    // It takes over the message that waits.
    hook.run("subscription redrive NAME --no-wait", 0).await;
    hook.wait_for_requests(5).await;
    hook.publish("good", 1).await;
    hook.wait_for_accepted(1).await;
    let line = "subscription rewind NAME --to 2";
    hook.assert_prints(line, 0, "1 messages are delivered again")
        .await;
    let expected = "canceled: 0 of 2 messages delivered, 2 stay";
    hook.assert_prints("subscription redrive NAME --cancel", 0, expected)
        .await;
    let line = "subscription redrive NAME --dry-run";
    hook.assert_prints(line, 0, "would deliver 2").await;
}

async fn mistakes_are_pointed_out(cluster: &Cluster) {
    let config = [("filter", "message.amount > 100")];
    let hook = Hook::start(cluster, "typo", &config, refuse_bad).await;
    let record = ProducerRecord::new(name(hook.name), r#"{"amount":"150.00"}"#);
    publish(&hook.client, vec![record]).await;
    let line = "topic delete NAME_errors --yes";
    hook.assert_prints(line, 2, "delete the subscription first")
        .await;
    let line = "subscription alter NAME --retry-policy standard-webhooks --backoff-min 5s";
    hook.assert_prints(line, 2, "has no effect").await;
    let line = "subscription alter NAME --max-attempts 10";
    hook.assert_prints(line, 0, "unchanged").await;
    let is_explained = async |hook: &Hook<'_>| {
        let printed = hook.run("trace NAME/0/0", 0).await;
        printed.contains("the filter fails for the message")
    };
    hook.until("the trace has the error", is_explained).await;
}
