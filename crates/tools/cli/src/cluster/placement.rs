//! `cluster add-node`, `drain`, `replace` and `rebalance`, and the steps of all changes of the placement of replicas.
//!
//! The plan that is shown before a change is the response of the cluster to a dry run. The change is made only if the
//! placement has not changed since. The cluster then moves the replicas without this process.

use std::time::Duration;

use clap::Args;
use flotilla_api_json::PlacementChangeBody;
use flotilla_client::admin::{FactorChange, ReplicaChange, ReplicaGoal};
use flotilla_client::{
    Admin, ClusterDescription, MoveSubject, NodeId, PlacementGoal, PlacementMove, PlacementOptions,
    TopicName,
};
use tokio::time::sleep;

use super::stuck_moves;
use crate::error::CommandError;
use crate::output::{OutputFormat, Table};
use crate::prompt::{Ask, Prompt};
use crate::values::parse_node;
use crate::{Exit, Output};

/// Interval at which `--wait` checks the remaining moves.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Args, Clone, Debug)]
pub struct AddNodeArgs {
    /// Node to add; it was started with --join
    #[arg(value_name = "NODE", value_parser = parse_node)]
    pub(super) node: NodeId,
    #[command(flatten)]
    pub(super) change: ChangeArgs,
}

#[derive(Args, Clone, Debug)]
pub struct DrainArgs {
    /// Node to drain
    #[arg(value_name = "NODE", value_parser = parse_node)]
    pub(super) node: NodeId,
    /// Cancel the drain; the node gets replicas again
    #[arg(long)]
    pub(super) cancel: bool,
    #[command(flatten)]
    pub(super) change: ChangeArgs,
}

#[derive(Args, Clone, Debug)]
pub struct ReplaceArgs {
    /// Node that is lost
    #[arg(value_name = "NODE", value_parser = parse_node)]
    pub(super) node: NodeId,
    /// Node that gets its replicas [default: the nodes with the fewest replicas]
    #[arg(long, value_name = "NODE", value_parser = parse_node)]
    pub(super) with: Option<NodeId>,
    /// Replace the node even if it is running
    #[arg(long)]
    pub(super) force: bool,
    #[command(flatten)]
    pub(super) change: ChangeArgs,
}

