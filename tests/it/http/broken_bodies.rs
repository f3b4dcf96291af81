//! HTTP requests with bodies that are slow, chunked, incomplete or different from their headers.

use flotilla_client::{Client, NewTopic};
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::http::{HttpConnection, HttpRequest, ask, get};
use flotilla_harness::phase::phase;
use futures::future::join_all;

use crate::support::interfaces::{assert_problem, values};
use crate::support::topics::{FIRST, name};

const PUBLISH: &str = "POST /publish/orders HTTP/1.1\r\nHost: localhost\r\n";

/// Enough for four chunks of 16 KiB and the headers of the record.
const RECORD_BYTES: usize = 65_600;

async fn one_node() -> (Cluster, Client, String) {
    let cluster = Cluster::start_with(ClusterOptions {
        node_count: 1,
        settings: vec![
            ("http.body_limit_ms", "500".to_owned()),
            ("http.header_timeout_ms", "1000".to_owned()),
        ],
    })
    .await;
    let client = cluster.client().await;
    let topic = NewTopic::new(name("orders")).partitions(1);
    let topic = topic.config("max_record_bytes", RECORD_BYTES.to_string());
    client.admin().create_topic(topic).await.unwrap();
    let address = cluster.nodes()[0].http_address();
    (cluster, client, address)
}

async fn send(address: &str, bytes: &[u8]) -> HttpConnection {
    let mut connection = HttpConnection::open(address).await.unwrap();
    // The server stops reading after it has refused the request.
    let _ = connection.write(bytes).await;
    connection
}

fn chunked(pieces: &[&[u8]]) -> Vec<u8> {
    let mut request = format!("{PUBLISH}Transfer-Encoding: chunked\r\n\r\n").into_bytes();
    for piece in pieces {
        request.extend(format!("{:x}\r\n", piece.len()).into_bytes());
        request.extend(*piece);
        request.extend(b"\r\n");
    }
    request
}

async fn assert_healthy(address: &str) {
    assert_eq!(get(address, "/readyz").await.unwrap().status, 200);
    let request = HttpRequest::post("/publish/orders", "all is well");
    let response = ask(address, &request).await.unwrap();
    assert_eq!(response.status, 200, "{}", response.text());
}

/// Goal: a body that arrives in several parts is stored as one payload, and an incomplete body is not stored.
#[tokio::test(flavor = "multi_thread")]
async fn incomplete_bodies_are_not_stored() {
    let (_cluster, client, address) = one_node().await;

    phase("in pieces");
    let bytes = [&chunked(&[b"one", b" and ", b"two"])[..], b"0\r\n\r\n"].concat();
    let mut connection = send(&address, &bytes).await;
    assert_eq!(connection.answer().await.unwrap().status, 200);
    let slowly = format!("{PUBLISH}Content-Length: 11\r\n\r\none");
    connection.write(slowly.as_bytes()).await.unwrap();
    connection.write(b" and two").await.unwrap();
    assert_eq!(connection.answer().await.unwrap().status, 200);
    let expecting = format!("{PUBLISH}Content-Length: 11\r\nExpect: 100-continue\r\n\r\n");
    connection.write(expecting.as_bytes()).await.unwrap();
    connection.write(b"one and two").await.unwrap();
    assert_eq!(connection.answer().await.unwrap().status, 200);
    assert_eq!(
        values(&client, &name("orders"), FIRST).await,
        ["one and two"; 3]
    );

    phase("the rest never comes");
    let announced = format!("{PUBLISH}Content-Length: 10\r\n\r\nhalf");
    for half in [announced.as_bytes(), &chunked(&[b"half"]), b"POST /publish/orders HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\na\r\nhalf"] {
        let mut connection = send(&address, half).await;
        assert_problem(&connection.answer().await.unwrap(), 408, "BODY_TIMEOUT");
        connection.rest().await.unwrap();

        let mut connection = send(&address, half).await;
        connection.finish().await.unwrap();
        // The connection is closed, with or without a response.
        let _ = connection.rest().await;
        drop(send(&address, half).await);
    }
    assert_healthy(&address).await;
    let mut expected = vec!["one and two"; 3];
    expected.push("all is well");
    assert_eq!(values(&client, &name("orders"), FIRST).await, expected);
}

/// Goal: a body that is too large is refused as soon as its size is known, with and without a `Content-Length`.
#[tokio::test(flavor = "multi_thread")]
async fn oversized_bodies_are_refused_in_every_encoding() {
    let (_cluster, client, address) = one_node().await;
    let piece = vec![b'x'; 16_384];
    let four = chunked(&[piece.as_slice(); 4]);

    phase("65,536 bytes in pieces");
    let mut connection = send(&address, &[&four[..], b"0\r\n\r\n"].concat()).await;
    let response = connection.answer().await.unwrap();
    assert_eq!(response.status, 200, "{}", response.text());

    phase("more than the topic takes");
    let mut connection = send(&address, &chunked(&[piece.as_slice(); 5])).await;
    assert_problem(&connection.answer().await.unwrap(), 413, "BODY_TOO_LARGE");
    connection.rest().await.unwrap();

    phase("a size that nobody waits for");
    for size in ["65601", "99999999999", "9223372036854775808"] {
        let request = format!("{PUBLISH}Content-Length: {size}\r\n\r\n");
        let mut connection = send(&address, request.as_bytes()).await;
        assert_problem(&connection.answer().await.unwrap(), 413, "BODY_TOO_LARGE");
        connection.rest().await.unwrap();
    }
    assert_healthy(&address).await;
    assert_eq!(values(&client, &name("orders"), FIRST).await.len(), 2);
}

