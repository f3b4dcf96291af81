//! AlterPartitionReassignments and ListPartitionReassignments.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_client::admin::{
    MoveSubject, PlacementMove, PlacementOptions, Reassignment, ReplicaGoal,
};
use flotilla_client::{Client, ClientError, ErrorCode, NodeId, PartitionName};
use flotilla_local::AclTarget;
use flotilla_types::kafka_acl::AclOperation;

use super::placements::{Outcomes, Placements, write_outcomes};
use super::{Deadline, require_alter_cluster};
use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;
use crate::handlers::acl_checks;
use crate::handlers::cluster::number;
use crate::handlers::response_error::{ResponseError, write_error};
use crate::handlers::{Call, Handled};

/// Topics with their partitions, each with its target. `None` cancels a move.
type Targets = Vec<(String, Vec<(u32, Option<Vec<i32>>)>)>;

/// Checks the parts of one request.
struct Checks {
    placements: Placements,
    moves: BTreeMap<PartitionName, PlacementMove>,
    may_change_factor: bool,
}

pub(super) async fn alter(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let deadline = Deadline::after(request.i32()?);
    let may_change_factor = call.version < 1 || request.bool()?;
    let targets: Targets = request.structures(|request| {
        let topic = request.string()?;
        let partitions = request
            .structures(|request| Ok((request.u32()?, request.nullable_array(Reader::i32)?)))?;
        Ok((topic, partitions))
    })?;
    let outcomes = reassign_all(call, client, &targets, may_change_factor, deadline).await;
    response.throttle_time();
    if call.version >= 1 {
        response.bool(may_change_factor);
    }
    write_error(response, outcomes.as_ref().err());
    // Java's client counts the partitions of the response before it reports the error of the request.
    let outcomes = outcomes.unwrap_or_else(|error| all_failed(targets, &error));
    write_outcomes(response, outcomes);
    response.end();
    Ok(())
}

pub(super) async fn list(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let _timeout = request.i32()?;
    let wanted = request.nullable_array(|request| {
        let topic = (request.string()?, request.array(Reader::u32)?);
        request.end()?;
        Ok(topic)
    })?;
    let moves = match acl_checks::require(call, AclOperation::Describe, AclTarget::Cluster) {
        Ok(()) => moves(client).await,
        Err(refusal) => Err(refusal),
    };
    response.throttle_time();
    write_error(response, moves.as_ref().err());
    let wanted: Option<BTreeSet<(&str, u32)>> = wanted.as_ref().map(|topics| {
        let topics = topics.iter();
        topics
            .flat_map(|(topic, indexes)| indexes.iter().map(move |index| (topic.as_str(), *index)))
            .collect()
    });
    let moves = moves.unwrap_or_default();
    let mut topics: BTreeMap<&str, Vec<(u32, &PlacementMove)>> = BTreeMap::new();
    for (name, placement) in &moves {
        let (topic, index) = (name.topic.as_str(), name.partition.get());
        if wanted
            .as_ref()
            .is_none_or(|wanted| wanted.contains(&(topic, index)))
        {
            topics.entry(topic).or_default().push((index, placement));
        }
    }
    response.array(topics, |response, (topic, partitions)| {
        response.string(topic);
        response.array(partitions, |response, (index, placement)| {
            response.i32(index as i32);
            write_move(response, placement);
        });
        response.end();
    });
    response.end();
    Ok(())
}

fn all_failed(targets: Targets, error: &ResponseError) -> Outcomes {
    let mut outcomes = Outcomes::new();
    for (topic, partitions) in targets {
        let failed = partitions
            .into_iter()
            .map(|(index, _)| (index, Err(error.clone())));
        outcomes.push((topic, failed.collect()));
    }
    outcomes
}

fn write_move(response: &mut Writer, placement: &PlacementMove) {
    let before = placement.from.iter().copied();
    let removed: Vec<_> = before.filter(|node| !placement.to.contains(node)).collect();
    let all = [placement.to.as_slice(), removed.as_slice()].concat();
    for nodes in [all, placement.added().collect(), removed] {
        response.array(nodes, |response, node| response.i32(number(node)));
    }
    response.end();
}

