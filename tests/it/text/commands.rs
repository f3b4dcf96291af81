//! The text protocol of a running cluster, used through a plain TCP connection.

use std::collections::BTreeSet;

use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::http::{HttpRequest, ask};
use flotilla_harness::phase::phase;
use flotilla_harness::text::{TextConnection, publication, publication_with};

use crate::support::interfaces::{place, places, values};
use crate::support::topics::{FIRST, create, name};

const ORDER: &str = r#"{"order_id":101}"#;

async fn open(cluster: &Cluster, number: usize) -> TextConnection {
    let address = cluster.nodes()[number].text_address();
    TextConnection::open(&address).await.unwrap()
}

/// Goal: the example from the protocol description works, with its wrong payload size and with the correct one.
/// Records that were published through one node can be fetched from another.
#[tokio::test(flavor = "multi_thread")]
async fn an_order_is_published_and_fetched_as_in_the_example() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let mut producer = open(&cluster, 0).await;

    phase("16 bytes, to a topic that nobody has created");
    let response = producer.ask(format!("PUB orders 16\r\n{ORDER}")).await;
    assert_eq!(response.unwrap(), "OK 0");
    let topic = client
        .admin()
        .describe_topic(&name("orders"))
        .await
        .unwrap();
    assert_eq!(topic.partitions.len(), 1);
    assert_eq!(topic.config["retention_ms"], "-1");
    for number in 0..3 {
        let mut consumer = open(&cluster, number).await;
        consumer.writer.write("FETCH orders 0\r\n").await.unwrap();
        let record = consumer.reader.record().await.unwrap();
        assert_eq!(record, (0, ORDER.as_bytes().to_vec()));
        // The payload has no line end, so the next response follows directly.
        assert_eq!(consumer.ask("PING\n").await.unwrap(), "PONG");
    }

    phase("15 bytes, of which there are 16");
    let refused = producer.ask(format!("PUB orders 15\r\n{ORDER}")).await;
    let refused = refused.unwrap();
    assert!(
        refused.starts_with("ERR size-mismatch expected=15 "),
        "{refused}"
    );
    let response = producer.ask(format!("PUB orders 16\r\n{ORDER}")).await;
    assert_eq!(response.unwrap(), "OK 1", "each command has one response");
    let mut consumer = open(&cluster, 1).await;
    consumer.writer.write("FETCH orders 0 10\n").await.unwrap();
    for offset in 0..2 {
        let record = consumer.reader.record().await.unwrap();
        assert_eq!(record, (offset, ORDER.as_bytes().to_vec()));
    }
    assert_eq!(consumer.reader.line().await.unwrap(), "END 2");
    let response = consumer.ask("FETCH orders 2\n").await.unwrap();
    assert!(
        response.starts_with("ERR no-such-offset 0 to 1 "),
        "{response}"
    );
    let response = consumer.ask("FETCH missing 0\n").await.unwrap();
    assert!(response.starts_with("ERR UNKNOWN_TOPIC "), "{response}");
}

/// Goal: a fetch that waits for a record returns when the record is stored.
#[tokio::test(flavor = "multi_thread")]
async fn fetch_waits_for_the_next_record() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 1, 3).await;
    let (mut consumer, mut producer) = (open(&cluster, 1).await, open(&cluster, 0).await);
    consumer
        .writer
        .write("FETCH orders latest wait=30000\n")
        .await
        .unwrap();
    // The consumer starts to wait during this request.
    let response = producer.ask("FETCH orders 0 wait=500\n").await.unwrap();
    assert!(response.starts_with("ERR no-such-offset "), "{response}");
    let response = producer.ask(publication("orders", b"at last")).await;
    assert_eq!(response.unwrap(), "OK 0");
    let record = consumer.reader.record().await.unwrap();
    assert_eq!(record, (0, b"at last".to_vec()));
}

/// Goal: topics are not created automatically if this is disabled.
#[tokio::test(flavor = "multi_thread")]
async fn topics_are_created_automatically_only_if_enabled() {
    let cluster = Cluster::start_with(ClusterOptions {
        node_count: 1,
        settings: vec![("text.create_topics", "\"off\"".to_owned())],
    })
    .await;
    let client = cluster.client().await;
    let mut peer = open(&cluster, 0).await;
    let response = peer.ask(publication("orders", b"1")).await.unwrap();
    assert!(response.starts_with("ERR UNKNOWN_TOPIC "), "{response}");
    assert!(response.contains("nothing is stored"), "{response}");
    assert!(client.admin().list_topics().await.unwrap().is_empty());
    create(&client, &name("orders"), 1, 1).await;
    assert_eq!(peer.ask(publication("orders", b"1")).await.unwrap(), "OK 0");
}

