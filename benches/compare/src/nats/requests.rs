//! Request and reply over NATS: stored in two streams of JetStream, or not stored at all.
//!
//! Each side publishes to the server that leads the stream, and receives from the server of its consumer. Nobody waits for the
//! acknowledgement of a stream, and the consumers need no acknowledgements. An application would need both.

use anyhow::Result;
use serde_json::json;

use super::JetStream;
use super::protocol::Connection;
use crate::peer::Peer;

const REQUESTS: &str = "requests";
const REPLIES: &str = "replies";
/// The subject of requests that are not stored.
const PLAIN: &str = "plain";
const PLAIN_REPLIES: &str = "_INBOX.plain";

/// Sends to one subject, and receives from another.
pub(crate) struct Exchange {
    subject: &'static str,
    /// `None` if both use the same connection.
    output: Option<Connection>,
    input: Connection,
}

/// The ports for the responder: that of the consumer of requests, and that of the leader of replies.
pub(crate) type ResponderPorts = (u16, u16);

impl JetStream {
    /// Creates the streams. Returns a stored exchange and one that is not stored.
    pub(crate) async fn prepare_requests(&self) -> Result<([Exchange; 2], ResponderPorts)> {
        let (requests_port, replies_port) =
            (self.deliver(REQUESTS).await?, self.deliver(REPLIES).await?);
        let stored = Exchange::open(
            (&delivery(REPLIES), replies_port),
            (REQUESTS, Some(self.leader_of(REQUESTS).await?)),
        )
        .await?;
        let plain = Exchange::open((PLAIN_REPLIES, requests_port), (PLAIN, None)).await?;
        Ok((
            [stored, plain],
            (requests_port, self.leader_of(REPLIES).await?),
        ))
    }

    /// Creates a stream with a consumer, and returns the port of the server that delivers.
    async fn deliver(&self, stream: &str) -> Result<u16> {
        self.create(stream).await?;
        let settings = json!({"stream_name": stream, "config": {
            "durable_name": stream, "deliver_subject": delivery(stream), "ack_policy": "none", "deliver_policy": "all",
            "replay_policy": "instant", "num_replicas": 1,
        }});
        self.leader_port(
            &self
                .call(
                    &format!("CONSUMER.DURABLE.CREATE.{stream}.{stream}"),
                    settings,
                )
                .await?,
        )
    }
}

impl Exchange {
    async fn open(
        (input_subject, input_port): (&str, u16),
        (subject, output_port): (&'static str, Option<u16>),
    ) -> Result<Self> {
        let mut input = Connection::open(input_port).await?;
        input.subscribe(input_subject);
        input.push()?;
        let output = match output_port {
            Some(port) => Some(Connection::open(port).await?),
            None => None,
        };
        Ok(Self {
            subject,
            output,
            input,
        })
    }

    pub(crate) async fn call(&mut self, payload: &[u8]) -> Result<()> {
        self.send(payload)?;
        self.receive().await.map(drop)
    }

    fn send(&mut self, payload: &[u8]) -> Result<()> {
        let output = self.output.as_mut().unwrap_or(&mut self.input);
        output.publish((self.subject, ""), payload);
        output.push()
    }

    async fn receive(&mut self) -> Result<Vec<Vec<u8>>> {
        let mut payloads = Vec::new();
        while payloads.is_empty() {
            let on_message = |message: super::Message<'_>| {
                payloads.push(message.payload.to_vec());
                Ok(())
            };
            self.input.receive(on_message).await?;
        }
        Ok(payloads)
    }

    async fn echo(mut self) -> Result<()> {
        loop {
            for payload in self.receive().await? {
                self.send(&payload)?;
            }
        }
    }
}

/// Answers both kinds of requests with their payload, until the process ends.
pub(crate) async fn respond(
    (requests_port, replies_port): ResponderPorts,
) -> Result<impl Future<Output = Result<()>>> {
    let stored = Exchange::open(
        (&delivery(REQUESTS), requests_port),
        (REPLIES, Some(replies_port)),
    )
    .await?;
    let plain = Exchange::open((PLAIN, requests_port), (PLAIN_REPLIES, None)).await?;
    Ok(async { tokio::try_join!(stored.echo(), plain.echo()).map(drop) })
}

fn delivery(stream: &str) -> String {
    format!("_INBOX.{stream}")
}
