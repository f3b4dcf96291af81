//! Recognises the other ports of a node in `--bootstrap`. To the gRPC client, they look like a node that is not up yet.

use std::time::Duration;

use futures::future::join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// Most connections are made sooner, and need no probe.
const PROBE_DELAY: Duration = Duration::from_millis(300);
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// The preface of HTTP/2 with an empty SETTINGS frame.
const HTTP_2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
/// ApiVersions in version 0, with the correlation id `port` and no client id.
const KAFKA_REQUEST: &[u8] = b"\0\0\0\x0a\0\x12\0\0port\xff\xff";
const HTTP_REQUEST: &[u8] = b"GET /livez HTTP/1.0\r\n\r\n";

#[derive(Debug, thiserror::Error)]
#[error("{address} is a port for {protocol}, but this command needs the port for gRPC")]
pub(crate) struct WrongPort {
    address: String,
    protocol: &'static str,
}

/// Ready if all nodes speak other protocols than gRPC. Only for connections without TLS.
pub(crate) async fn find(nodes: &[String]) -> WrongPort {
    sleep(PROBE_DELAY).await;
    let protocols = join_all(nodes.iter().map(|node| other_protocol(node))).await;
    match protocols.first() {
        Some(Some(protocol)) if protocols.iter().all(Option::is_some) => WrongPort {
            address: nodes[0].clone(),
            protocol,
        },
        _ => std::future::pending().await,
    }
}

/// For a connection that has failed, if a node has the usual port of another protocol.
pub(crate) fn hint_by_number(nodes: &[String]) -> Option<&'static str> {
    nodes.iter().find_map(|node| match node.rsplit_once(':')?.1 {
        "7401" => Some("7401 is usually the port for other nodes: --bootstrap needs that for gRPC, 7400"),
        "7402" | "8081" | "8083" => Some("this is usually a port for HTTP: --bootstrap needs that for gRPC, 7400"),
        "7403" => Some("7403 is usually the port for the text protocol: --bootstrap needs that for gRPC, 7400"),
        "9092" | "29092" => Some("this is usually a port for Kafka's clients: --bootstrap needs that for gRPC, 7400"),
        _ => None,
    })
}

async fn other_protocol(address: &str) -> Option<&'static str> {
    match first_bytes(address, HTTP_2_PREFACE).await {
        Some([b'E', b'R', b'R', b' ', ..]) => return Some("the text protocol"),
        Some([b'H', b'T', b'T', b'P', ..]) => return Some("HTTP"),
        // A node, or a proxy that also speaks other protocols.
        Some(_) => return None,
        None => {}
    }
    let (kafka, http) = tokio::join!(
        first_bytes(address, KAFKA_REQUEST),
        first_bytes(address, HTTP_REQUEST)
    );
    if kafka.is_some_and(|response| response.ends_with(b"port")) {
        Some("Kafka's clients")
    } else if http.is_some_and(|response| response.starts_with(b"HTTP/")) {
        Some("HTTP")
    } else {
        None
    }
}

/// `None` without a response.
async fn first_bytes(address: &str, request: &[u8]) -> Option<[u8; 8]> {
    let exchange = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(request).await?;
        let mut response = [0; 8];
        stream.read_exact(&mut response).await.map(|_| response)
    };
    timeout(PROBE_TIMEOUT, exchange).await.ok()?.ok()
}