/// The moves of the partitions that the caller may see.
async fn moves(client: &Client) -> Result<BTreeMap<PartitionName, PlacementMove>, ResponseError> {
    let listed = client.admin().list_moves(&[]).await;
    let mut moves = BTreeMap::new();
    for status in listed.map_err(ResponseError::of_cluster)? {
        if let MoveSubject::Partition(topic, index) = status.placement.subject.clone() {
            moves.insert(PartitionName::new(topic, index), status.placement);
        }
    }
    Ok(moves)
}

async fn reassign_all(
    call: &Call,
    client: &Client,
    targets: &Targets,
    may_change_factor: bool,
    deadline: Deadline,
) -> Result<Outcomes, ResponseError> {
    require_alter_cluster(client).await?;
    // The right to alter the cluster covers every partition that the caller names.
    let node = call.session.node_client()?;
    let placements = Placements::of_topics(node, targets.as_slice()).await?;
    let moves = moves(node).await?;
    let checks = Checks {
        placements,
        moves,
        may_change_factor,
    };
    let mut outcomes = Outcomes::new();
    // The changes that passed the checks, and the places of their outcomes.
    let (mut changes, mut places) = (Vec::new(), Vec::new());
    for (topic, partitions) in targets {
        let mut checked = Vec::new();
        for (index, target) in partitions {
            let outcome = checks.check(topic, *index, target.clone()).map(|change| {
                changes.push(change);
                places.push((outcomes.len(), checked.len()));
            });
            checked.push((*index, outcome));
        }
        outcomes.push((topic.clone(), checked));
    }
    let results = reassign_each(client, changes, deadline).await;
    for ((topic, partition), result) in places.into_iter().zip(results) {
        outcomes[topic].1[partition].1 = result;
    }
    Ok(outcomes)
}

/// The cluster makes all changes of a call or none, but in Kafka each has its own outcome. So after a refusal, they are
/// tried one by one.
async fn reassign_each(
    client: &Client,
    changes: Vec<Reassignment>,
    deadline: Deadline,
) -> Vec<Result<(), ResponseError>> {
    if changes.len() > 1 {
        match reassign(client, changes.clone()).await {
            Err(error) if is_about_one_change(&error) => {}
            outcome => return vec![outcome.map_err(ResponseError::of_assignment); changes.len()],
        }
    }
    let mut outcomes = Vec::new();
    for change in changes {
        outcomes.push(match deadline.check() {
            Ok(()) => reassign(client, vec![change])
                .await
                .map_err(ResponseError::of_assignment),
            Err(late) => Err(late),
        });
    }
    outcomes
}

async fn reassign(client: &Client, changes: Vec<Reassignment>) -> Result<(), ClientError> {
    let goal = ReplicaGoal::Reassign(changes);
    client
        .admin()
        .change_replicas(&goal, PlacementOptions::default())
        .await?;
    Ok(())
}

fn is_about_one_change(error: &ClientError) -> bool {
    use ErrorCode::{InvalidArgument, NotEnoughNodes, UnknownNode, UnknownPartition, UnknownTopic};
    matches!(
        error.code(),
        InvalidArgument | NotEnoughNodes | UnknownNode | UnknownPartition | UnknownTopic
    )
}

impl Checks {
    fn check(
        &self,
        topic: &str,
        index: u32,
        target: Option<Vec<i32>>,
    ) -> Result<Reassignment, ResponseError> {
        let (name, partition) = self.placements.find(topic, index)?;
        let moving = self.moves.get(&name);
        let Some(target) = target else {
            return match moving {
                Some(_) => Ok(Reassignment::cancel(name)),
                None => Err(ResponseError::new(
                    KafkaError::NO_REASSIGNMENT_IN_PROGRESS,
                    "the partition is not being moved",
                )),
            };
        };
        let nodes = target
            .into_iter()
            .map(|id| u64::try_from(id).ok().map(NodeId::new));
        let Some(nodes) = nodes
            .collect::<Option<Vec<_>>>()
            .filter(|nodes| !nodes.is_empty())
        else {
            let message = "name at least one broker, and no negative id";
            return Err(ResponseError::new(
                KafkaError::INVALID_REPLICA_ASSIGNMENT,
                message,
            ));
        };
        let factor = moving.map_or(partition.replicas.len(), |moving| moving.to.len());
        if !self.may_change_factor && nodes.len() != factor {
            let message = format!(
                "the partition has {factor} replicas, and the request forbids to change that"
            );
            return Err(ResponseError::new(
                KafkaError::INVALID_REPLICATION_FACTOR,
                message,
            ));
        }
        Ok(Reassignment::to(name, nodes))
    }
}
