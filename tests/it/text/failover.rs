//! Nodes are killed while clients send records over the text protocol.

use std::collections::BTreeMap;

use flotilla_harness::cluster::Cluster;
use flotilla_harness::phase::phase;
use flotilla_harness::replicas::wait_for_leader;
use flotilla_harness::text::{TextConnection, publication, publication_with};
use tokio::sync::watch;

use crate::support::interfaces::{places, values};
use crate::support::topics::{FIRST, create, name};

const RECORDS: usize = 3_000;

fn offset_of(line: &str) -> Option<u64> {
    line.strip_prefix("OK ")?.parse().ok()
}

/// Goal: the leader is killed while a client sends pipelined records. The responses arrive in order, each record with
/// an `OK` is stored once, and the records keep their order.
#[tokio::test(flavor = "multi_thread")]
async fn leader_kill_loses_and_duplicates_no_pipelined_record() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 3).await;
    let leader = wait_for_leader(&client, &topic, FIRST).await;
    let other = cluster.nodes().iter().find(|node| node.id() != leader);
    let address = other.unwrap().text_address();
    let TextConnection {
        mut reader,
        mut writer,
    } = TextConnection::open(&address).await.unwrap();
    let sending = async {
        for number in 0..RECORDS {
            let payload = format!("{number:05}");
            let bytes = publication("orders", payload.as_bytes());
            writer.write(bytes).await.unwrap();
        }
    };
    let (responded, mut progress) = watch::channel(0);
    let reading = async {
        let mut lines = Vec::new();
        for count in 1..=RECORDS {
            lines.push(reader.line().await.unwrap());
            responded.send_replace(count);
        }
        lines
    };
    let killing = async {
        progress
            .wait_for(|count| *count >= RECORDS / 3)
            .await
            .unwrap();
        phase(format_args!("kill the leader, node {leader}"));
        cluster.node_mut(leader).kill();
    };
    let ((), lines, ()) = tokio::join!(sending, reading, killing);
    cluster.start_all().await;

    let mut found = places(&client, &topic, 1).await;
    let mut refused = 0;
    for (number, line) in lines.iter().enumerate() {
        let place_found = found.remove(&format!("{number:05}"));
        match offset_of(line) {
            Some(offset) => assert_eq!(place_found, Some((0, offset)), "{number} is lost"),
            None => {
                assert!(line.starts_with("ERR "), "{line}");
                phase(line);
                refused += 1;
            }
        }
    }
    assert!(found.is_empty(), "nobody has sent {found:?}");
    assert_eq!(
        refused, 0,
        "the node tries for longer than a failover takes"
    );
    assert!(values(&client, &topic, FIRST).await.is_sorted());
}

/// Goal: the node that a client is connected to is killed. The client sends the unacknowledged records again through
/// another node, with the same message IDs, and every record is stored once.
#[tokio::test(flavor = "multi_thread")]
async fn records_resent_after_a_node_kill_are_stored_once() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = name("orders");
    create(&client, &topic, 1, 3).await;
    let victim = cluster.nodes()[0].id();
    let TextConnection {
        mut reader,
        mut writer,
    } = TextConnection::open(&cluster.node(victim).text_address())
        .await
        .unwrap();
    let message = |number: usize| {
        let payload = format!("{number:05}");
        let words = format!(" id=message-{number}");
        publication_with("orders", payload.as_bytes(), &words)
    };
    let (responded, mut progress) = watch::channel(0);
    let sending = async {
        for number in 0..RECORDS {
            if writer.write(message(number)).await.is_err() {
                return;
            }
        }
    };
    let reading = async {
        let mut offsets = Vec::new();
        while let Ok(line) = reader.line().await {
            offsets.push(offset_of(&line).unwrap_or_else(|| panic!("{line}")));
            responded.send_replace(offsets.len());
        }
        offsets
    };
    let killing = async {
        progress.wait_for(|count| *count >= 200).await.unwrap();
        phase(format_args!("kill node {victim} in the middle"));
        cluster.node_mut(victim).kill();
    };
    let ((), mut offsets, ()) = tokio::join!(sending, reading, killing);
    phase(format_args!(
        "{} were answered, the others come again",
        offsets.len()
    ));
    assert!(offsets.len() < RECORDS);
    let other = cluster.nodes().iter().find(|node| node.id() != victim);
    let TextConnection {
        mut reader,
        mut writer,
    } = TextConnection::open(&other.unwrap().text_address())
        .await
        .unwrap();
    let pending = offsets.len()..RECORDS;
    let sending = async {
        for number in pending.clone() {
            writer.write(message(number)).await.unwrap();
        }
    };
    let reading = async {
        for _ in pending.clone() {
            let line = reader.line().await.unwrap();
            offsets.push(offset_of(&line).unwrap_or_else(|| panic!("{line}")));
        }
    };
    tokio::join!(sending, reading);
    let expected: BTreeMap<_, _> = (0..RECORDS)
        .map(|number| (format!("{number:05}"), (0, offsets[number])))
        .collect();
    assert_eq!(places(&client, &topic, 1).await, expected);
    assert!(values(&client, &topic, FIRST).await.is_sorted());
}
