//! Files from common programs can be used with `produce`, and the output of `consume` can be produced again.

use flotilla_harness::cluster::{Cluster, CommandOutcome, flotilla};
use flotilla_harness::http::get;
use flotilla_harness::phase::phase;
use serde_json::Value;

use crate::support::topics::{create, name};

const WITH_ID: &str = r#"{"type":"object","required":["id"]}"#;
const LINE_COUNT: usize = 2_000;
/// Numbers of the invalid lines, starting with 1. Their records have no ID.
const BAD_LINES: [usize; 4] = [2, 700, 701, 2_000];

/// Goal: only the records that do not match the schema of their topic are refused, each with its line number. All
/// others are stored once and in order. The output of `consume` can then be used to copy the topic.
#[tokio::test(flavor = "multi_thread")]
async fn invalid_line_does_not_affect_valid_ones() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    let bootstrap = cluster.bootstrap_argument();
    let run = async |line: &str, input: &str| {
        let mut arguments: Vec<_> = line.split(' ').collect();
        arguments.push(&bootstrap);
        flotilla(&arguments, input).await
    };
    for topic in ["orders", "copy"] {
        create(&client, &name(topic), 1, 1).await;
    }
    let (admin, orders) = (client.admin(), name("orders"));
    let registered = admin.register_schema(&orders, WITH_ID, None);
    registered.await.unwrap();

    phase("produce, with line ends of Windows and a blank last line");
    let is_bad = |line: &usize| BAD_LINES.contains(line);
    let lines = (1..=LINE_COUNT).map(|line| match is_bad(&line) {
        true => format!("{{\"total\":{line}}}\r\n"),
        false => format!("{{\"id\":{line}}}\r\n"),
    });
    let input = format!("\u{feff}{}\r\n", lines.collect::<String>());
    let CommandOutcome {
        code,
        stdout,
        stderr,
    } = run("produce orders --on-error skip -o json", &input).await;
    assert_eq!(code, Some(6), "{stderr}");
    let summary: Value = serde_json::from_str(&stdout).unwrap();
    assert_eq!(summary["records"], LINE_COUNT - BAD_LINES.len());
    assert_eq!(summary["records_failed"], BAD_LINES.len());
    let told: Vec<_> = stderr.lines().collect();
    assert_eq!(told.len(), BAD_LINES.len(), "{stderr}");
    for (told, line) in told.iter().zip(BAD_LINES) {
        assert!(told.contains(&format!("write line {line}: ")), "{told}");
        assert!(told.contains("RECORD_INVALID"), "{told}");
    }

    let metrics = get(&cluster.nodes()[0].http_address(), "/metrics").await;
    let metrics = metrics.unwrap().text();
    let requests = "flotilla_broker_produce_requests_total ";
    let requests = metrics.lines().find_map(|line| line.strip_prefix(requests));
    let requests: u32 = requests.unwrap().parse().unwrap();
    assert!(
        requests <= 20,
        "{requests} requests were needed to leave out the bad records"
    );

    phase("consume");
    let values = run("consume orders", "").await.stdout;
    let good = (1..=LINE_COUNT).filter(|line| !is_bad(line));
    let good: String = good.map(|line| format!("{{\"id\":{line}}}\n")).collect();
    assert!(
        values == good,
        "all good records are there once and in order"
    );

    phase("copy");
    let printed = run("consume orders -o json", "").await.stdout;
    let copied = run("produce copy --format jsonl", &printed).await;
    assert_eq!(copied.code, Some(0), "{}", copied.stderr);
    let copy = run("consume copy -o json", "").await.stdout;
    assert_eq!(copy.replace("\"copy\"", "\"orders\""), printed);
}
