//! `cluster can-stop`.

use std::time::Duration;

use clap::Args;
use flotilla_api_json::StopCheckBody;
use flotilla_client::admin::{StopCheck, StopObstacle, StopObstacleKind};
use flotilla_client::{Admin, NodeId};
use tokio::time::{Instant, sleep};

use crate::error::CommandError;
use crate::output::OutputFormat;
use crate::values::{parse_duration, parse_node};
use crate::{Exit, Output};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const NAMES_MAX: usize = 5;

#[derive(Args, Clone, Debug)]
pub struct CanStopArgs {
    /// Node to be stopped
    #[arg(value_parser = parse_node)]
    node: NodeId,
    /// Wait until it can be stopped. Fails at once if waiting cannot help
    #[arg(long)]
    wait: bool,
    /// Maximum time to wait
    #[arg(long, value_name = "DURATION", default_value = "1h", requires = "wait", value_parser = parse_duration)]
    wait_max: Duration,
    /// Accept that partitions with one or two replicas are unavailable while the node is stopped
    #[arg(long)]
    allow_unreplicated: bool,
    /// Accept that other nodes lack secrets, certificates or allowed networks for its subscriptions, connectors or clients
    #[arg(long)]
    allow_unprepared: bool,
}

pub(super) async fn run(
    args: CanStopArgs,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let (node, check) = (args.node, last_check(&args, admin, output).await?);
    let can_stop = check.can_stop();
    let has = |kind| check.obstacles.iter().any(|one| one.kind == kind);
    if has(StopObstacleKind::TooFewReplicas) {
        output.note("--allow-unreplicated accepts that groups with fewer than three replicas are unavailable");
    }
    if has(StopObstacleKind::CannotTakeOver) {
        output.note(
            "--allow-unprepared accepts that this may fail on the nodes that cannot take over",
        );
    }
    match format {
        OutputFormat::Json => output.json(&StopCheckBody::from(check))?,
        OutputFormat::Table if can_stop => {
            output.line(format_args!("node {node} can be stopped"))?
        }
        OutputFormat::Table => {
            for obstacle in &check.obstacles {
                output.line(describe(obstacle))?;
            }
        }
    }
    if !can_stop {
        let message = format!("node {node} cannot be stopped now");
        return Err(CommandError::Check { message });
    }
    Ok(Exit::Done)
}

async fn last_check(
    args: &CanStopArgs,
    admin: &Admin,
    output: &mut Output,
) -> Result<StopCheck, CommandError> {
    let (started, mut shown) = (Instant::now(), None);
    loop {
        let check = admin.check_stop(args.node).await;
        let mut check =
            check.map_err(CommandError::cluster(format!("check node {}", args.node)))?;
        if args.allow_unreplicated {
            check = check.allowing_unreplicated();
        }
        if args.allow_unprepared {
            check = check.allowing_unprepared();
        }
        let may_wait = args.wait && started.elapsed() < args.wait_max;
        let Some(obstacle) = check
            .obstacles
            .first()
            .filter(|first| may_wait && !first.kind.is_lasting())
        else {
            return Ok(check);
        };
        if shown.as_ref() != Some(&obstacle.reason) {
            output.note(format_args!("waiting: {}", describe(obstacle)));
            shown = Some(obstacle.reason.clone());
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn describe(StopObstacle { reason, groups, .. }: &StopObstacle) -> String {
    match groups.len() {
        0 => reason.clone(),
        1..=NAMES_MAX => format!("{reason}: {}", groups.join(", ")),
        count => format!(
            "{reason}: {} and {} more",
            groups[..NAMES_MAX].join(", "),
            count - NAMES_MAX
        ),
    }
}
