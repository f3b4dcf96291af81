//! The command line as a person uses it: contexts, completion, a wrong port, typed input.

use std::path::Path;
use std::process::{Output, Stdio};

use flotilla_harness::cluster::{Cluster, ClusterOptions, flotilla_binary};
use tempfile::TempDir;
use tokio::process::Command;

/// Runs a script of bash for a user with this home directory. `flotilla` is in its `PATH`.
async fn bash(home: &Path, script: &str) -> Output {
    let binary = flotilla_binary();
    let mut command = Command::new("bash");
    command
        .args(["-c", script])
        .env_clear()
        .env("HOME", home)
        .env("TERM", "xterm")
        .env(
            "PATH",
            format!("{}:/usr/bin:/bin", binary.parent().unwrap().display()),
        )
        .stdin(Stdio::null());
    command.output().await.unwrap()
}

/// The output of a script that must succeed.
async fn printed(home: &Path, script: &str) -> String {
    let output = bash(home, &format!("set -e; {script}")).await;
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn contexts_select_the_cluster() {
    let (test, live) = tokio::join!(Cluster::start(1), Cluster::start(1));
    let home = TempDir::new().unwrap();
    let home = home.path();
    for (name, cluster) in [("test", &test), ("live", &live)] {
        let address = cluster.nodes()[0].client_address();
        let script = format!(
            "flotilla context set {name} --bootstrap {address}; flotilla --context {name} topic create of-{name}"
        );
        printed(home, &script).await;
    }
    printed(home, "flotilla context use test").await;

    let live_address = live.nodes()[0].client_address();
    for (script, topic) in [
        ("flotilla topic list", "of-test"),
        ("flotilla topic list --context live", "of-live"),
        ("FLOTILLA_CONTEXT=live flotilla topic list", "of-live"),
        (
            &format!("flotilla topic list --bootstrap {live_address}"),
            "of-live",
        ),
        (
            &format!("FLOTILLA_BOOTSTRAP={live_address} flotilla topic list"),
            "of-live",
        ),
        (
            &format!("FLOTILLA_BOOTSTRAP={live_address} flotilla topic list --context test"),
            "of-test",
        ),
    ] {
        let listed = printed(home, script).await;
        assert!(listed.contains(topic), "{script}: {listed}");
    }

    let question = printed(
        home,
        "echo y | script -qec 'flotilla topic delete of-live --context live' /dev/null",
    )
    .await;
    assert!(
        question.contains(&format!("cluster: live ({live_address})")),
        "{question}"
    );
    for variable in ["FLOTILLA_BOOTSTRAP", "FLOTILLA_CONTEXT"] {
        let refused = bash(home, &format!("{variable}= flotilla topic delete of-test")).await;
        assert_eq!(refused.status.code(), Some(2), "{variable}");
    }
    let deleted = bash(
        home,
        "flotilla context delete live; flotilla topic list --context live",
    )
    .await;
    assert_eq!(deleted.status.code(), Some(4));
}

#[tokio::test]
async fn contexts_that_are_saved_together_are_all_kept() {
    let home = TempDir::new().unwrap();
    let script = "for n in $(seq 8); do flotilla context set c$n --bootstrap node$n & done >&2; wait; flotilla context list";
    assert_eq!(
        printed(home.path(), script).await.matches(":7400").count(),
        8
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn bash_completes_commands_names_and_keys() {
    let cluster = Cluster::start(1).await;
    let address = cluster.nodes()[0].client_address();
    let home = TempDir::new().unwrap();
    let home = home.path();
    let setup = format!(
        "export FLOTILLA_BOOTSTRAP={address}; flotilla topic create orders; flotilla topic create prices
         flotilla group reset billing --topic orders --to earliest --yes
         flotilla context set test --bootstrap {address}; touch ~/'my topics.yaml'"
    );
    printed(home, &setup).await;

    // Bash gives a function the words in this form.
    let split_address = address.replace(':', " : ");
    for (words, expected) in [
        ("subscription redr", "redrive"),
        ("--context te", "test"),
        (
            &format!("--bootstrap {split_address} topic describe or"),
            "orders",
        ),
        ("consume --context test orders pr", "prices"),
        ("--context = test group describe bi", "billing"),
        ("--context test scheduled list --topic = pr", "prices"),
        ("topic create orders --config retention_m", "retention_ms="),
        ("--context test topic create or", ""),
        (r"apply --file '~/my\ t'", "~/my topics.yaml"),
        ("--bootstrap 127.0.0.1 : 1 topic describe or", ""),
    ] {
        let script = format!(
            r#"source <(flotilla completions bash); COMP_WORDS=(flotilla {words}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1))
               function=$(complete -p flotilla | sed 's/.*-F //; s/ .*//'); $function flotilla "${{COMP_WORDS[-1]}}" || true
               echo "${{COMPREPLY[*]}}""#
        );
        assert_eq!(printed(home, &script).await.trim(), expected, "{words}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn other_ports_of_a_node_are_named() {
    let cluster = Cluster::start_with(ClusterOptions {
        node_count: 1,
        settings: vec![("listen.kafka", String::new())],
    })
    .await;
    let node = &cluster.nodes()[0];
    let home = TempDir::new().unwrap();
    for (address, protocol) in [
        (node.http_address(), "HTTP"),
        (node.kafka_address(), "Kafka's clients"),
        (node.text_address(), "the text protocol"),
    ] {
        let output = bash(
            home.path(),
            &format!("flotilla topic list --bootstrap {address}"),
        )
        .await;
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(
            errors.contains(&format!("{address} is a port for {protocol}")),
            "{errors}"
        );
        assert_eq!(output.status.code(), Some(3));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn input_that_may_be_typed_gets_no_progress_line() {
    let cluster = Cluster::start(1).await;
    let home = TempDir::new().unwrap();
    let script = format!(
        "export FLOTILLA_BOOTSTRAP={}; flotilla topic create orders --if-not-exists; seq 3 >~/lines",
        cluster.nodes()[0].client_address()
    );
    for (command, has_progress) in [
        ("cat ~/lines | flotilla produce orders --rate 2", false),
        ("flotilla produce orders --rate 2 --file ~/lines", true),
    ] {
        let screen = printed(
            home.path(),
            &format!("{script}; script -qec '{command}' /dev/null"),
        )
        .await;
        assert!(
            screen.contains("3 records acknowledged, 3 bytes"),
            "{screen}"
        );
        assert_eq!(
            screen.contains("\x1b[2K"),
            has_progress,
            "{command}: {screen:?}"
        );
    }
}
