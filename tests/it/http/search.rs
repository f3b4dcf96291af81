//! `GET /v1/topics/{topic}/search`.

use flotilla_client::{PartitionIndex, ProducerRecord, Timestamp};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::http::get;
use flotilla_harness::phase::phase;
use serde_json::{Value, json};

use crate::push::delivery::publish;
use crate::support::interfaces::assert_problem;
use crate::support::topics::{FIRST, create, name};

const COUNT: i64 = 3_000;

/// Repeats the request until the search is complete, and returns the numbers in the values.
async fn numbers(address: &str, query: &str) -> Vec<i64> {
    let (mut numbers, mut next) = (Vec::new(), String::new());
    for _ in 0..COUNT {
        let response = get(address, &format!("/v1/topics/orders/search?{query}{next}"))
            .await
            .unwrap();
        assert_eq!(response.status, 200, "{}", response.text());
        let page = response.json();
        numbers.extend(page["records"].as_array().unwrap().iter().map(|record| {
            let value: Value = serde_json::from_str(record["value"].as_str().unwrap()).unwrap();
            value["n"].as_i64().unwrap()
        }));
        match page["next"].as_str() {
            Some(position) => next = format!("&next={position}"),
            None => return numbers,
        }
    }
    panic!("the search {query} does not end");
}

/// Goal: pages of a search return each selected record once, in the order of time over partitions of different sizes.
#[tokio::test(flavor = "multi_thread")]
async fn a_search_finds_each_record_once_in_the_order_of_time() {
    let cluster = Cluster::start(1).await;
    let (client, address) = (cluster.client().await, cluster.nodes()[0].http_address());
    create(&client, &name("orders"), 4, 1).await;
    let first_ms = (cluster.client_config().clock)().as_millis() - 60_000;
    let partition_of = |n: i64| [0, 0, 0, 0, 1, 0, 2][n as usize % 7];
    let records = (0..COUNT).map(|n| {
        ProducerRecord::new(name("orders"), json!({ "n": n }).to_string())
            .key(format!("key-{}", n % 1_000))
            .header("region", if n % 500 == 0 { "north" } else { "south" })
            .partition(PartitionIndex::new(partition_of(n)))
            .timestamp(Timestamp::from_millis(first_ms + n))
    });
    publish(&client, records.collect()).await;

    let oldest = |select: &dyn Fn(&i64) -> bool| (0..COUNT).filter(select).collect::<Vec<_>>();
    for (query, mut expected) in [
        ("limit=1000", oldest(&|_| true)),
        ("limit=37", oldest(&|_| true)),
        ("limit=1&key=key-7", vec![7, 1_007, 2_007]),
        ("limit=4&text=north", oldest(&|n| n % 500 == 0)),
        (
            "limit=9&filter=message.n%25101==0",
            oldest(&|n| n % 101 == 0),
        ),
        ("partition=1&limit=200", oldest(&|n| partition_of(*n) == 1)),
        ("text=nowhere", Vec::new()),
    ] {
        assert_eq!(
            numbers(&address, &format!("order=oldest&{query}")).await,
            expected,
            "{query}"
        );
        expected.reverse();
        assert_eq!(numbers(&address, query).await, expected, "{query}");
    }

    phase("a search starts at a time or at an offset");
    assert_eq!(
        numbers(&address, &format!("time={}", first_ms + 2)).await,
        [2, 1, 0]
    );
    let late = format!("order=oldest&time={}", first_ms + COUNT - 2);
    assert_eq!(numbers(&address, &late).await, [COUNT - 2, COUNT - 1]);
    assert_eq!(numbers(&address, "partition=2&offset=1").await, [13, 6]);

    phase("invalid parameters are named");
    for (query, named) in [
        ("filter=((", "filter"),
        ("offset=1", "partition"),
        ("next=x", "next"),
        ("limit=0", "limit"),
    ] {
        let response = get(&address, &format!("/v1/topics/orders/search?{query}"))
            .await
            .unwrap();
        assert_problem(&response, 400, "INVALID_ARGUMENT");
        assert!(response.text().contains(named), "{}", response.text());
    }
}

/// Goal: the whole of a large record is searched, but only its beginning is returned, as text.
#[tokio::test(flavor = "multi_thread")]
async fn a_large_record_is_cut_between_characters() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 1, 1).await;
    let value = "€".repeat(300_000) + "end";
    publish(
        &client,
        vec![ProducerRecord::new(name("orders"), value).partition(FIRST); 20],
    )
    .await;
    let path = "/v1/topics/orders/search?text=end&limit=3";
    let page = get(&cluster.nodes()[0].http_address(), path)
        .await
        .unwrap()
        .json();
    let newest = &page["records"][0];
    assert_eq!(
        (&newest["offset"], &newest["size_bytes"]),
        (&json!(19), &json!(900_003))
    );
    assert_eq!(newest["truncated"], true);
    assert_eq!(newest["value"], "€".repeat((16 << 10) / 3));
}
