//! `cluster handover`.

use std::time::Duration;

use clap::Args;
use flotilla_client::Admin;
use flotilla_client::admin::{ArchiveDescription, ArchiveRole, ArchiveState};
use flotilla_client::internal::backups::{
    ArchiveAction, Backups, ControlArchiveRequest, PromoteStandbyRequest,
};
use tokio::time::{Instant, sleep};

use crate::context::Context;
use crate::error::CommandError;
use crate::promotion::{describe, promote, show_step};
use crate::prompt::{Confirmation, Prompt};
use crate::{Exit, GlobalOptions, Output};

/// The cluster gets at least this time for the final point, and as much to reopen.
const STEP_TIMEOUT: Duration = Duration::from_secs(40);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Args, Clone, Debug)]
pub struct HandoverArgs {
    /// Nodes of the standby. It is checked first, and promoted at once, with the same credentials [default: promote it yourself]
    #[arg(long, value_name = "HOST:PORT,..", value_delimiter = ',')]
    to: Vec<String>,
    /// Accept writes again, unless a standby has been promoted
    #[arg(long, conflicts_with = "to")]
    cancel: bool,
    #[command(flatten)]
    confirmation: Confirmation,
}

pub(crate) async fn hand_over(
    args: HandoverArgs,
    primary: &Admin,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let Context {
        global,
        output,
        user,
        ..
    } = context;
    let patience = global.timeout.max(STEP_TIMEOUT);
    if args.cancel {
        cancel(primary, patience, output).await?;
        output.result("cluster", "handover", "canceled", global.output)?;
        return Ok(Exit::Done);
    }
    let before = describe(primary).await?;
    let mut standby = None;
    if !args.to.is_empty() {
        let admin = GlobalOptions {
            bootstrap: args.to,
            ..global.clone()
        }
        .admin()
        .await?;
        // An interrupted command can be repeated at any step.
        if before.role == Some(ArchiveRole::Primary) {
            require_ready(&describe(&admin).await?, &before)?;
        }
        standby = Some(admin);
    }
    let question = "Refuse all writes from now on, and hand over to the standby (y/n)";
    if !args
        .confirmation
        .is_given(question, Prompt::new(user.as_deref_mut(), output))
        .await?
    {
        return Ok(Exit::Done);
    }
    control(primary, ArchiveAction::HandOver).await?;
    let archive = wait_while(primary, ArchiveRole::HandingOver, patience, output).await?;
    match (archive.role, standby) {
        (Some(ArchiveRole::HandedOver | ArchiveRole::Retired), Some(standby)) => {
            let request = PromoteStandbyRequest {
                handed_over_by: before.primary_id,
                ..PromoteStandbyRequest::default()
            };
            let promoted = promote(&standby, request, global.output, output).await;
            if promoted.is_err() {
                // If the standby has taken the archive over all the same, the primary stays closed.
                match cancel(primary, patience, output).await {
                    Ok(()) => {
                        output.note("the handover was canceled, and the primary accepts writes")
                    }
                    Err(error) => {
                        output.note(format_args!("the primary accepts no writes: {error}"))
                    }
                }
            }
            promoted?;
        }
        (Some(ArchiveRole::HandedOver), None) => {
            output.result(
                "cluster",
                "handover",
                "the final point is saved",
                global.output,
            )?;
            output.note(
                "this cluster accepts no writes: run `flotilla standby promote` on the standby",
            );
        }
        (Some(ArchiveRole::Retired), None) => {
            let message = "this cluster is already retired: `flotilla standby lost-records` shows whether its successor lacks records";
            return Err(CommandError::Check {
                message: message.to_owned(),
            });
        }
        _ => {
            cancel(primary, patience, output).await?;
            return Err(failure(
                "the handover was canceled, and this cluster accepts writes",
                &archive,
            ));
        }
    }
    Ok(Exit::Done)
}

/// The two clusters may reach one archive by different URLs, so the writer of the points is compared.
fn require_ready(
    standby: &ArchiveDescription,
    primary: &ArchiveDescription,
) -> Result<(), CommandError> {
    if standby.role != Some(ArchiveRole::Standby) {
        return Err(CommandError::usage(
            "--to names no standby: it must be new and empty, and have archive.standby=on",
        ));
    }
    if standby.state != ArchiveState::Current {
        return Err(failure(
            &format!(
                "nothing was changed, because the standby is {}",
                standby.state.as_str()
            ),
            standby,
        ));
    }
    if standby.primary_id != primary.primary_id {
        return Err(CommandError::usage(
            "the standby follows another cluster: give both the same archive.url",
        ));
    }
    Ok(())
}

async fn cancel(
    primary: &Admin,
    patience: Duration,
    output: &mut Output,
) -> Result<(), CommandError> {
    control(primary, ArchiveAction::CancelHandover).await?;
    let archive = wait_while(primary, ArchiveRole::Opening, patience, output).await?;
    match archive.role {
        Some(ArchiveRole::Primary) | None => Ok(()),
        Some(ArchiveRole::Retired) => Err(CommandError::Check {
            message: "a standby has been promoted, so this cluster is retired: move the clients to that one".to_owned(),
        }),
        Some(_) => Err(failure(
            "the handover is canceled, but this cluster accepts writes only when it has written a point. If no standby can have \
             been promoted, `flotilla archive claim` opens it now",
            &archive,
        )),
    }
}

async fn control(admin: &Admin, action: ArchiveAction) -> Result<(), CommandError> {
    let request = ControlArchiveRequest {
        action: action.into(),
        topic: String::new(),
    };
    let controlled = Backups::new(admin).call(&request).await;
    controlled
        .map(drop)
        .map_err(CommandError::cluster("hand over"))
}

/// Returns the last description, even if the role has not changed while the archive had a problem for this long.
async fn wait_while(
    admin: &Admin,
    role: ArchiveRole,
    patience: Duration,
    output: &mut Output,
) -> Result<ArchiveDescription, CommandError> {
    let mut begun_at = Instant::now();
    let mut shown_step = None;
    loop {
        let archive = describe(admin).await?;
        show_step(archive.takeover.clone(), &mut shown_step, output);
        // The check of a large archive takes long.
        if archive.state == ArchiveState::Current {
            begun_at = Instant::now();
        }
        if archive.role != Some(role) || begun_at.elapsed() >= patience {
            return Ok(archive);
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn failure(what: &str, archive: &ArchiveDescription) -> CommandError {
    let mut message = what.to_owned();
    for problem in &archive.problems {
        message += "; ";
        message += problem;
    }
    CommandError::Check { message }
}