#[derive(Args, Clone, Debug)]
pub struct RebalanceArgs {
    #[command(flatten)]
    pub(super) change: ChangeArgs,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct ChangeArgs {
    /// Show the changes without making them
    #[arg(long, conflicts_with = "wait")]
    pub(crate) dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
    /// Wait until all replicas have moved and draining nodes can be stopped
    #[arg(long)]
    wait: bool,
}

/// Shows the plan, asks for confirmation, makes the change, and waits if `--wait` is given.
pub(crate) async fn change(
    goal: &ReplicaGoal,
    args: &ChangeArgs,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
    user: Option<&mut (dyn Ask + 'static)>,
) -> Result<Exit, CommandError> {
    let preview = PlacementOptions {
        dry_run: true,
        ..PlacementOptions::default()
    };
    let plan = request_change(goal, preview, admin).await?;
    let changes_nothing = plan.is_empty();
    if args.dry_run || changes_nothing {
        show(&plan, !args.dry_run, format, output)?;
    } else {
        if format == OutputFormat::Table {
            print_plan(&plan, output)?;
            // The plan comes before the question.
            output.flush()?;
        }
        if !args.yes && !is_confirmed(goal, &plan, format, output, user).await? {
            output.note("nothing was changed");
            return Ok(Exit::Failed);
        }
        let change = PlacementOptions {
            dry_run: false,
            if_placement_version: Some(plan.placement.placement_version),
        };
        let changed = request_change(goal, change, admin).await?;
        match format {
            OutputFormat::Table => output.line("the cluster has started these changes")?,
            OutputFormat::Json => output.json(&PlacementChangeBody::new(&changed, true))?,
        }
    }
    if args.wait {
        output.flush()?;
        wait_until_settled(goal, admin, output).await?;
    } else if !args.dry_run && !changes_nothing {
        output.note("`cluster moves` shows the remaining moves; --wait waits for them");
    }
    Ok(Exit::Done)
}

async fn request_change(
    goal: &ReplicaGoal,
    options: PlacementOptions,
    admin: &Admin,
) -> Result<ReplicaChange, CommandError> {
    let operation = match goal {
        ReplicaGoal::Nodes(PlacementGoal::AddNode(node)) => format!("add node {node}"),
        ReplicaGoal::Nodes(PlacementGoal::DrainNode(node)) => format!("drain node {node}"),
        ReplicaGoal::Nodes(PlacementGoal::CancelDrain(node)) => {
            format!("cancel the drain of node {node}")
        }
        ReplicaGoal::Nodes(PlacementGoal::ReplaceNode { node, .. }) => {
            format!("replace node {node}")
        }
        ReplicaGoal::Nodes(PlacementGoal::Rebalance) => "rebalance replicas and leaders".to_owned(),
        ReplicaGoal::Reassign(_) => "reassign the partitions".to_owned(),
        _ => "change the replication factor".to_owned(),
    };
    let changed = admin.change_replicas(goal, options).await;
    let mut change = changed.map_err(CommandError::cluster(operation))?;
    if let ReplicaGoal::Nodes(PlacementGoal::ReplaceNode { node, .. }) = goal {
        let warning = stuck_moves::predict(&change.placement.moves, *node);
        change.warnings.extend(warning);
    }
    Ok(change)
}

async fn is_confirmed(
    goal: &ReplicaGoal,
    plan: &ReplicaChange,
    format: OutputFormat,
    output: &mut Output,
    user: Option<&mut (dyn Ask + 'static)>,
) -> Result<bool, CommandError> {
    let mut prompt = Prompt::new(user, output);
    if !prompt.has_user() {
        if format == OutputFormat::Json {
            output.json(&PlacementChangeBody::new(plan, false))?;
            output.flush()?;
        }
        let message = "nothing was changed: confirm the change with --yes";
        return Err(CommandError::usage(message));
    }
    let question = match goal {
        ReplicaGoal::Nodes(PlacementGoal::ReplaceNode { node, .. }) => {
            format!("Permanently remove node {node}? Its id cannot be used again (y/n)")
        }
        _ => "Make these changes (y/n)".to_owned(),
    };
    prompt.confirm(&question).await
}

/// Waits until no replicas move. The moves continue if the user interrupts the command.
async fn wait_until_settled(
    goal: &ReplicaGoal,
    admin: &Admin,
    output: &mut Output,
) -> Result<(), CommandError> {
    let shows_progress = output.can_show_progress(false);
    let mut is_first = true;
    loop {
        let Some(progress) = remaining(goal, admin).await? else {
            output.note("all moves are completed");
            return Ok(());
        };
        if shows_progress {
            output.progress(progress);
        } else if std::mem::take(&mut is_first) {
            output.note(progress);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Describes what remains to be done. For a goal that names topics, this needs no right for the cluster.
async fn remaining(goal: &ReplicaGoal, admin: &Admin) -> Result<Option<String>, CommandError> {
    let failed = CommandError::cluster("read the remaining moves");
    let mut topics: Vec<TopicName> = match goal {
        ReplicaGoal::ReplicationFactor(topics, _) => topics.clone(),
        ReplicaGoal::Reassign(all) => all.iter().map(|one| one.partition.topic.clone()).collect(),
        _ => {
            let cluster = admin.describe_cluster().await.map_err(failed)?;
            if let Some(message) = stuck_moves::detect(&cluster) {
                return Err(CommandError::Check { message });
            }
            return Ok((!cluster.is_settled()).then(|| describe_progress(&cluster)));
        }
    };
    topics.dedup();
    let moves = admin.list_moves(&topics).await.map_err(failed)?;
    let behind: u64 = moves.iter().filter_map(|one| one.lag_entries).sum();
    let count = moves.len();
    Ok((count > 0).then(|| format!("{count} moves remaining; {behind} log entries remaining")))
}

fn describe_progress(cluster: &ClusterDescription) -> String {
    let partitions = cluster.partitions.iter();
    let arriving = partitions.flat_map(|partition| {
        let replicas = partition.replicas.iter();
        replicas.filter(|replica| {
            partition.moving_to.contains(&replica.node) && replica.is_voter != Some(true)
        })
    });
    let lags: Vec<_> = arriving.map(|replica| replica.lag_entries).collect();
    let behind: u64 = lags.iter().flatten().sum();
    format!(
        "{} moves remaining; {} replicas are being copied, {behind} log entries remaining",
        cluster.moves.len(),
        lags.len()
    )
}

fn show(
    plan: &ReplicaChange,
    is_applied: bool,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    match format {
        OutputFormat::Table => print_plan(plan, output),
        OutputFormat::Json => output.json(&PlacementChangeBody::new(plan, is_applied)),
    }
}

fn print_plan(plan: &ReplicaChange, output: &mut Output) -> Result<(), CommandError> {
    print_changes(plan, output)?;
    if !plan.warnings.is_empty() {
        output.flush()?;
    }
    for warning in &plan.warnings {
        output.note(format_args!("warning: {warning}"));
    }
    Ok(())
}

fn print_changes(plan: &ReplicaChange, output: &mut Output) -> Result<(), CommandError> {
    if plan.is_empty() {
        return output.line("nothing to change");
    }
    let (factors, plan) = (&plan.factors, &plan.placement);
    for change in &plan.duties {
        output.line(format_args!(
            "node {} changes from {} to {}",
            change.node,
            change.before.as_str(),
            change.after.as_str()
        ))?;
    }
    for FactorChange {
        topic,
        before,
        after,
        ..
    } in factors
    {
        if before == after {
            output.line(format_args!(
                "topic {topic} keeps replication factor {after} when nodes are added"
            ))?;
        } else {
            output.line(format_args!(
                "topic {topic} changes from replication factor {before} to {after}"
            ))?;
        }
    }
    let copies: usize = plan.moves.iter().map(|one| one.added().count()).sum();
    output.line(format_args!(
        "{} partitions and coordinators to change, {copies} replicas to copy",
        plan.moves.len()
    ))?;
    let mut table = Table::new(["WHAT", "FROM", "TO"]);
    for one in &plan.moves {
        table.row([subject(one), join(&one.from), join(&one.to)]);
    }
    if table.is_empty() {
        Ok(())
    } else {
        output.line(table)
    }
}

pub(super) fn subject(one: &PlacementMove) -> String {
    match &one.subject {
        MoveSubject::Partition(topic, index) => format!("{topic}/{index}"),
        MoveSubject::Coordinator(number) => format!("coordinator {number}"),
    }
}

pub(super) fn join(nodes: &[NodeId]) -> String {
    let nodes: Vec<_> = nodes.iter().map(NodeId::to_string).collect();
    nodes.join(", ")
}

#[cfg(test)]
mod tests {
    use flotilla_client::{DutyChange, NodeDuty, PartitionIndex, PlacementChange};
    use flotilla_types::RaftGroupId;

    use super::*;
    use crate::output::Captured;

    fn plan() -> PlacementChange {
        let nodes = |ids: [u64; 3]| ids.map(NodeId::new).to_vec();
        let topic = TopicName::parse("orders").unwrap();
        PlacementChange {
            placement_version: 9,
            duties: vec![DutyChange {
                node: NodeId::new(4),
                before: NodeDuty::Spare,
                after: NodeDuty::Active,
            }],
            moves: vec![
                PlacementMove {
                    raft_group: RaftGroupId::new(2),
                    subject: MoveSubject::Partition(topic, PartitionIndex::new(1)),
                    from: nodes([1, 2, 3]),
                    to: nodes([4, 2, 3]),
                },
                PlacementMove {
                    raft_group: RaftGroupId::new(7),
                    subject: MoveSubject::Coordinator(3),
                    from: nodes([2, 1, 3]),
                    to: nodes([1, 2, 3]),
                },
            ],
        }
    }

    #[test]
    fn plan_lists_duties_and_moves() {
        let (mut output, captured) = Captured::new();
        show(&plan().into(), false, OutputFormat::Table, &mut output).unwrap();
        assert_eq!(
            captured.data(),
            "node 4 changes from spare to active\n\
             2 partitions and coordinators to change, 1 replicas to copy\n\
             WHAT           FROM     TO\n\
             orders/1       1, 2, 3  4, 2, 3\n\
             coordinator 3  2, 1, 3  1, 2, 3\n"
        );
    }

    #[test]
    fn json_distinguishes_partitions_from_coordinators() {
        let (mut output, captured) = Captured::new();
        show(&plan().into(), true, OutputFormat::Json, &mut output).unwrap();
        let printed: serde_json::Value = serde_json::from_str(&captured.data()).unwrap();
        assert_eq!(printed["applied"], true);
        assert_eq!(printed["duties"][0]["after"], "active");
        assert_eq!(printed["moves"][0]["topic"], "orders");
        assert_eq!(printed["moves"][0]["to"][0], 4);
        assert_eq!(printed["moves"][1]["coordinator"], 3);
        assert_eq!(printed["moves"][1].get("topic"), None);
    }
}
