//! The cluster's status as tables and as JSON.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_api_json::{MoveBody, ReplicaBody};
use flotilla_client::admin::{ArchiveRole, ReplicaLag, ReplicatedGroup, Replication};
use flotilla_client::{NodeDescription, NodeHoldings, NodeId, PartitionDescription};
use serde::Serialize;

use super::placement::join;
use super::status::{NodeLoad, Status, UnderReplicated};
use crate::Output;
use crate::error::CommandError;
use crate::output::{OutputFormat, Table};

#[derive(Serialize)]
struct StatusJson<'a> {
    cluster_id: String,
    answered_by: u64,
    role: Option<&'static str>,
    is_well: bool,
    metadata_leader: Option<u64>,
    nodes: Vec<NodeJson<'a>>,
    partitions: Vec<PartitionJson<'a>>,
    partitions_without_leader: Vec<PartitionNameJson<'a>>,
    under_replicated: Vec<UnderReplicatedJson<'a>>,
    under_replicated_internal: Vec<InternalJson>,
    unregistered_nodes: Vec<u64>,
    moves: Vec<MoveBody>,
    removed_nodes: Vec<u64>,
}

#[derive(Serialize)]
struct NodeJson<'a> {
    id: u64,
    alive: bool,
    address: &'a str,
    leaders: usize,
    replicas: usize,
    duty: &'static str,
    zone: Option<&'a str>,
    drained: bool,
    replicas_leaving: u32,
    replicas_arriving: u32,
}

#[derive(Serialize)]
struct PartitionNameJson<'a> {
    topic: &'a str,
    partition: u32,
}

#[derive(Serialize)]
struct PartitionJson<'a> {
    topic: &'a str,
    partition: u32,
    leader: Option<u64>,
    leader_epoch: Option<u64>,
    log_start: Option<u64>,
    high_watermark: Option<u64>,
    stored_bytes: Option<u64>,
    replicas: Vec<ReplicaBody>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    moving_to: Vec<u64>,
}

#[derive(Serialize)]
struct UnderReplicatedJson<'a> {
    topic: &'a str,
    partition: u32,
    behind: Vec<ReplicaBody>,
}

/// A coordinator, or the metadata.
#[derive(Serialize)]
struct InternalJson {
    group: String,
    leader: Option<u64>,
    behind: Vec<ReplicaBody>,
}

pub(super) fn status(
    status: &Status<'_>,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    match format {
        OutputFormat::Table => write_tables(status, output),
        OutputFormat::Json => output.json(&status_json(status)),
    }
}

fn write_tables(status: &Status<'_>, output: &mut Output) -> Result<(), CommandError> {
    let cluster = status.cluster;
    output.line(format_args!(
        "cluster {}: {} partitions, {} without a leader, {} under-replicated",
        cluster.cluster_id,
        cluster.partitions.len(),
        status.leaderless.len(),
        status.under_replicated.len()
    ))?;
    match cluster.metadata_leader {
        Some(leader) => output.line(format_args!("node {} leads the metadata", leader.node))?,
        None => output.line("the metadata has no leader")?,
    }
    if let Some(role) = status.role {
        output.line(format_args!("role: {}", role.as_str()))?;
    }
    if status.is_view_of_minority() {
        output.line(format_args!(
            "this is only the view of node {}, which reaches no majority: the others may be working",
            cluster.answered_by
        ))?;
    }
    if !cluster.moves.is_empty() {
        output.line(format_args!(
            "{} partitions and coordinators are moving",
            cluster.moves.len()
        ))?;
    }
    if !cluster.removed_nodes.is_empty() {
        let removed: Vec<_> = cluster
            .removed_nodes
            .iter()
            .map(NodeId::to_string)
            .collect();
        output.line(format_args!(
            "permanently removed: node {}",
            removed.join(", ")
        ))?;
    }
    for node in &status.replication.unregistered_nodes {
        output.line(format_args!("node {node} has never joined"))?;
    }
    let mut nodes = Table::new([
        "NODE", "ALIVE", "DUTY", "LEADERS", "REPLICAS", "MOVING", "ADDRESS",
    ]);
    for (node, load) in cluster.nodes.iter().zip(&status.nodes) {
        nodes.row([
            node.id.to_string(),
            if node.alive { "yes" } else { "no" }.to_owned(),
            if node.is_drained {
                "drained".to_owned()
            } else {
                node.duty.as_str().to_owned()
            },
            load.leaders.to_string(),
            load.replicas.to_string(),
            describe_moving(&node.holdings),
            node.addresses.client.clone(),
        ]);
    }
    output.line(nodes)?;
    write_zones(status, output)?;
    write_unhealthy(status, output)
}