/// Goal: when many clients publish to a new topic at the same time, all records are stored in the same topic.
#[tokio::test(flavor = "multi_thread")]
async fn concurrent_publishes_to_a_new_topic_all_succeed() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let peers = (0..12).map(async |number| {
        let mut peer = open(&cluster, number % 3).await;
        let bytes = publication("orders", number.to_string().as_bytes());
        peer.ask(bytes).await.unwrap()
    });
    let responses = futures::future::join_all(peers).await;
    let places_told: BTreeSet<_> = responses.into_iter().collect();
    let expected: BTreeSet<_> = (0..12).map(|offset| format!("OK {offset}")).collect();
    assert_eq!(places_told, expected);
    assert_eq!(places(&client, &name("orders"), 1).await.len(), 12);
}

/// Goal: keys, partitions and message IDs have the same meaning as in the HTTP interface.
#[tokio::test(flavor = "multi_thread")]
async fn keys_partitions_and_ids_agree_across_interfaces() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 4, 3).await;
    let (mut one, mut two) = (open(&cluster, 0).await, open(&cluster, 1).await);
    let http = cluster.nodes()[2].http_address();
    let place_told = |response: &str| -> (u32, u64) {
        let words: Vec<_> = response.split(' ').collect();
        let ["OK", offset, partition] = words[..] else {
            panic!("{response}")
        };
        (partition.parse().unwrap(), offset.parse().unwrap())
    };

    phase("keys");
    for number in 0..10 {
        let key = format!("customer-{number}");
        let words = format!(" key={key}");
        let value = format!("of {key} over text");
        let bytes = publication_with("orders", value.as_bytes(), &words);
        let (partition, _) = place_told(&one.ask(bytes).await.unwrap());
        let request = HttpRequest::post("/publish/orders", format!("of {key} over HTTP"));
        let request = request.header("Flotilla-Key", key);
        let response = ask(&http, &request).await.unwrap();
        assert_eq!(place(&response).0, partition);
    }

    phase("partitions");
    for partition in 0..4 {
        let target = format!("orders/{partition}");
        let bytes = publication(&target, target.as_bytes());
        let response = two.ask(bytes).await.unwrap();
        let offset: u64 = response.split(' ').nth(1).unwrap().parse().unwrap();
        one.writer
            .write(format!("FETCH {target} {offset}\n"))
            .await
            .unwrap();
        let record = one.reader.record().await.unwrap();
        assert_eq!(record, (offset, target.into_bytes()));
    }
    let response = one.ask("FETCH orders 0\n").await.unwrap();
    assert!(
        response.starts_with("ERR partition-required "),
        "{response}"
    );
    let response = one.ask(publication("orders/4", b"nowhere")).await.unwrap();
    assert!(response.starts_with("ERR UNKNOWN_PARTITION "), "{response}");

    phase("message ids, over text at two nodes and over HTTP at the third");
    for number in 0..10 {
        let (id, value) = (format!("order-{number}"), format!("order {number}"));
        let bytes = publication_with("orders", value.as_bytes(), &format!(" id={id}"));
        let first = place_told(&one.ask(&bytes).await.unwrap());
        let request = HttpRequest::post("/publish/orders", value.clone());
        let request = request.header("X-KB-MessageID", id);
        let response = ask(&http, &request).await.unwrap();
        assert_eq!(place(&response), first, "{}", response.text());
        assert_eq!(response.json()["duplicate"], true);
        assert_eq!(place_told(&two.ask(&bytes).await.unwrap()), first);
    }
    assert_eq!(places(&client, &name("orders"), 4).await.len(), 34);
}

/// Goal: pipelined records are stored and acknowledged in the order in which they were sent.
#[tokio::test(flavor = "multi_thread")]
async fn pipelined_records_are_acknowledged_and_stored_in_order() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 1, 3).await;
    for (life, words) in [" key=k", ""].into_iter().enumerate() {
        let TextConnection {
            mut reader,
            mut writer,
        } = open(&cluster, life).await;
        let mut bytes = Vec::new();
        for number in 0..1_000 {
            let payload = format!("{life}-{number:04}");
            bytes.extend(publication_with("orders", payload.as_bytes(), words));
        }
        let last = (life + 1) * 1_000 - 1;
        bytes.extend(format!("FETCH orders {last}\r\nQUIT\r\n").into_bytes());
        let reading = async {
            for number in 0..1_000 {
                let line = reader.line().await.unwrap();
                assert_eq!(line, format!("OK {}", life * 1_000 + number));
            }
            let record = reader.record().await.unwrap();
            assert_eq!(record, (last as u64, format!("{life}-0999").into_bytes()));
            assert_eq!(reader.rest().await.unwrap(), "BYE\r\n");
        };
        let (written, ()) = tokio::join!(writer.write(bytes), reading);
        written.unwrap();
    }
    let values = values(&client, &name("orders"), FIRST).await;
    assert_eq!(values.len(), 2_000);
    assert!(values.is_sorted());
}
