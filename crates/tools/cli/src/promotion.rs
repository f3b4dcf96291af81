//! `standby promote`, which is also the last step of `cluster handover`.

use clap::Args;
use flotilla_client::admin::{ArchiveDescription, ArchiveRole};
use flotilla_client::internal::backups::{Backups, PromoteStandbyRequest};
use flotilla_client::{Admin, Timestamp};

use crate::context::Context;
use crate::error::CommandError;
use crate::output::{OutputFormat, time_text_in_seconds};
use crate::prompt::{Confirmation, Prompt};
use crate::{Exit, Output};

#[derive(Args, Clone, Debug)]
pub struct PromoteArgs {
    /// Do not wait to see that the primary has stopped writing. If it runs, it is retired, and its last writes are lost
    #[arg(long)]
    take_over: bool,
    /// Go on although the last point is incomplete, objects are damaged, a key for secrets is missing, or only the primary authenticates
    #[arg(long)]
    accept_problems: bool,
    #[command(flatten)]
    confirmation: Confirmation,
}

pub(crate) async fn run(args: PromoteArgs, context: Context<'_>) -> Result<Exit, CommandError> {
    let admin = context.global.admin().await?;
    if describe(&admin).await?.role == Some(ArchiveRole::Standby) {
        let prompt = Prompt::new(context.user.as_deref_mut(), context.output);
        if !args
            .confirmation
            .is_given("Promote this standby, and retire the primary (y/n)", prompt)
            .await?
        {
            return Ok(Exit::Done);
        }
    }
    let request = PromoteStandbyRequest {
        takes_over: args.take_over,
        accepts_problems: args.accept_problems,
        handed_over_by: None,
    };
    promote(&admin, request, context.global.output, context.output).await?;
    Ok(Exit::Done)
}

/// Each call waits for a moment. The cluster goes on if the command is interrupted.
pub(crate) async fn promote(
    admin: &Admin,
    request: PromoteStandbyRequest,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let backups = Backups::new(admin);
    let mut shown_step = None;
    let done = loop {
        let response = backups
            .call(&request)
            .await
            .map_err(CommandError::cluster("promote the standby"))?;
        if response.is_done {
            break response;
        }
        show_step(response.step, &mut shown_step, output);
        if output.can_show_progress(false) {
            output.progress(format_args!(
                "promoting: {} records are restored",
                response.loaded_records
            ));
        }
    };
    output.clear_progress();
    for loss in &done.losses {
        output.note(format_args!("warning: the cluster lacks {loss}"));
    }
    for warning in &done.warnings {
        output.note(format_args!("warning: {warning}"));
    }
    let exception = if done.losses.is_empty() {
        ""
    } else {
        ", except for the damaged records"
    };
    let time = time_text_in_seconds(Timestamp::from_millis(done.point_at_ms)).unwrap_or_default();
    match format {
        OutputFormat::Json => output.json(&serde_json::json!({
            "result": "promoted",
            "lossless": done.is_lossless,
            "point_at_ms": done.point_at_ms,
            "losses": done.losses,
            "warnings": done.warnings,
        })),
        OutputFormat::Table if done.is_lossless => {
            output.line("promoted: the cluster has everything that the primary has acknowledged")
        }
        OutputFormat::Table => output.line(format_args!(
            "promoted: the cluster has what the primary has acknowledged before {time}{exception}"
        )),
    }
}

/// Prints each step once.
pub(crate) fn show_step(step: Option<String>, shown: &mut Option<String>, output: &mut Output) {
    if let Some(step) = step
        && shown.as_ref() != Some(&step)
    {
        output.note(&step);
        *shown = Some(step);
    }
}

pub(crate) async fn describe(admin: &Admin) -> Result<ArchiveDescription, CommandError> {
    admin
        .describe_archive(None)
        .await
        .map_err(CommandError::cluster("describe the archive"))
}