fn write_unhealthy(status: &Status<'_>, output: &mut Output) -> Result<(), CommandError> {
    let mut unhealthy = Table::new(["PARTITION", "LEADER", "REPLICAS BEHIND"]);
    for partition in &status.leaderless {
        let name = format!("{}/{}", partition.topic, partition.index);
        unhealthy.row([name, "none".to_owned(), "-".to_owned()]);
    }
    for UnderReplicated { partition, behind } in &status.under_replicated {
        let name = format!("{}/{}", partition.topic, partition.index);
        let leader = partition.leader.map(|leader| leader.node.to_string());
        unhealthy.row([name, leader.unwrap_or_default(), describe_behind(behind)]);
    }
    for row in internal_rows(status) {
        unhealthy.row(row);
    }
    if unhealthy.is_empty() {
        return Ok(());
    }
    output.line("")?;
    output.line(unhealthy)
}

/// Coordinators with the same problem share a row, because a node that is down affects all of them.
fn internal_rows(status: &Status<'_>) -> impl Iterator<Item = [String; 3]> {
    let mut alike: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (group, behind) in &status.internal {
        let is_coordinator = matches!(group.subject, ReplicatedGroup::Coordinator(_));
        let behind = group
            .leader
            .map_or_else(|| "-".to_owned(), |_| describe_behind(behind));
        alike
            .entry((is_coordinator, behind))
            .or_default()
            .push(group);
    }
    alike.into_iter().map(|((_, behind), groups)| {
        let name = match groups[..] {
            [group] => format!("({})", group.subject),
            _ => format!("({} coordinators)", groups.len()),
        };
        let leaders: BTreeSet<_> = groups.iter().filter_map(|group| group.leader).collect();
        if leaders.is_empty() {
            [name, "none".to_owned(), behind]
        } else {
            [name, join(&Vec::from_iter(leaders)), behind]
        }
    })
}

/// Writes nothing for a cluster without zones.
fn write_zones(status: &Status<'_>, output: &mut Output) -> Result<(), CommandError> {
    if status.zones.is_empty() {
        return Ok(());
    }
    let mut zones: BTreeMap<&str, Vec<NodeId>> = BTreeMap::new();
    for node in &status.cluster.nodes {
        let zone = status.zones.get(&node.id).map_or("(none)", String::as_str);
        zones.entry(zone).or_default().push(node.id);
    }
    let mut table = Table::new(["ZONE", "NODES"]);
    for (zone, nodes) in zones {
        table.row([zone.to_owned(), join(&nodes)]);
    }
    output.line("")?;
    output.line(table)
}

/// The number of arriving and leaving replicas, including those of coordinators.
fn describe_moving(holdings: &NodeHoldings) -> String {
    match (holdings.arriving, holdings.leaving) {
        (0, 0) => "-".to_owned(),
        (arriving, 0) => format!("+{arriving}"),
        (0, leaving) => format!("-{leaving}"),
        (arriving, leaving) => format!("+{arriving} -{leaving}"),
    }
}

fn describe_behind(behind: &[ReplicaLag]) -> String {
    let behind: Vec<_> = behind.iter().map(ToString::to_string).collect();
    behind.join(", ")
}

fn status_json<'a>(status: &'a Status<'a>) -> StatusJson<'a> {
    let cluster = status.cluster;
    let nodes = cluster.nodes.iter().zip(&status.nodes);
    let leaderless = status.leaderless.iter();
    let under_replicated = status.under_replicated.iter();
    let internal = status.internal.iter().map(|(group, behind)| InternalJson {
        group: group.subject.to_string(),
        leader: group.leader.map(NodeId::get),
        behind: behind.iter().map(ReplicaBody::from).collect(),
    });
    let unregistered = status.replication.unregistered_nodes.iter();
    StatusJson {
        cluster_id: cluster.cluster_id.to_string(),
        answered_by: cluster.answered_by.get(),
        role: status.role.map(ArchiveRole::as_str),
        is_well: status.is_well(),
        metadata_leader: cluster.metadata_leader.map(|leader| leader.node.get()),
        nodes: nodes
            .map(|(node, load)| node_json(node, load, status.zones.get(&node.id)))
            .collect(),
        partitions: cluster
            .partitions
            .iter()
            .map(|one| partition_json(one, &status.replication))
            .collect(),
        partitions_without_leader: leaderless
            .map(|partition| PartitionNameJson {
                topic: partition.topic.as_str(),
                partition: partition.index.get(),
            })
            .collect(),
        under_replicated: under_replicated.map(under_replicated_json).collect(),
        under_replicated_internal: internal.collect(),
        unregistered_nodes: unregistered.map(|node| node.get()).collect(),
        moves: cluster.moves.iter().map(MoveBody::from).collect(),
        removed_nodes: cluster
            .removed_nodes
            .iter()
            .map(|node| node.get())
            .collect(),
    }
}

