//! NATS JetStream: `nats-server` from Debian, with a stream in files and three replicas, and the client `async-nats`.
//!
//! This version does not sync files before an acknowledgement. Messages are published without waiting, and each has its
//! own acknowledgement. Writers are connected to the server that leads the stream, and readers to the server with their
//! consumer, so that no server has to forward messages.

pub(crate) mod requests;

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use async_nats::jetstream::consumer::Consumer;
use async_nats::jetstream::consumer::push::{Ordered, OrderedConfig};
use async_nats::jetstream::context::ContextBuilder;
use async_nats::jetstream::stream::{self, ClusterInfo, StorageType};
use async_nats::jetstream::{self, Context};
use async_nats::{Client, ConnectOptions, Subject};
use bytes::Bytes;
use flotilla_benches::server::Server;
use flotilla_harness::cluster::next_port;
use futures::{FutureExt, StreamExt};
use tokio::time::{Instant, sleep};

use crate::generator::{Reader, SILENCE_TIMEOUT, Volume, Writer};
use crate::in_flight::InFlight;
use crate::peer::{Peer, Replayable};

const NODE_COUNT: usize = 3;
/// Timeout for the servers to form a cluster and elect a leader.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// Capacity of the queues of the client. It is above every window and the flow control of the server, so that only
/// those limit the rate.
const QUEUED_MAX: usize = 1 << 20;

pub(crate) struct JetStream {
    nodes: Vec<Node>,
}

struct Node {
    name: String,
    port: u16,
    server: Server,
}

impl JetStream {
    pub(crate) async fn start(directory: &Path) -> Result<Self> {
        let routes: Vec<_> = (0..NODE_COUNT).map(|_| next_port()).collect();
        let urls: Vec<_> = routes
            .iter()
            .map(|port| format!("\"nats://127.0.0.1:{port}\""))
            .collect();
        let mut nodes = Vec::new();
        for (position, route) in routes.iter().enumerate() {
            let (name, port) = (format!("n{}", position + 1), next_port());
            let directory = directory.join(&name);
            fs::create_dir_all(&directory)?;
            let settings = format!(
                "server_name: {name}\nlisten: \"127.0.0.1:{port}\"\n\
                 jetstream {{ store_dir: \"data\", max_file_store: 100GB }}\n\
                 cluster {{ name: compared, listen: \"127.0.0.1:{route}\", routes: [{}] }}\n",
                urls.join(", ")
            );
            fs::write(directory.join("nats.conf"), settings)?;
            let mut command = Command::new("nats-server");
            command.args(["-c", "nats.conf"]);
            let server = Server::start(command, &directory)?;
            nodes.push(Node { name, port, server });
        }
        for node in &mut nodes {
            node.server.wait_listening(node.port).await?;
        }
        Ok(Self { nodes })
    }

    /// For calls of the JetStream API.
    async fn api(&self) -> Result<Context> {
        Ok(jetstream::new(connect(self.nodes[0].port).await?))
    }

    /// Returns the port of the server that leads a stream or a consumer.
    fn leader_port(&self, cluster: Option<&ClusterInfo>) -> Result<u16> {
        let name = cluster.and_then(|cluster| cluster.leader.as_deref());
        let name = name.context("there is no leader yet")?;
        let node = self.nodes.iter().find(|node| node.name == name);
        Ok(node.context("the leader is an unknown server")?.port)
    }

    async fn leader_of(&self, log: &str) -> Result<u16> {
        let stream = self.api().await?.get_stream(log).await?;
        let cluster = stream.cached_info().cluster.as_ref();
        let replicas = 1 + cluster.map_or(0, |cluster| cluster.replicas.len());
        ensure!(replicas == NODE_COUNT, "the stream has {replicas} replicas");
        self.leader_port(cluster)
    }

    async fn try_create(&self, log: &str) -> Result<()> {
        let config = stream::Config {
            name: log.to_owned(),
            subjects: vec![log.to_owned()],
            storage: StorageType::File,
            num_replicas: NODE_COUNT,
            ..stream::Config::default()
        };
        self.api().await?.create_stream(config).await?;
        self.leader_of(log).await.map(drop)
    }
}

