//! RabbitMQ Streams: an append-only log with three replicas that never syncs its files. The client is
//! `rabbitmq-stream-client`.
//!
//! Messages are published in frames with many messages, as in the Java client. Chunks are delivered in exchange for
//! credits. This module uses the `Client` of the crate and not its `Consumer`, which reads from a follower with a single
//! credit.

use std::collections::HashMap;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use rabbitmq_stream_client::types::{Message, MessageResult, OffsetSpecification, ResponseKind};
use rabbitmq_stream_client::{Client, ClientOptions};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::{NODE_COUNT, RabbitMq};
use crate::generator::{Reader, Volume, Writer};
use crate::peer::{Peer, Replayable};

/// Maximum size of a frame, the same as the batch size of Flotilla's client.
const FRAME_BYTES: usize = 128 << 10;
const FRAME_RECORDS_MAX: usize = 500;
/// Maximum number of chunks in transit to the reader.
const CREDIT: u16 = 64;
/// Maximum number of received frames that wait for the writer or the reader.
const QUEUED_MAX: usize = 1_024;
/// Timeout for a new stream to elect a leader.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
const PUBLISHER: u8 = 1;
const SUBSCRIPTION: u8 = 1;

pub(crate) struct Streams<'a>(pub(crate) &'a RabbitMq);

impl Streams<'_> {
    async fn connect(&self) -> Result<Connection> {
        Connection::open(self.0.nodes[0].stream_port).await
    }

    async fn leader_port(&self, log: &str) -> Result<u16> {
        let connection = self.connect().await?;
        let streams = connection.client.metadata(vec![log.to_owned()]).await?;
        let stream = streams.get(log).context("the stream has no leader")?;
        let replicas = stream.replicas.len() + 1;
        ensure!(replicas == NODE_COUNT, "the stream has {replicas} replicas");
        Ok(u16::try_from(stream.leader.port)?)
    }
}

impl Peer for Streams<'_> {
    type Writer = StreamWriter;

    async fn create(&self, log: &str) -> Result<()> {
        let options = HashMap::from([("initial-cluster-size".to_owned(), NODE_COUNT.to_string())]);
        let connection = self.connect().await?;
        let created = connection.client.create_stream(log, options).await?;
        ensure!(created.is_ok(), "cannot create {log}: {:?}", created.code());
        let begun = Instant::now();
        loop {
            match self.leader_port(log).await {
                Ok(_) => return Ok(()),
                Err(error) if begun.elapsed() > READY_TIMEOUT => return Err(error),
                // The stream has no leader yet.
                Err(_) => sleep(RETRY_INTERVAL).await,
            }
        }
    }

    async fn writer(&self, log: &str) -> Result<StreamWriter> {
        let connection = Connection::open(self.leader_port(log).await?).await?;
        let declared = connection
            .client
            .declare_publisher(PUBLISHER, None, log)
            .await?;
        ensure!(
            declared.is_ok(),
            "cannot publish to {log}: {:?}",
            declared.code()
        );
        Ok(StreamWriter {
            connection,
            buffered: Vec::with_capacity(FRAME_RECORDS_MAX),
            buffered_bytes: 0,
        })
    }

    async fn delete(&self, log: &str) -> Result<()> {
        let connection = self.connect().await?;
        let deleted = connection.client.delete_stream(log).await?;
        ensure!(deleted.is_ok(), "cannot delete {log}: {:?}", deleted.code());
        Ok(())
    }

    fn processes(&self) -> Vec<u32> {
        self.0.processes()
    }
}

impl Replayable for Streams<'_> {
    type Reader = StreamReader;

    async fn reader(&self, log: &str) -> Result<StreamReader> {
        Ok(StreamReader {
            connection: Connection::open(self.leader_port(log).await?).await?,
            unsubscribed: Some(log.to_owned()),
        })
    }
}

/// A client, and the frames that it receives apart from responses: confirmations and chunks.
struct Connection {
    client: Client,
    frames: mpsc::Receiver<MessageResult>,
}

impl Connection {
    async fn open(port: u16) -> Result<Self> {
        let options = ClientOptions::builder().host("127.0.0.1").port(port);
        let client = Client::connect(options.build()).await?;
        let (sender, frames) = mpsc::channel(QUEUED_MAX);
        let forward = move |frame: MessageResult| async move {
            // Without a receiver, the connection is being closed.
            let _ = sender.send(frame).await;
            Ok(())
        };
        client.set_handler(forward).await;
        Ok(Self { client, frames })
    }

    async fn next_frame(&mut self) -> Result<ResponseKind> {
        let frame = self.frames.recv().await.flatten();
        Ok(frame
            .context("the server has closed the connection")??
            .kind())
    }
}

impl Drop for Connection {
    /// The tasks of a client keep running until it is closed.
    fn drop(&mut self) {
        let client = self.client.clone();
        tokio::spawn(async move { client.close().await.ok() });
    }
}

pub(crate) struct StreamWriter {
    connection: Connection,
    buffered: Vec<Message>,
    buffered_bytes: usize,
}

impl Writer for StreamWriter {
    async fn send(&mut self, value: &Bytes) -> Result<()> {
        self.buffered_bytes += value.len();
        self.buffered
            .push(Message::builder().body(value.to_vec()).build());
        if self.buffered.len() < FRAME_RECORDS_MAX && self.buffered_bytes < FRAME_BYTES {
            return Ok(());
        }
        self.flush().await
    }

    async fn flush(&mut self) -> Result<()> {
        if !self.buffered.is_empty() {
            let messages = std::mem::take(&mut self.buffered);
            self.buffered_bytes = 0;
            self.connection.client.publish(PUBLISHER, messages).await?;
        }
        Ok(())
    }

    async fn acknowledged(&mut self, numbers: &mut Vec<u64>) -> Result<()> {
        while numbers.is_empty() || !self.connection.frames.is_empty() {
            match self.connection.next_frame().await? {
                // The client numbers messages from 1.
                ResponseKind::PublishConfirm(confirmed) => {
                    numbers.extend(confirmed.publishing_ids.iter().map(|id| id - 1));
                }
                ResponseKind::PublishError(error) => bail!("a message was refused: {error:?}"),
                _ => {}
            }
        }
        Ok(())
    }
}

pub(crate) struct StreamReader {
    connection: Connection,
    /// The stream to subscribe to with the first read. The delivery starts only then, so that all of it is measured.
    unsubscribed: Option<String>,
}

impl Reader for StreamReader {
    async fn read(&mut self) -> Result<Volume> {
        if let Some(log) = self.unsubscribed.take() {
            let (client, first) = (&self.connection.client, OffsetSpecification::First);
            let subscribed = client
                .subscribe(SUBSCRIPTION, &log, first, CREDIT, HashMap::new())
                .await?;
            ensure!(
                subscribed.is_ok(),
                "cannot subscribe to {log}: {:?}",
                subscribed.code()
            );
        }
        let (mut volume, mut chunks) = (Volume::default(), 0);
        while chunks == 0 || !self.connection.frames.is_empty() {
            if let ResponseKind::Deliver(chunk) = self.connection.next_frame().await? {
                chunks += 1;
                for message in &chunk.messages {
                    volume.records += 1;
                    volume.bytes += message.data().map_or(0, <[u8]>::len) as u64;
                }
            }
        }
        self.connection.client.credit(SUBSCRIPTION, chunks).await?;
        Ok(volume)
    }
}