fn node_json<'a>(
    node: &'a NodeDescription,
    load: &NodeLoad,
    zone: Option<&'a String>,
) -> NodeJson<'a> {
    NodeJson {
        id: node.id.get(),
        alive: node.alive,
        address: &node.addresses.client,
        leaders: load.leaders,
        replicas: load.replicas,
        duty: node.duty.as_str(),
        zone: zone.map(String::as_str),
        drained: node.is_drained,
        replicas_leaving: node.holdings.leaving,
        replicas_arriving: node.holdings.arriving,
    }
}

fn partition_json<'a>(
    partition: &'a PartitionDescription,
    replication: &Replication,
) -> PartitionJson<'a> {
    PartitionJson {
        topic: partition.topic.as_str(),
        partition: partition.index.get(),
        leader: partition.leader.map(|leader| leader.node.get()),
        leader_epoch: partition.leader.map(|leader| leader.epoch.get()),
        log_start: partition.log_start.map(|offset| offset.get()),
        high_watermark: partition.high_watermark.map(|offset| offset.get()),
        stored_bytes: partition.stored_bytes,
        replicas: ReplicaBody::all_of(partition, replication),
        moving_to: partition.moving_to.iter().map(|node| node.get()).collect(),
    }
}

fn under_replicated_json<'a>(unhealthy: &UnderReplicated<'a>) -> UnderReplicatedJson<'a> {
    let behind = unhealthy.behind.iter();
    UnderReplicatedJson {
        topic: unhealthy.partition.topic.as_str(),
        partition: unhealthy.partition.index.get(),
        behind: behind.map(ReplicaBody::from).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::status::tests::{cluster, status_of};
    use super::*;
    use crate::output::Captured;

    #[test]
    fn unhealthy_partitions_are_listed_below_nodes() {
        let mut cluster = cluster(
            &[3],
            &[(Some(1), [Some(0), Some(11), Some(5)]), (None, [None; 3])],
        );
        cluster.nodes[1].holdings.arriving = 3;
        cluster.nodes[2].is_drained = true;
        let (mut output, captured) = Captured::new();
        status(&status_of(&cluster, 10), OutputFormat::Table, &mut output).unwrap();
        assert_eq!(
            captured.data(),
            "cluster 07070707070707070707070707070707: 2 partitions, 1 without a leader, \
             1 under-replicated\n\
             node 1 leads the metadata\n\
             NODE  ALIVE  DUTY     LEADERS  REPLICAS  MOVING  ADDRESS\n\
             \x20  1  yes    active         1         2  -       127.0.0.1:7410\n\
             \x20  2  yes    active         0         2  +3      127.0.0.1:7420\n\
             \x20  3  no     drained        0         2  -       127.0.0.1:7430\n\
             \n\
             PARTITION  LEADER  REPLICAS BEHIND\n\
             orders/1   none    -\n\
             orders/0   1       node 2 by 11 entries, node 3 is down\n"
        );
    }

    #[test]
    fn unknown_values_are_null_in_json() {
        let cluster = cluster(&[], &[(None, [None; 3])]);
        let (mut output, captured) = Captured::new();
        status(&status_of(&cluster, 10), OutputFormat::Json, &mut output).unwrap();
        let printed: serde_json::Value = serde_json::from_str(&captured.data()).unwrap();
        assert_eq!(printed["is_well"], false);
        assert_eq!(printed["partitions"][0]["leader"], serde_json::Value::Null);
        assert_eq!(printed["partitions_without_leader"][0]["topic"], "orders");
    }
}
