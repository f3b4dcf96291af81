//! A route for Kafka's protocol that delivers requests to end a transaction late.

use tokio::net::TcpListener;

use super::link::{Line, read_once, receive, send, until};
use crate::{LateEnds, Network, RouteOptions};

/// Each has a length, an API key and one more byte.
const PRODUCE: &str = "\0\0\0\x03\0\0p";
const END: &str = "\0\0\0\x03\0\x1ae";

#[tokio::test]
async fn end_of_a_transaction_arrives_although_its_client_is_disconnected() {
    let network = Network::new(1);
    let upstream = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let options = RouteOptions::new("client", "node 1", upstream.local_addr().unwrap());
    let late = LateEnds {
        one_in: 1,
        delay_ms: 20..21,
    };
    let line = Line {
        route: network.open_for_kafka(options, late).unwrap(),
        network,
        upstream,
    };
    let mut client = line.dial().await.unwrap();
    let mut node = line.accept().await;
    send(&mut client, PRODUCE).await;
    receive(&mut node, PRODUCE).await;
    send(&mut node, "stored").await;
    receive(&mut client, "stored").await;
    assert_eq!(line.network.late_ends(), 0);

    send(&mut client, END).await;
    assert!(matches!(read_once(&mut client).await, Ok(0) | Err(_)));
    receive(&mut node, END).await;
    until("the request is counted", async || {
        (line.network.late_ends() == 1).then_some(())
    })
    .await;
}
