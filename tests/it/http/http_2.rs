//! A browser uses one HTTP/2 connection for all requests of a page.

use std::time::Duration;

use flotilla_client::ClientTls;
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::support::topics::{create, name};

/// More than the number of HTTP/1.1 connections that a browser opens to one server.
const TAIL_COUNT: usize = 8;
/// Maximum number of bytes that the server can send of a response that is not read.
const WINDOW_BYTES: u32 = 64 << 10;
/// Longer than any step of this test takes on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(20);

async fn connect(address: &str, tls: &ClientTls) -> SendRequest<Full<Bytes>> {
    let stream = TcpStream::connect(address).await.unwrap();
    let stream = tls.connect("127.0.0.1", stream).await.unwrap();
    assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"h2"[..]));
    let mut http = Builder::new(TokioExecutor::new());
    http.initial_stream_window_size(WINDOW_BYTES);
    let (sender, connection) = http.handshake(TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    sender
}

async fn ask(
    connection: &mut SendRequest<Full<Bytes>>,
    method: &str,
    path: &str,
    body: &[u8],
) -> Response<Incoming> {
    let request = Request::builder()
        .method(method)
        .uri(format!("https://127.0.0.1{path}"))
        .body(Full::new(Bytes::copy_from_slice(body)))
        .unwrap();
    let response = timeout(TIMEOUT, connection.send_request(request)).await;
    response.expect("there is an answer").unwrap()
}

/// Reads a tail until its text contains these words, and returns the text.
async fn hear(tail: &mut Response<Incoming>, words: &str) -> String {
    let mut heard = String::new();
    while !heard.contains(words) {
        let frame = timeout(TIMEOUT, tail.frame())
            .await
            .unwrap_or_else(|_| panic!("{words:?} does not come after {heard:?}"));
        let data = frame.expect("the tail goes on").unwrap().into_data();
        heard.push_str(&String::from_utf8_lossy(&data.unwrap()));
    }
    heard
}

/// Goal: many tails and a publish request share one connection. A response that is not read is reset without an effect
/// on the others. When the node stops, all responses end normally.
#[tokio::test(flavor = "multi_thread")]
async fn a_page_with_many_tails_can_still_publish() {
    let options = ClusterOptions {
        node_count: 1,
        settings: vec![
            ("node.drain_limit_ms", "60000".to_owned()),
            ("doors.write_stall_ms", "2000".to_owned()),
            ("http.connections_max", (TAIL_COUNT + 1).to_string()),
        ],
    };
    let mut cluster = Cluster::start_encrypted(options, &[]).await;
    let client = cluster.client().await;
    create(&client, &name("orders"), 1, 1).await;
    create(&client, &name("large"), 1, 1).await;
    let (address, tls) = (cluster.nodes()[0].http_address(), cluster.tls().unwrap());
    let mut connection = connect(&address, tls).await;
    let large = vec![b'x'; 900_000];
    let stored = ask(&mut connection, "POST", "/publish/large", &large).await;
    assert_eq!(stored.status(), 200);
    let mut tails = Vec::new();
    for _ in 0..TAIL_COUNT {
        let mut tail = ask(&mut connection, "GET", "/v1/topics/orders/tail", b"").await;
        assert_eq!(tail.status(), 200);
        hear(&mut tail, "id: 0-0").await;
        tails.push(tail);
    }
    let stored = ask(&mut connection, "POST", "/publish/orders", b"first").await;
    assert_eq!(stored.status(), 200);
    for tail in &mut tails {
        hear(tail, "id: 0-1\n").await;
    }

    phase(
        "an answer that is not read is given up, which makes room for others, and the tails go on",
    );
    let unread = ask(&mut connection, "GET", "/v1/topics/large/records", b"").await;
    assert_eq!(unread.status(), 200);
    let mut publishing = connection.clone();
    until("there is room again", TIMEOUT, async || {
        let stored = ask(&mut publishing, "POST", "/publish/orders", b"small").await;
        (stored.status() == 200).then_some(())
    })
    .await;
    assert!(unread.into_body().collect().await.is_err(), "it was reset");
    for tail in &mut tails {
        hear(tail, "id: 0-2\n").await;
    }

    phase("the node stops");
    let node = cluster.nodes()[0].id();
    let stopping = cluster.node_mut(node).stop();
    let ending = async {
        for tail in tails {
            tail.into_body().collect().await.expect("it ends in order");
        }
    };
    let (ended, ()) = tokio::join!(stopping, ending);
    assert_eq!(ended.code(), Some(0));
}