/// Goal: a request with an invalid or ambiguous body length is refused. Its body is neither stored nor read as a
/// second request.
#[tokio::test(flavor = "multi_thread")]
async fn bodies_with_ambiguous_length_are_refused() {
    let (_cluster, client, address) = one_node().await;
    let smuggled =
        "POST /publish/orders HTTP/1.1\r\nHost: localhost\r\nContent-Length: 8\r\n\r\nsmuggled";
    let length = smuggled.len();
    for (headers, body) in [
        ("Content-Length: x".to_owned(), "x"),
        ("Content-Length: -5".to_owned(), "12345"),
        ("Content-Length: +5".to_owned(), "12345"),
        ("Content-Length: 0x5".to_owned(), "12345"),
        ("Content-Length: 5, 6".to_owned(), "123456"),
        (
            "Content-Length: 5\r\nContent-Length: 6".to_owned(),
            "123456",
        ),
        (
            "Content-Length: 99999999999999999999999".to_owned(),
            "12345",
        ),
        ("Content-Length:".to_owned(), "12345"),
        ("Transfer-Encoding: gzip".to_owned(), "12345"),
        (
            "Transfer-Encoding: chunked".to_owned(),
            "zz\r\n12345\r\n0\r\n\r\n",
        ),
        (
            "Transfer-Encoding: chunked".to_owned(),
            "-5\r\n12345\r\n0\r\n\r\n",
        ),
        (
            "Transfer-Encoding: chunked".to_owned(),
            "5\r\n123456\r\n0\r\n\r\n",
        ),
        (
            "Transfer-Encoding: chunked".to_owned(),
            "fffffffffffffffff\r\n12345",
        ),
        (
            format!("Content-Length: 0\r\nContent-Length: {length}"),
            smuggled,
        ),
        (
            format!("Transfer-Encoding: identity\r\nContent-Length: {length}"),
            smuggled,
        ),
    ] {
        phase(&headers);
        let request = format!("{PUBLISH}{headers}\r\n\r\n{body}");
        let mut connection = send(&address, request.as_bytes()).await;
        // If the bytes are not valid HTTP, the connection may be closed without a response.
        if let Ok(response) = connection.answer().await {
            assert!((400..=431).contains(&response.status), "{response:?}");
        }
        let rest = connection.rest().await.unwrap_or_default();
        assert_eq!(String::from_utf8_lossy(&rest), "", "a second answer");
        assert_eq!(values(&client, &name("orders"), FIRST).await, [""; 0]);
    }
    assert_healthy(&address).await;
}

/// Goal: requests with random damage do not affect the node, and it stores only the records that it has acknowledged.
#[tokio::test(flavor = "multi_thread")]
async fn damaged_requests_leave_a_node_healthy() {
    const REQUESTS: u64 = 300;
    let (_cluster, client, address) = one_node().await;
    let seed = std::process::id().into();
    phase(format_args!("seed {seed}"));
    let mut random = Random(seed);
    let whole = [
        format!("{PUBLISH}Content-Length: 4\r\nContent-Type: text/plain\r\n\r\nbody").into_bytes(),
        [&chunked(&[b"bo", b"dy"])[..], b"0\r\n\r\n"].concat(),
        b"GET /v1/topics/orders/records?offset=0&limit=5 HTTP/1.1\r\nHost: localhost\r\n\r\n".to_vec(),
        b"POST /v1/topics/orders/records HTTP/1.1\r\nHost: localhost\r\nContent-Length: 13\r\n\r\n[{\"value\":1}]".to_vec(),
    ];
    let mut requests = Vec::new();
    for _ in 0..REQUESTS {
        let mut request = whole[random.below(whole.len())].clone();
        for _ in 0..=random.below(3) {
            let place = random.below(request.len());
            match random.below(3) {
                0 => request[place] = random.below(256) as u8,
                1 => drop(request.remove(place)),
                _ => request.insert(place, random.below(256) as u8),
            }
        }
        requests.push(request);
    }
    let responses = requests.iter().map(async |request| {
        let rest = send(&address, request).await.rest().await;
        String::from_utf8_lossy(&rest.unwrap_or_default()).into_owned()
    });
    let mut stored = 0;
    for (response, request) in join_all(responses).await.iter().zip(&requests) {
        stored += response.matches("\"duplicate\":false").count();
        let request = String::from_utf8_lossy(request);
        assert!(!response.contains("HTTP/1.1 5"), "{request:?}: {response}");
    }
    phase(format_args!(
        "{stored} of {REQUESTS} were stored all the same"
    ));
    assert_healthy(&address).await;
    assert_eq!(
        values(&client, &name("orders"), FIRST).await.len(),
        stored + 1
    );
}

/// The random number generator "splitmix64" by Vigna.
struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % end as u64) as usize
    }
}
