//! DescribeQuorum: the metadata group, as Kafka's controllers. Its offsets count the changes of the metadata.

use flotilla_client::Client;
use flotilla_client::admin::{NodeDescription, PartitionLeader, ReplicaLag, ReplicatedGroup};
use flotilla_client::internal::kafka_admin::{GetMetadataVersionRequest, KafkaAdmin};

use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;
use crate::handlers::cluster::{NO_NODE, number};
use crate::handlers::response_error::{ResponseError, code_of};
use crate::handlers::{Call, Handled};

const METADATA_TOPIC: &str = "__cluster_metadata";
/// For an offset or a time.
const UNKNOWN: i64 = -1;
const NO_EPOCH: i32 = -1;

#[derive(Default)]
struct Quorum {
    leader: Option<PartitionLeader>,
    version: u64,
    replicas: Vec<ReplicaLag>,
    nodes: Vec<NodeDescription>,
}

pub(super) async fn describe(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let mut topics =
        request.structures(|request| Ok((request.string()?, request.structures(Reader::i32)?)))?;
    let is_metadata =
        matches!(&topics[..], [(topic, indexes)] if topic == METADATA_TOPIC && indexes[..] == [0]);
    let quorum = read(client).await;
    response.i16(code_of(&quorum));
    if call.version >= 2 {
        response.nullable_string(quorum.as_ref().err().map(|error| error.message.as_str()));
    }
    if quorum.is_err() {
        topics.clear();
    }
    let quorum = quorum.ok().filter(|_| is_metadata).unwrap_or_default();
    let error = match quorum.leader {
        Some(_) => KafkaError::NONE,
        None if is_metadata => KafkaError::NOT_LEADER_OR_FOLLOWER,
        None => KafkaError::UNKNOWN_TOPIC_OR_PARTITION,
    };
    response.array(topics, |response, (topic, indexes)| {
        response.string(&topic);
        response.array(indexes, |response, index| {
            response.i32(index);
            response.i16(error.0);
            write_partition(call, response, &quorum);
        });
        response.end();
    });
    if call.version >= 2 {
        response.array(&quorum.nodes, write_node);
    }
    response.end();
    Ok(())
}

async fn read(client: &Client) -> Result<Quorum, ResponseError> {
    let (admin, internal) = (client.admin(), KafkaAdmin::new(client));
    let version = internal.read(&GetMetadataVersionRequest {}).await;
    let version = version.map_err(ResponseError::of_cluster)?.version;
    let cluster = admin.describe_cluster().await?;
    let replication = admin.describe_replication(&cluster).await?;
    let mut groups = replication.groups.into_values();
    let metadata = groups.find(|group| group.subject == ReplicatedGroup::Metadata);
    Ok(Quorum {
        leader: cluster.metadata_leader,
        version,
        replicas: metadata.map(|group| group.replicas).unwrap_or_default(),
        nodes: cluster.nodes,
    })
}

fn write_partition(call: &Call, response: &mut Writer, quorum: &Quorum) {
    if call.version >= 2 {
        response.nullable_string(None);
    }
    let leader = quorum.leader.map(|leader| leader.node);
    let epoch = quorum
        .leader
        .and_then(|leader| i32::try_from(leader.epoch.get()).ok());
    response.i32(leader.map_or(NO_NODE, number));
    response.i32(epoch.unwrap_or(NO_EPOCH));
    response.i64(quorum.version as i64);
    for is_voter in [true, false] {
        let replicas = quorum
            .replicas
            .iter()
            .filter(|one| one.is_voter == is_voter);
        response.array(Vec::from_iter(replicas), |response, replica| {
            response.i32(number(replica.node));
            if call.version >= 2 {
                response.uuid(0); // directory
            }
            let lag = if Some(replica.node) == leader {
                Some(0)
            } else {
                replica.entries
            };
            let end = lag.map(|lag| quorum.version.saturating_sub(lag) as i64);
            response.i64(end.unwrap_or(UNKNOWN));
            if call.version >= 1 {
                response.i64(UNKNOWN); // last fetch
                response.i64(UNKNOWN); // last caught up
            }
            response.end();
        });
    }
    response.end();
}

fn write_node(response: &mut Writer, node: &NodeDescription) {
    response.i32(number(node.id));
    let address = node.addresses.peer.rsplit_once(':');
    let address = address.and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)));
    response.array(address, |response, (host, port)| {
        response.string("PEER");
        response.string(host.trim_matches(['[', ']']));
        response.i16(port as i16);
        response.end();
    });
    response.end();
}
