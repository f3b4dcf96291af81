//! `cluster set-replication-factor`, `reassign` and `moves`.

use clap::Args;
use flotilla_api_json::MovesBody;
use flotilla_client::admin::{Reassignment, ReplicaGoal};
use flotilla_client::{Admin, NodeId, PartitionIndex, PartitionName, TopicName};

use super::placement::{ChangeArgs, join, subject};
use crate::error::CommandError;
use crate::output::{OutputFormat, Table, or_dash};
use crate::values::{parse_node, parse_partition};
use crate::{Exit, Output};

#[derive(Args, Clone, Debug)]
pub struct SetReplicationFactorArgs {
    /// Number of replicas of each partition
    #[arg(value_name = "N")]
    factor: u32,
    /// Topics to change
    #[arg(value_name = "TOPIC", value_parser = TopicName::parse, required_unless_present = "all")]
    topics: Vec<TopicName>,
    /// Change all topics; internal topics keep at least the default
    #[arg(long, conflicts_with = "topics")]
    all: bool,
    #[command(flatten)]
    change: ChangeArgs,
}

#[derive(Args, Clone, Debug)]
pub struct ReassignArgs {
    /// Topic of the partitions
    #[arg(value_parser = TopicName::parse)]
    topic: TopicName,
    /// Numbers of the partitions
    #[arg(value_name = "PARTITION", value_parser = parse_partition, required = true)]
    partitions: Vec<PartitionIndex>,
    /// Nodes that hold the replicas afterwards, as 1,2,3. The first one is the preferred leader
    #[arg(long, value_name = "NODES", value_parser = parse_node, value_delimiter = ',', required_unless_present = "cancel")]
    to: Vec<NodeId>,
    /// Cancel the moves; the partitions stay on their current nodes
    #[arg(long, conflicts_with = "to")]
    cancel: bool,
    #[command(flatten)]
    change: ChangeArgs,
}

#[derive(Args, Clone, Debug)]
pub struct MovesArgs {
    /// Topics whose moves are listed [default: all topics, and the coordinators]
    #[arg(value_name = "TOPIC", value_parser = TopicName::parse)]
    topics: Vec<TopicName>,
}

impl SetReplicationFactorArgs {
    pub(super) fn into_goal(self) -> (ReplicaGoal, ChangeArgs) {
        let goal = if self.all {
            ReplicaGoal::ReplicationFactorOfAll(self.factor)
        } else {
            ReplicaGoal::ReplicationFactor(self.topics, self.factor)
        };
        (goal, self.change)
    }
}

impl ReassignArgs {
    pub(super) fn into_goal(self) -> (ReplicaGoal, ChangeArgs) {
        let reassignments = self.partitions.iter().map(|index| {
            let name = PartitionName::new(self.topic.clone(), *index);
            if self.cancel {
                Reassignment::cancel(name)
            } else {
                Reassignment::to(name, self.to.clone())
            }
        });
        (ReplicaGoal::Reassign(reassignments.collect()), self.change)
    }
}

pub(super) async fn list_moves(
    args: MovesArgs,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let moves = admin.list_moves(&args.topics).await;
    let moves = moves.map_err(CommandError::cluster("list the moves"))?;
    let mut table = Table::new(["WHAT", "FROM", "TO", "BYTES", "ENTRIES TO COPY"]);
    for status in &moves {
        let one = &status.placement;
        let (bytes, lag) = (or_dash(status.stored_bytes), or_dash(status.lag_entries));
        table.row([subject(one), join(&one.from), join(&one.to), bytes, lag]);
    }
    match format {
        OutputFormat::Json => output.json(&MovesBody::new(&moves))?,
        OutputFormat::Table if moves.is_empty() => output.line("no replicas are moving")?,
        OutputFormat::Table => output.line(table)?,
    }
    Ok(Exit::Done)
}