/// Connects to one server, and never to another one.
async fn connect(port: u16) -> Result<Client> {
    let options = ConnectOptions::new()
        .ignore_discovered_servers()
        .client_capacity(QUEUED_MAX)
        .subscription_capacity(QUEUED_MAX);
    Ok(options.connect(format!("127.0.0.1:{port}")).await?)
}

impl Peer for JetStream {
    type Writer = JetStreamWriter;

    async fn create(&self, log: &str) -> Result<()> {
        let begun = Instant::now();
        loop {
            match self.try_create(log).await {
                Ok(()) => return Ok(()),
                Err(error) if begun.elapsed() > READY_TIMEOUT => return Err(error),
                // There is no leader yet for the metadata or for the stream.
                Err(_) => sleep(RETRY_INTERVAL).await,
            }
        }
    }

    async fn writer(&self, log: &str) -> Result<JetStreamWriter> {
        let client = connect(self.leader_of(log).await?).await?;
        let builder = ContextBuilder::new().timeout(SILENCE_TIMEOUT);
        Ok(JetStreamWriter {
            context: builder.max_ack_inflight(QUEUED_MAX).build(client),
            subject: Subject::from(log),
            in_flight: InFlight::default(),
        })
    }

    async fn delete(&self, log: &str) -> Result<()> {
        self.api().await?.delete_stream(log).await?;
        Ok(())
    }

    fn processes(&self) -> Vec<u32> {
        let nodes = self.nodes.iter();
        nodes.map(|node| node.server.process_id()).collect()
    }
}

impl Replayable for JetStream {
    type Reader = JetStreamReader;

    /// Creates an ordered consumer: push delivery with flow control and without acknowledgements.
    async fn reader(&self, log: &str) -> Result<JetStreamReader> {
        let api = self.api().await?;
        let config = OrderedConfig {
            deliver_subject: api.client().new_inbox(),
            ..OrderedConfig::default()
        };
        let created = api.create_consumer_on_stream(config, log).await?;
        let info = created.cached_info();
        let leader = jetstream::new(connect(self.leader_port(info.cluster.as_ref())?).await?);
        Ok(JetStreamReader {
            unsubscribed: Some(leader.get_consumer_from_stream(&info.name, log).await?),
            messages: None,
        })
    }
}

pub(crate) struct JetStreamWriter {
    context: Context,
    subject: Subject,
    in_flight: InFlight,
}

impl Writer for JetStreamWriter {
    async fn send(&mut self, value: &Bytes) -> Result<()> {
        let published = self.context.publish(self.subject.clone(), value.clone());
        let acknowledged = published.await?;
        self.in_flight
            .push(async { Ok(acknowledged.await.map(drop)?) });
        Ok(())
    }

    /// Does nothing, because the client sends queued messages by itself.
    async fn flush(&mut self) -> Result<()> {
        Ok(())
    }

    async fn acknowledged(&mut self, numbers: &mut Vec<u64>) -> Result<()> {
        self.in_flight.acknowledged(numbers).await
    }
}

pub(crate) struct JetStreamReader {
    /// The first read subscribes. The delivery starts only then, so that all of it is measured.
    unsubscribed: Option<Consumer<OrderedConfig>>,
    messages: Option<Ordered>,
}

impl Reader for JetStreamReader {
    async fn read(&mut self) -> Result<Volume> {
        if let Some(consumer) = self.unsubscribed.take() {
            self.messages = Some(consumer.messages().await?);
        }
        let messages = self
            .messages
            .as_mut()
            .context("the subscription has failed")?;
        let mut volume = Volume::default();
        let mut next = Some(messages.next().await.context("the consumer has ended")?);
        while let Some(message) = next {
            volume.records += 1;
            volume.bytes += message?.payload.len() as u64;
            next = messages.next().now_or_never().flatten();
        }
        Ok(volume)
    }
}
