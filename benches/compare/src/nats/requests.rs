//! Request and reply over NATS: stored in two streams of JetStream, or not stored at all.
//!
//! Each side publishes to the server that leads the stream, and receives from the server of its consumer. Neither side waits for
//! the acknowledgement of a stream, and the consumers need no acknowledgements. An application would need both.

use anyhow::{Context, Result};
use async_nats::jetstream::consumer::{AckPolicy, push};
use async_nats::{Client, Subscriber};
use bytes::Bytes;
use futures::StreamExt;

use super::{JetStream, connect};

const REQUESTS: &str = "requests";
const REPLIES: &str = "replies";
/// The subject of requests that are not stored.
const PLAIN: &str = "plain";
const PLAIN_REPLIES: &str = "_INBOX.plain";

/// Sends to one subject, and receives from another.
pub(crate) struct Exchange {
    output: Client,
    subject: &'static str,
    input: Subscriber,
}

/// The servers that the responder connects to.
#[derive(Clone, Copy)]
pub(crate) struct ResponderPorts {
    /// The server of the consumer of requests.
    pub(crate) requests: u16,
    /// The leader of the stream of replies.
    pub(crate) replies: u16,
}

impl JetStream {
    /// Creates the streams. Returns a stored exchange and one that is not stored.
    pub(crate) async fn prepare_requests(&self) -> Result<([Exchange; 2], ResponderPorts)> {
        let (requests_port, replies_port) =
            (self.deliver(REQUESTS).await?, self.deliver(REPLIES).await?);
        let leader_port = self.leader_of(REQUESTS).await?;
        let stored = Exchange::stored(REPLIES, replies_port, REQUESTS, leader_port).await?;
        let plain = Exchange::plain(PLAIN_REPLIES, PLAIN, requests_port).await?;
        let ports = ResponderPorts {
            requests: requests_port,
            replies: self.leader_of(REPLIES).await?,
        };
        Ok(([stored, plain], ports))
    }

    /// Creates a stream with a consumer, and returns the port of the server that delivers.
    async fn deliver(&self, stream: &str) -> Result<u16> {
        self.create(stream).await?;
        let config = push::Config {
            durable_name: Some(stream.to_owned()),
            deliver_subject: delivery(stream),
            ack_policy: AckPolicy::None,
            num_replicas: 1,
            ..push::Config::default()
        };
        let consumer = self
            .api()
            .await?
            .create_consumer_on_stream(config, stream)
            .await?;
        self.leader_port(consumer.cached_info().cluster.as_ref())
    }
}

impl Exchange {
    /// Receives from the consumer of one stream and publishes to another stream, with a connection for each.
    async fn stored(
        input_stream: &str,
        input_port: u16,
        output_stream: &'static str,
        output_port: u16,
    ) -> Result<Self> {
        let input = connect(input_port).await?;
        Ok(Self {
            input: input.subscribe(delivery(input_stream)).await?,
            output: connect(output_port).await?,
            subject: output_stream,
        })
    }

    /// Uses one connection for both subjects.
    async fn plain(input: &'static str, output: &'static str, port: u16) -> Result<Self> {
        let client = connect(port).await?;
        Ok(Self {
            input: client.subscribe(input).await?,
            output: client,
            subject: output,
        })
    }

    pub(crate) async fn call(&mut self, payload: Bytes) -> Result<()> {
        self.output.publish(self.subject, payload).await?;
        self.receive().await.map(drop)
    }

    async fn receive(&mut self) -> Result<Bytes> {
        let message = self.input.next().await;
        Ok(message.context("the subscription has ended")?.payload)
    }

    async fn echo(mut self) -> Result<()> {
        loop {
            let payload = self.receive().await?;
            self.output.publish(self.subject, payload).await?;
        }
    }
}

/// Responds to both kinds of requests with their payload, until the process ends.
pub(crate) async fn respond(ports: ResponderPorts) -> Result<impl Future<Output = Result<()>>> {
    let stored = Exchange::stored(REQUESTS, ports.requests, REPLIES, ports.replies).await?;
    let plain = Exchange::plain(PLAIN, PLAIN_REPLIES, ports.requests).await?;
    Ok(async { tokio::try_join!(stored.echo(), plain.echo()).map(drop) })
}

fn delivery(stream: &str) -> String {
    format!("_INBOX.{stream}")
}
