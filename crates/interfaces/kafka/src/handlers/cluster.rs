//! DescribeCluster, and the nodes that clients can connect to.

use std::time::Duration;

use flotilla_client::admin::KafkaNode;
use flotilla_client::internal::list_kafka_nodes_with_zones;
use flotilla_client::{ApiError, Client, ClientError, ErrorCode, NodeId};
use flotilla_local::KafkaAddresses;
use tokio::time::{Instant, sleep};

use super::authorized::Authorized;
use super::response_error::{ResponseError, write_error};
use super::{Call, Handled};
use crate::KafkaListener;
use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;

/// No node, for example as the leader of a partition.
pub(super) const NO_NODE: i32 = -1;
/// The types of endpoints.
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

/// The nodes of a new cluster register their addresses a moment after they are ready.
const REGISTRATION_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The nodes that serve Kafka's clients.
pub(super) struct Brokers {
    pub(super) cluster_id: String,
    pub(super) brokers: Vec<Broker>,
    /// The nodes that this one does not reach.
    down: Vec<NodeId>,
    /// The brokers that are left out of `brokers`, because they are down.
    fenced: Vec<Broker>,
}

pub(super) struct Broker {
    pub(super) id: i32,
    pub(super) host: String,
    pub(super) port: i32,
    /// The zone of the node.
    pub(super) rack: Option<String>,
}

pub(super) fn number(node: NodeId) -> i32 {
    i32::try_from(node.get()).unwrap_or(NO_NODE)
}

impl Brokers {
    pub(super) async fn read(call: &Call, client: &Client) -> Result<Self, ClientError> {
        let deadline = Instant::now() + REGISTRATION_TIMEOUT;
        loop {
            let (cluster_id, nodes) = list_kafka_nodes_with_zones(&client.admin()).await?;
            let listener = call.session.config.listener;
            let down = nodes.iter().filter(|(node, _)| !node.alive);
            let down: Vec<_> = down.map(|(node, _)| node.id).collect();
            // A node without a majority may be the one that is cut off, so its clients must learn of the others.
            let is_minority = 2 * down.len() >= nodes.len();
            let (mut brokers, mut fenced) = (Vec::new(), Vec::new());
            for (node, zone) in nodes {
                let list = if node.alive || is_minority {
                    &mut brokers
                } else {
                    &mut fenced
                };
                list.extend(read_broker(node, zone, listener));
            }
            if !brokers.is_empty() {
                return Ok(Self {
                    cluster_id,
                    brokers,
                    down,
                    fenced,
                });
            }
            if Instant::now() >= deadline {
                let message = "no node has registered its address for Kafka's clients: this needs a majority of the nodes, \
                               and all of them must be upgraded";
                return Err(ApiError::new(ErrorCode::LeaderNotAvailable, message).into());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Gives the brokers the addresses of another cluster, from which the client then learns the rest. Returns false if that has
    /// none for this listener.
    pub(super) fn move_to(&mut self, nodes: &[KafkaAddresses], listener: KafkaListener) -> bool {
        let addresses = nodes.iter().filter_map(|node| {
            let address = match listener {
                KafkaListener::Main => &node.main,
                KafkaListener::External => &node.external,
            };
            Some((number(node.node), host_and_port(address.as_deref()?)?))
        });
        let addresses: Vec<_> = addresses.collect();
        for (broker, other) in self.brokers.iter_mut().zip(addresses.iter().cycle()) {
            let namesake = addresses.iter().find(|(id, _)| *id == broker.id);
            (broker.host, broker.port) = namesake.unwrap_or(other).1.clone();
        }
        !addresses.is_empty()
    }

    /// The broker that serves reads of a partition with these replicas, if too many of them are down to elect a leader.
    pub(super) fn remaining_replica(&self, replicas: &[NodeId]) -> Option<i32> {
        let down = replicas.iter().filter(|id| self.down.contains(id));
        let is_lost = 2 * down.count() >= replicas.len();
        let mut numbers = replicas.iter().copied().map(number);
        numbers.find(|replica| is_lost && self.has(*replica))
    }

    /// The brokers that this node reaches.
    pub(super) fn reachable(&self) -> impl Iterator<Item = &Broker> {
        let is_down = |broker: &Broker| self.down.iter().any(|node| number(*node) == broker.id);
        self.brokers.iter().filter(move |broker| !is_down(broker))
    }

    /// The brokers for DescribeCluster, each with whether it is fenced.
    fn listed(&self, includes_fenced: bool) -> Vec<(&Broker, bool)> {
        let mut listed: Vec<_> = self.brokers.iter().map(|broker| (broker, false)).collect();
        if includes_fenced {
            listed.extend(self.fenced.iter().map(|broker| (broker, true)));
        }
        listed
    }

    pub(super) fn has(&self, node: i32) -> bool {
        self.reachable().any(|broker| broker.id == node)
    }
}

pub(super) fn read_broker(
    node: KafkaNode,
    rack: Option<String>,
    listener: KafkaListener,
) -> Option<Broker> {
    let address = match listener {
        KafkaListener::Main => node.address,
        KafkaListener::External => node.external_address,
    };
    let (host, port) = host_and_port(&address?)?;
    Some(Broker {
        id: number(node.id),
        host,
        port,
        rack,
    })
}

fn host_and_port(address: &str) -> Option<(String, i32)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host.trim_matches(['[', ']']).to_owned(), port.parse().ok()?))
}

pub(super) async fn describe(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let is_asked = request.bool()?;
    let endpoints = if call.version >= 1 {
        request.i8()?
    } else {
        BROKERS
    };
    let includes_fenced = call.version >= 2 && request.bool()?;
    let only_brokers = |code| {
        Err(ResponseError::new(
            code,
            "this is the address of a broker: use bootstrap.servers",
        ))
    };
    let found = match endpoints {
        BROKERS => Brokers::read(call, client)
            .await
            .map_err(ResponseError::from),
        CONTROLLERS => only_brokers(KafkaError::MISMATCHED_ENDPOINT_TYPE),
        _ => only_brokers(KafkaError::UNSUPPORTED_ENDPOINT_TYPE),
    };
    let operations = Authorized::new(call, client, is_asked).on_cluster().await;
    response.throttle_time();
    write_error(response, found.as_ref().err());
    if call.version >= 1 {
        response.i8(BROKERS);
    }
    let (cluster_id, brokers) = match &found {
        Ok(found) => (found.cluster_id.as_str(), found.listed(includes_fenced)),
        Err(_) => ("", Vec::new()),
    };
    response.string(cluster_id);
    response.i32(number(call.session.config.node));
    response.array(brokers, |response, (broker, is_fenced)| {
        write_broker(response, broker);
        response.nullable_string(broker.rack.as_deref());
        if call.version >= 2 {
            response.bool(is_fenced);
        }
        response.end();
    });
    response.i32(operations);
    response.end();
    Ok(())
}

pub(super) fn write_broker(response: &mut Writer, broker: &Broker) {
    response.i32(broker.id);
    response.string(&broker.host);
    response.i32(broker.port);
}
