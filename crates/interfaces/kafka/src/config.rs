//! Configuration of the port for Kafka's clients.

use std::time::Duration;

use flotilla_client::NodeId;

/// Configuration of the port for Kafka's clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KafkaConfig {
    pub node: NodeId,
    pub listener: KafkaListener,
    /// Whether a topic is created when a client asks for it or writes to it.
    pub creates_topics: bool,
    /// Whether the first member of a share group creates its queue.
    pub creates_queues: bool,
    /// Whether new ACLs are stored as they were written. Otherwise they are translated to access rules.
    pub keeps_acls: bool,
    /// The number of partitions of a new topic, unless the client chooses one.
    pub default_partitions: u32,
    /// Only reported to tools. The broker enforces it.
    pub transaction_timeout_max: Duration,
    pub connections_max: usize,
    /// Time after which a connection without a request is closed.
    pub idle_limit: Duration,
    /// Time after which a client must repeat SASL. `None`: never.
    pub login_lifetime: Option<Duration>,
    /// Timeout for the rest of a request, and for a TLS handshake.
    pub unfinished_timeout: Duration,
    /// Timeout for a client that does not read its responses.
    pub write_stall_timeout: Duration,
    /// Timeout for requests in progress when the node stops.
    pub drain_limit: Duration,
}

/// One of the ports of a node. A client gets the addresses that the other nodes have for the same listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KafkaListener {
    Main,
    /// For clients in another network, for example outside of the containers.
    External,
}

impl KafkaConfig {
    pub fn new(node: NodeId) -> Self {
        Self {
            node,
            listener: KafkaListener::Main,
            creates_topics: true,
            creates_queues: true,
            keeps_acls: false,
            default_partitions: 1,
            transaction_timeout_max: Duration::from_secs(15 * 60),
            connections_max: 10_000,
            idle_limit: Duration::from_secs(10 * 60),
            login_lifetime: None,
            unfinished_timeout: Duration::from_secs(30),
            write_stall_timeout: Duration::from_secs(30),
            drain_limit: Duration::from_secs(5),
        }
    }
}
