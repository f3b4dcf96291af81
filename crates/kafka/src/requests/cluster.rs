//! DescribeCluster, and the nodes that clients can connect to.

use flotilla_client::admin::KafkaNode;
use flotilla_client::{Client, ClientError, NodeId};

use super::{Call, Exchange};
use crate::KafkaListener;
use crate::errors::KafkaError;
use crate::reader::Malformed;
use crate::writer::Writer;

/// No node, for example as the leader of a partition.
pub(super) const NOBODY: i32 = -1;
/// The client did not ask for the operations that it may do.
pub(super) const NOT_ASKED: i32 = i32::MIN;

pub(super) const NO_RACK: Option<&str> = None;

/// The nodes that serve Kafka's clients.
#[derive(Default)]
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
        let (cluster_id, nodes) = client.admin().list_kafka_nodes().await?;
        Ok(Self {
            cluster_id,
            brokers: nodes
                .into_iter()
                .filter_map(|node| read_broker(node, call.session.config.listener))
                .collect(),
        })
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
) -> Result<(), Malformed> {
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
pub(super) fn list_reassignments((request, answer): Exchange<'_>) -> Result<(), Malformed> {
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
