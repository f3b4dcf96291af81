//! `cluster`: status, leadership transfer, and the placement of replicas.

mod can_stop;
mod handover;
mod placement;
mod render;
mod replicas;
mod status;
mod stuck_moves;

use std::time::Duration;

use clap::{Args, Subcommand};
use flotilla_client::admin::ReplicaGoal;
use flotilla_client::{Client, NodeId, PartitionIndex, PlacementGoal, TopicName};
use tokio::time::{sleep, timeout};

use crate::context::Context;
use crate::error::CommandError;
use crate::output::OutputFormat;
use crate::prepare::{self, PrepareCommand};
use crate::values::{parse_node, parse_partition};
use crate::{Exit, Output};
use handover::{HandoverArgs, hand_over};
use placement::{AddNodeArgs, DrainArgs, RebalanceArgs, ReplaceArgs};
use replicas::{MovesArgs, ReassignArgs, SetReplicationFactorArgs};
use status::Status;

pub(crate) use placement::{ChangeArgs, change};

/// A leader of an earlier release tells only the lag of this instant, so a check looks this many times.
const EARLIER_RELEASE_SAMPLES: u32 = 10;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);
/// The status is shown without the role after this time.
const ROLE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Subcommand)]
pub enum ClusterCommand {
    #[command(flatten)]
    Files(PrepareCommand),
    #[command(flatten)]
    Online(OnlineCommand),
}

#[derive(Clone, Debug, Subcommand)]
pub enum OnlineCommand {
    /// Show nodes, leaders, and partitions that need attention
    Status(StatusArgs),
    /// Check whether a node can be stopped now without a pause of writes
    ///
    /// The exit code is 0 only if every partition, every coordinator and the metadata keep a majority of connected and current
    /// replicas without the node.
    CanStop(can_stop::CanStopArgs),
    /// Transfer the leadership of a partition to another replica
    TransferLeader(TransferLeaderArgs),
    /// Move a share of all replicas and leaders to a new node
    AddNode(AddNodeArgs),
    /// Move all replicas from a node to other nodes, so that it can be stopped
    Drain(DrainArgs),
    /// Permanently remove a lost node and recreate its replicas on other nodes
    Replace(ReplaceArgs),
    /// Add missing replicas, and distribute replicas and leaders evenly over the zones and nodes
    Rebalance(RebalanceArgs),
    /// Change the number of replicas of some or all topics
    SetReplicationFactor(SetReplicationFactorArgs),
    /// Move partitions to chosen nodes, or cancel their moves
    Reassign(ReassignArgs),
    /// List the replicas that are moving, with their progress
    Moves(MovesArgs),
    /// Confirm that the clocks are right after they have jumped ahead
    ///
    /// Retention ignores such a jump for 24 hours. After this command, it deletes all records that are too old by the new time.
    ConfirmClock,
    /// End all writes and save a final recovery point, so that a standby continues without loss
    Handover(HandoverArgs),
}

#[derive(Args, Clone, Debug)]
pub struct StatusArgs {
    /// Maximum lag of a healthy replica, in log entries. Up to 1000, the limits in bytes and time apply too
    #[arg(long, value_name = "N")]
    lag_max: Option<u64>,
    /// Exit with code 1 unless there are active nodes, all nodes are alive, all groups have leaders and all replicas are healthy
    #[arg(long)]
    check: bool,
    /// Check only that this node is alive, the metadata has a leader, and the node is current in all groups that have one
    #[arg(long, value_name = "NODE", requires = "check", value_parser = parse_node)]
    node: Option<NodeId>,
}

#[derive(Args, Clone, Debug)]
pub struct TransferLeaderArgs {
    /// Topic of the partition
    #[arg(value_parser = TopicName::parse)]
    topic: TopicName,
    /// Number of the partition
    #[arg(value_parser = parse_partition)]
    partition: PartitionIndex,
    /// Node that becomes the leader
    #[arg(long, value_name = "NODE", value_parser = parse_node)]
    to: NodeId,
}

