//! The rotation of keys, and access rules in the topics file.

use std::cell::Cell;
use std::time::Duration;

use flotilla_client::{
    Client, ConsumerConfig, ErrorCode, NewTopic, NodeId, OffsetSpec, ProducerRecord,
};
use flotilla_harness::cluster::{CommandOutcome, flotilla};
use flotilla_harness::condition::until;
use tempfile::NamedTempFile;

use super::access::{Guarded, OWN, until_allowed, until_refused};
use crate::support::retries::AdminRetries;
use crate::support::topics::{FIRST, name, publish_with_ids};

const TIMEOUT: Duration = Duration::from_secs(20);
const HOUR: Duration = Duration::from_secs(3_600);

#[tokio::test(flavor = "multi_thread")]
async fn different_bootstrap_keys_are_a_finding() {
    const FINDING: &str = "bootstrap-keys-differ";
    let mut guarded = Guarded::start(3).await;
    assert!(!guarded.findings().await.contains(FINDING));
    guarded.replace_bootstrap_key().await;
    let node = guarded.cluster.node_mut(NodeId::new(3));
    node.kill();
    node.start();
    until("the difference is reported", TIMEOUT, async || {
        guarded.findings().await.contains(FINDING).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_without_authentication_is_critical() {
    let mut guarded = Guarded::start(3).await;
    let node = guarded.cluster.node_mut(NodeId::new(3));
    node.kill();
    node.add_environment("FLOTILLA_AUTH_ENABLED", "off");
    node.add_environment("FLOTILLA_AUTH_BOOTSTRAP_KEY_FILE", "off");
    node.start();
    until("doctor reports it", TIMEOUT, async || {
        let doctor = run(&guarded, &guarded.administrator, "doctor", "").await;
        let is_reported =
            |line: &str| line.starts_with("CRITICAL") && line.contains("auth.enabled");
        doctor.stdout.lines().any(is_reported).then_some(())
    })
    .await;
}

/// Goal: no request fails while a key is rotated, and the old secret then stops, also for a running consumer.
#[tokio::test(flavor = "multi_thread")]
async fn key_is_rotated_under_load() {
    let guarded = Guarded::start(3).await;
    let (root, old) = prepare(&guarded).await;
    let admin = root.admin();
    let client = guarded.client(&old).await.unwrap();
    let mut consumer = client.consumer(ConsumerConfig::default()).unwrap();
    consumer.assign(&name(OWN), FIRST, OffsetSpec::Earliest);
    consumer.poll(1_000).await.unwrap();
    let new = under_load(&guarded, &old, async {
        let (new, end) = admin.rotate_key("shop", HOUR).await.unwrap();
        for number in 0..3 {
            until_allowed(&guarded, number, &new).await;
        }
        assert!(end.is_some());
        assert_eq!(admin.list_keys_with_overlaps().await.unwrap()[0].1, end);
        consumer.poll(1_000).await.unwrap();
        new
    })
    .await;
    under_load(&guarded, &new, async {
        admin.finish_key_rotation("shop").await.unwrap();
        for number in 0..3 {
            until_refused(&guarded, number, &old).await;
        }
    })
    .await;
    let refused = until("the consumer is refused", TIMEOUT, async || {
        publish_with_ids(&root, vec![ProducerRecord::new(name(OWN), "more")]).await;
        consumer.poll(1_000).await.err()
    })
    .await;
    assert_eq!(refused.code(), ErrorCode::Unauthenticated);
}

/// Goal: a repeated rotation does not stop the secret that is in use, and an expired secret does not come back.
#[tokio::test(flavor = "multi_thread")]
async fn rotation_can_be_canceled_only_during_its_overlap() {
    let guarded = Guarded::start(1).await;
    let (_root, old) = prepare(&guarded).await;
    let key = async |command: &str| {
        run(
            &guarded,
            &guarded.administrator,
            &format!("key {command}"),
            "",
        )
        .await
    };
    let lost = key("rotate shop").await.stdout;
    until_allowed(&guarded, 0, lost.trim()).await;
    assert!(key("list").await.stdout.contains("OVERLAP ENDS"));
    assert!(key("rotate shop").await.stderr.contains("two secrets"));
    let canceled = key("rotate shop --cancel -o json").await;
    assert_eq!(canceled.code, Some(0));
    assert_eq!(
        canceled.stdout.trim(),
        r#"{"name":"shop","result":"canceled"}"#
    );
    until_refused(&guarded, 0, lost.trim()).await;
    until_allowed(&guarded, 0, &old).await;
    let new = key("rotate shop --overlap 1s").await.stdout;
    until_refused(&guarded, 0, &old).await;
    assert!(
        key("rotate shop --cancel")
            .await
            .stderr
            .contains("nothing to cancel")
    );
    until_allowed(&guarded, 0, new.trim()).await;
    assert_eq!(key("rotate shop --overlap 0s").await.code, Some(0));
    until_refused(&guarded, 0, new.trim()).await;
    assert!(
        key("rotate bootstrap")
            .await
            .stderr
            .contains("auth.bootstrap_key_file")
    );
}

/// Goal: only a file with rules changes them, and only for a caller that may alter access.
#[tokio::test(flavor = "multi_thread")]
async fn topics_file_declares_rules() {
    let guarded = Guarded::start(1).await;
    let (root, shop) = prepare(&guarded).await;
    let admin = root.admin();
    let succeed = async |command: &str, input: &str| {
        let outcome = run(&guarded, &guarded.administrator, command, input).await;
        assert_eq!(outcome.code, Some(0), "{}", outcome.stderr);
        outcome.stdout
    };
    let file = "topics: []\nrules:\n  - key:shop describe access\n";
    assert_eq!(run(&guarded, &shop, "diff -f -", file).await.code, Some(7));
    assert!(
        succeed("apply -f -", file)
            .await
            .contains("+ create rule key:shop describe access")
    );
    let more = format!("{file}  - key:shop alter access\n");
    assert_eq!(run(&guarded, &shop, "diff -f -", &more).await.code, Some(0));
    assert_eq!(
        run(&guarded, &shop, "apply -f -", &more).await.code,
        Some(7)
    );
    succeed("apply -f - --prune --yes", "topics: []").await;
    assert_eq!(admin.list_access_rules().await.unwrap().len(), 2);
    assert!(!succeed("export", "").await.contains("rules:"));
    let exported = succeed("export --rules", "").await;
    assert!(
        succeed("diff -f - --prune --exit-code", &exported)
            .await
            .contains("2 unchanged")
    );
    let etag = admin.export_with_rules().await.unwrap().exported.etag;
    let command = format!("apply -f - --prune --yes --if-etag {etag}");
    succeed(&command, file).await;
    let stale = run(&guarded, &guarded.administrator, &command, &more).await;
    assert!(stale.stderr.contains("since this etag"), "{}", stale.stderr);
    assert_eq!(
        admin.list_access_rules().await.unwrap(),
        ["key:shop describe access"]
    );
}

/// Goal: a plan points out the revoked rules that lock its caller out, or that let others in.
#[tokio::test(flavor = "multi_thread")]
async fn pruning_warns_of_own_rule_and_of_denials() {
    let guarded = Guarded::start(1).await;
    let (root, shop) = prepare(&guarded).await;
    let own = "key:shop alter access";
    let denial = "key:guest deny-consume topic:ledger";
    let rules = vec![own.to_owned(), denial.to_owned()];
    root.admin()
        .change_access_rules(rules, Vec::new())
        .await
        .unwrap();
    let command = "diff -f - --prune";
    let notes = run(&guarded, &shop, command, "topics: []\nrules: []")
        .await
        .stderr;
    assert!(notes.contains(&format!("your own rule {own}")), "{notes}");
    assert!(notes.contains(&format!("the denial {denial}")), "{notes}");
    let file = format!("topics: []\nrules:\n  - {own}\n  - {denial}\n");
    let kept = run(&guarded, &shop, command, &file).await;
    assert_eq!(kept.code, Some(0), "{}", kept.stderr);
    assert!(!kept.stderr.contains("the file lacks"), "{}", kept.stderr);
}

/// Returns the client of the administrator, and the secret of the key `shop`, which may use one topic.
async fn prepare(guarded: &Guarded) -> (Client, String) {
    let root = guarded.client(&guarded.administrator).await.unwrap();
    let admin = root.admin();
    admin
        .create_topic_retrying(NewTopic::new(name(OWN)).partitions(1))
        .await
        .unwrap();
    let rules = vec![format!("key:shop all topic:{OWN}")];
    admin.change_access_rules(rules, Vec::new()).await.unwrap();
    let key = admin.create_key_retrying("shop").await.unwrap();
    for number in 0..guarded.cluster.nodes().len() {
        until_allowed(guarded, number, &key).await;
    }
    (root, key)
}

/// Publishes through three nodes while `change` runs, and once more afterwards.
async fn under_load<T>(guarded: &Guarded, key: &str, change: impl Future<Output = T>) -> T {
    let is_done = Cell::new(false);
    let load = async {
        let mut is_last = false;
        while !is_last {
            is_last = is_done.get();
            for number in 0..3 {
                assert_eq!(guarded.post(number, OWN, key).await.status, 200);
            }
        }
    };
    let changing = async {
        let result = change.await;
        is_done.set(true);
        result
    };
    tokio::join!(changing, load).0
}

async fn run(guarded: &Guarded, key: &str, command: &str, input: &str) -> CommandOutcome {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(file.path(), key).unwrap();
    let token = format!("--token-file={}", file.path().display());
    let bootstrap = guarded.cluster.bootstrap_argument();
    let mut words = vec![bootstrap.as_str(), token.as_str()];
    words.extend(command.split(' '));
    flotilla(&words, input).await
}
