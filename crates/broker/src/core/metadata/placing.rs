//! What a node does before it proposes to place replicas.

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_protocol::ApiError;
use flotilla_state::limits::REPLICATION_FACTOR_DEFAULT;
use flotilla_state::metadata::{
    ChosenReplicas, FormatLevel, MetadataCommand, MetadataState, NodeDuty, ReplicaCommand,
    RestoreCommand,
};
use flotilla_types::{NodeId, RaftGroupId};
use tokio::time::{Instant, timeout};

use crate::core::node::Node;

/// Maximum time that one command waits for the zones.
const ZONES_TIMEOUT: Duration = Duration::from_secs(5);
/// After this uptime, a node no longer expects that the other nodes are about to start.
const FORMING_TIME: Duration = Duration::from_secs(30);

/// Waits briefly before a command that places new groups, while a new cluster learns its zones. The cluster would correct
/// the placement later, but the groups would depend on one zone until then.
pub(super) async fn await_first_zones(node: &Node, command: &MetadataCommand, deadline: Instant) {
    let is_forming = node.config.zone.is_some() && node.started.elapsed() < FORMING_TIME;
    if !is_forming || !places_groups(command) {
        return;
    }
    let mut state = node.watch_state();
    let known = state.wait_for(|state| {
        let zones = state.zones();
        zones.is_settled() || (zones.are_used() && state.active_nodes().all(|id| zones.knows(id)))
    });
    let left = deadline.saturating_duration_since(Instant::now());
    let _ = timeout(ZONES_TIMEOUT.min(left / 2), known).await;
}

/// Waits briefly until the running nodes have registered their zones. A node does this a moment after it has joined.
pub(crate) async fn await_zones_of_live_nodes(node: &Node) {
    let live = node.live_nodes();
    let is_known = |state: &MetadataState| {
        let mut members = state.nodes().filter(|one| one.duty != NodeDuty::Removed);
        state.format_level() < ReplicaCommand::LEVEL
            || members.all(|one| !live.contains(&one.id) || state.zones().knows(one.id))
    };
    let mut state = node.watch_state();
    let _ = timeout(ZONES_TIMEOUT, state.wait_for(|state| is_known(state))).await;
}

/// Changes the creation of a topic whose replication factor a user has given, so that the factor does not grow with the
/// cluster. Below format level 2, that cannot be recorded.
pub(crate) fn with_chosen_factor(command: MetadataCommand, level: FormatLevel) -> MetadataCommand {
    match command {
        MetadataCommand::CreateTopic {
            name,
            partitions,
            replication_factor,
            config,
            is_internal: false,
        } if replication_factor < REPLICATION_FACTOR_DEFAULT && level >= ReplicaCommand::LEVEL => {
            MetadataCommand::Replicas(ReplicaCommand::CreateTopic {
                name,
                replicas: ChosenReplicas::Counts {
                    partitions,
                    replication_factor,
                },
                config,
            })
        }
        other => other,
    }
}

/// On the leader, before a command that places new groups: records the nodes that are down, so that each group has a majority
/// that runs.
pub(super) async fn record_absent_nodes(
    node: &Node,
    command: &MetadataCommand,
    deadline: Instant,
) -> Result<(), ApiError> {
    let state = node.state();
    if !places_groups(command) || state.format_level() < ReplicaCommand::ABSENCE_LEVEL {
        return Ok(());
    }
    let absent = absent_nodes(node, &state);
    if absent == *state.absent_nodes() {
        return Ok(());
    }
    let command = MetadataCommand::Replicas(ReplicaCommand::SetAbsent(Vec::from_iter(absent)));
    node.propose(&command, deadline).await.map(drop)
}

fn absent_nodes(node: &Node, state: &MetadataState) -> BTreeSet<NodeId> {
    let live = node.live_nodes();
    let mut absent = node.raft.absent_from(RaftGroupId::METADATA);
    absent.extend(state.active_nodes().filter(|id| !live.contains(id)));
    absent
}

/// Until the format level can record absent nodes: names the nodes of new partitions if the usual placement would leave one of them
/// without a majority that runs.
pub(crate) fn on_running_nodes(node: &Node, command: &MetadataCommand) -> Option<MetadataCommand> {
    let state = node.state();
    if !(ReplicaCommand::LEVEL..ReplicaCommand::ABSENCE_LEVEL).contains(&state.format_level()) {
        return None;
    }
    let away = absent_nodes(node, &state);
    let placed = match command {
        MetadataCommand::CreateTopic {
            name,
            partitions,
            replication_factor: replication_factor @ REPLICATION_FACTOR_DEFAULT..,
            config,
            is_internal: false,
        }
        | MetadataCommand::Replicas(ReplicaCommand::CreateTopic {
            name,
            replicas:
                ChosenReplicas::Counts {
                    partitions,
                    replication_factor,
                },
            config,
        }) => ReplicaCommand::CreateTopic {
            name: name.clone(),
            replicas: ChosenReplicas::Nodes(state.place_without(
                &away,
                *partitions,
                *replication_factor,
            )?),
            config: config.clone(),
        },
        MetadataCommand::AddPartitions { name, total } => {
            let topic = state.topic_named(name)?;
            let count = total.checked_sub(topic.partition_count())?;
            ReplicaCommand::AddPartitions {
                name: name.clone(),
                total: *total,
                replicas: state.place_without(&away, count, topic.replication_factor)?,
            }
        }
        _ => return None,
    };
    Some(MetadataCommand::Replicas(placed))
}

/// The format level for [`with_chosen_factor`]. A new cluster raises it a moment after it is ready, so this waits briefly
/// if the next added node would otherwise change one of the factors.
pub(crate) async fn level_for_factors(node: &Node, factors: &[u32]) -> FormatLevel {
    let default = node.default_replication_factor();
    if default < REPLICATION_FACTOR_DEFAULT && factors.contains(&default) {
        return node.await_format_level(ReplicaCommand::LEVEL).await;
    }
    node.state().format_level()
}

fn places_groups(command: &MetadataCommand) -> bool {
    match command {
        MetadataCommand::CreateTopic { .. }
        | MetadataCommand::AddPartitions { .. }
        | MetadataCommand::CreateCoordinators { .. }
        | MetadataCommand::Restore(RestoreCommand::Begin(..))
        | MetadataCommand::Replicas(ReplicaCommand::CreateTopic { .. }) => true,
        MetadataCommand::Together { commands, .. } => commands.iter().any(places_groups),
        MetadataCommand::OnBehalf(request) => places_groups(&request.command),
        MetadataCommand::Part(part) => part.is_last,
        _ => false,
    }
}