pub(crate) async fn run(
    command: ClusterCommand,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let global = context.global;
    let command = match command {
        ClusterCommand::Files(command) => return prepare::run(command, global, context.output),
        ClusterCommand::Online(command) => command,
    };
    let client = global.connect().await?;
    let output = &mut *context.output;
    let (goal, change) = match command {
        OnlineCommand::Handover(args) => return hand_over(args, &client.admin(), context).await,
        OnlineCommand::Status(args) => {
            return status(args, &client, global.output, output).await;
        }
        OnlineCommand::CanStop(args) => {
            return can_stop::run(args, &client.admin(), global.output, output).await;
        }
        OnlineCommand::TransferLeader(args) => {
            return transfer_leader(args, &client, global.output, output).await;
        }
        OnlineCommand::ConfirmClock => return confirm_clock(&client, global.output, output).await,
        OnlineCommand::Moves(args) => {
            return replicas::list_moves(args, &client.admin(), global.output, output).await;
        }
        OnlineCommand::SetReplicationFactor(args) => args.into_goal(),
        OnlineCommand::Reassign(args) => args.into_goal(),
        OnlineCommand::AddNode(args) => (
            ReplicaGoal::Nodes(PlacementGoal::AddNode(args.node)),
            args.change,
        ),
        OnlineCommand::Drain(args) => {
            let goal = if args.cancel {
                PlacementGoal::CancelDrain(args.node)
            } else {
                PlacementGoal::DrainNode(args.node)
            };
            (ReplicaGoal::Nodes(goal), args.change)
        }
        OnlineCommand::Replace(args) => {
            let ReplaceArgs {
                node,
                with,
                force,
                change,
            } = args;
            let goal = PlacementGoal::ReplaceNode { node, with, force };
            (ReplicaGoal::Nodes(goal), change)
        }
        OnlineCommand::Rebalance(args) => {
            (ReplicaGoal::Nodes(PlacementGoal::Rebalance), args.change)
        }
    };
    let (admin, user) = (client.admin(), context.user.as_deref_mut());
    placement::change(&goal, &change, &admin, global.output, output, user).await
}

async fn status(
    args: StatusArgs,
    client: &Client,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let admin = client.admin();
    let mut samples_left = EARLIER_RELEASE_SAMPLES;
    loop {
        let cluster = admin.describe_cluster().await;
        let cluster = cluster.map_err(CommandError::cluster("describe the cluster"))?;
        let replication = admin.describe_replication(&cluster).await;
        let replication = replication.map_err(CommandError::cluster("describe the replicas"))?;
        let mut status = Status::of(&cluster, replication, args.lag_max);
        samples_left -= 1;
        if args.check && samples_left > 0 && status.may_lag_only_for_a_moment() {
            sleep(SAMPLE_INTERVAL).await;
            continue;
        }
        let zones = admin.list_zones().await;
        status.zones = zones.map_err(CommandError::cluster("read the zones of the nodes"))?;
        if cluster.metadata_leader.is_some() {
            match timeout(ROLE_TIMEOUT, admin.describe_archive(None)).await {
                Ok(Ok(archive)) => status.role = archive.role,
                Ok(Err(_)) | Err(_) => {
                    output.note("the role is unknown: see `flotilla archive status`")
                }
            }
        }
        render::status(&status, format, output)?;
        let (subject, problems) = match args.node {
            Some(node) => (format!("node {node}"), status.problems_of(node)),
            None => ("the cluster".to_owned(), status.problems()),
        };
        if args.check && !problems.is_empty() {
            let message = format!("{subject} is not healthy: {}", problems.join("; "));
            return Err(CommandError::Check { message });
        }
        return Ok(Exit::Done);
    }
}

async fn confirm_clock(
    client: &Client,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let jump = client.admin().confirm_clock().await;
    let jump = jump.map_err(CommandError::cluster("confirm the clocks"))?;
    match format {
        OutputFormat::Table if jump.is_zero() => {
            output.line("retention already follows the clocks")?
        }
        OutputFormat::Table => output.line(format_args!(
            "retention follows the clocks again; it was {:.1} hours behind",
            jump.as_secs_f64() / 3_600.0
        ))?,
        OutputFormat::Json => {
            output.json(&serde_json::json!({ "jump_ms": jump.as_millis() as u64 }))?
        }
    }
    Ok(Exit::Done)
}

async fn transfer_leader(
    args: TransferLeaderArgs,
    client: &Client,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let TransferLeaderArgs {
        topic,
        partition,
        to,
    } = args;
    let admin = client.admin();
    let operation = format!("make node {to} the leader of {topic}/{partition}");
    let leader = admin
        .transfer_leader(&topic, partition, to)
        .await
        .map_err(CommandError::cluster(operation))?;
    match format {
        OutputFormat::Table => output.line(format_args!(
            "node {} leads {topic}/{partition} in epoch {}",
            leader.node, leader.epoch
        ))?,
        OutputFormat::Json => output.json(&serde_json::json!({
            "topic": topic.as_str(),
            "partition": partition.get(),
            "leader": leader.node.get(),
            "leader_epoch": leader.epoch.get(),
        }))?,
    }
    Ok(Exit::Done)
}
