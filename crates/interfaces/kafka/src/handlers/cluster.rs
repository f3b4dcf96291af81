//! DescribeCluster, and the nodes that clients can connect to.

use std::time::Duration;

use flotilla_client::admin::KafkaNode;
use flotilla_client::{ApiError, Client, ClientError, ErrorCode, NodeId};
use tokio::time::{Instant, sleep};

use super::{Call, Exchange, Handled};
use crate::KafkaListener;
use crate::codec::errors::KafkaError;
use crate::codec::writer::Writer;

/// No node, for example as the leader of a partition.
pub(super) const NOBODY: i32 = -1;
/// The client did not ask for the operations that it may do.
pub(super) const NOT_ASKED: i32 = i32::MIN;

pub(super) const NO_RACK: Option<&str> = None;

/// The nodes of a new cluster register their addresses a moment after they are ready.
const REGISTRATION_LIMIT: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(20);

/// The nodes that serve Kafka's clients.
pub(super) struct Brokers {
    pub(super) cluster_id: String,
    pub(super) brokers: Vec<Broker>,
}

pub(super) struct Broker {
    pub(super) id: i32,
    pub(super) host: String,
    pub(super) port: i32,
}

pub(super) fn number(node: NodeId) -> i32 {
    i32::try_from(node.get()).unwrap_or(NOBODY)
}

impl Brokers {
    pub(super) async fn read(call: &Call, client: &Client) -> Result<Self, ClientError> {
        let deadline = Instant::now() + REGISTRATION_LIMIT;
        loop {
            let (cluster_id, nodes) = client.admin().list_kafka_nodes().await?;
            let listener = call.session.config.listener;
            let brokers = nodes
                .into_iter()
                .filter_map(|node| read_broker(node, listener));
            let brokers: Vec<_> = brokers.collect();
            if !brokers.is_empty() {
                return Ok(Self {
                    cluster_id,
                    brokers,
                });
            }
            if Instant::now() >= deadline {
                let message = "no node has registered its address for Kafka's clients: this needs a majority of the nodes, \
                               and all of them must be upgraded";
                return Err(ApiError::new(ErrorCode::LeaderNotAvailable, message).into());
            }
            sleep(PAUSE).await;
        }
    }

    pub(super) fn has(&self, node: i32) -> bool {
        self.brokers.iter().any(|broker| broker.id == node)
    }
}

fn read_broker(node: KafkaNode, listener: KafkaListener) -> Option<Broker> {
    let address = match listener {
        KafkaListener::Main => node.address,
        KafkaListener::External => node.external_address,
    };
    let address = address.filter(|_| node.alive)?;
    let (host, port) = address.rsplit_once(':')?;
    Some(Broker {
        id: number(node.id),
        host: host.trim_matches(['[', ']']).to_owned(),
        port: port.parse().ok()?,
    })
}

pub(super) async fn describe(
    call: &Call,
    client: &Client,
    (request, answer): Exchange<'_>,
) -> Handled {
    let _include_operations = request.bool()?;
    let found = Brokers::read(call, client).await;
    let error = found.as_ref().err().map(KafkaError::of);
    let message = found.as_ref().err().map(ToString::to_string);
    answer.i32(0);
    answer.i16(error.unwrap_or(KafkaError::NONE).0);
    answer.nullable_string(message.as_deref());
    if call.version >= 1 {
        const BROKERS: i8 = 1;
        answer.i8(BROKERS);
    }
    let (cluster_id, brokers) = match &found {
        Ok(found) => (found.cluster_id.as_str(), &found.brokers[..]),
        Err(_) => ("", &[][..]),
    };
    answer.string(cluster_id);
    answer.i32(number(call.session.config.node));
    answer.array(brokers, |answer, broker| {
        write_broker(answer, broker);
        answer.nullable_string(NO_RACK);
        if call.version >= 2 {
            let is_fenced = false;
            answer.bool(is_fenced);
        }
        answer.end();
    });
    answer.i32(NOT_ASKED);
    answer.end();
    Ok(())
}

/// Tools ask for replicas that an administrator moves. Here, the nodes move them by themselves.
pub(super) fn list_reassignments((request, answer): Exchange<'_>) -> Handled {
    let _limit = request.i32()?;
    answer.i32(0);
    answer.i16(KafkaError::NONE.0);
    answer.nullable_string(None);
    answer.empty_array(); // moves
    answer.end();
    Ok(())
}

pub(super) fn write_broker(answer: &mut Writer, broker: &Broker) {
    answer.i32(broker.id);
    answer.string(&broker.host);
    answer.i32(broker.port);
}
