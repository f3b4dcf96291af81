//! `group`: list, describe, delete, reset.

mod arguments;
mod render;
mod reset;

use flotilla_client::Admin;
use futures::future::join_all;

use crate::context::Context;
use crate::error::CommandError;
use crate::output::OutputFormat;
use crate::prompt::Prompt;
use crate::transactions::note_blocking;
use crate::{Exit, Output};
use arguments::{DeleteArgs, DescribeArgs};

pub(crate) use arguments::GroupCommand;

const DELETIONS_IN_FLIGHT_MAX: usize = 32;

pub(crate) async fn run(command: GroupCommand, context: Context<'_>) -> Result<Exit, CommandError> {
    let Context {
        global,
        output,
        user,
        ..
    } = context;
    let admin = global.admin().await?;
    match command {
        GroupCommand::List => list(&admin, global.output, output).await,
        GroupCommand::Describe(args) => describe(args, &admin, global.output, output).await,
        GroupCommand::Delete(args) => {
            let question = match args.groups.as_slice() {
                [group] => format!("Delete group {group} with its offsets (y/n)"),
                groups => format!("Delete {} groups with their offsets (y/n)", groups.len()),
            };
            let prompt = Prompt::new(user.as_deref_mut(), output);
            if !args.confirmation.is_given(&question, prompt).await? {
                return Ok(Exit::Failed);
            }
            delete(args, &admin, global.output, output).await
        }
        GroupCommand::Reset(args) => reset::reset(args, &admin, global, output).await,
    }
}

async fn list(
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let groups = admin.list_groups_in_detail().await;
    let groups = groups.map_err(CommandError::cluster("list groups"))?;
    render::summaries(&groups, format, output)?;
    Ok(Exit::Done)
}

async fn describe(
    args: DescribeArgs,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let operation = format!("describe group {}", args.group);
    let group = admin
        .describe_group(&args.group)
        .await
        .map_err(CommandError::cluster(operation.clone()))?;
    let lags = admin
        .lag_of(&group)
        .await
        .map_err(CommandError::cluster(operation))?;
    render::group(&group, &lags, format, output)?;
    output.flush()?;
    note_blocking(
        admin,
        |topic| lags.iter().any(|lag| lag.name.topic == *topic),
        Some(&args.group),
        output,
    )
    .await;
    Ok(Exit::Done)
}

async fn delete(
    args: DeleteArgs,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let mut last_error = None;
    for groups in args.groups.chunks(DELETIONS_IN_FLIGHT_MAX) {
        let results = join_all(groups.iter().map(|group| admin.delete_group(group))).await;
        let mut is_unavailable = false;
        for (group, result) in groups.iter().zip(results) {
            match (result, format) {
                (Ok(()), OutputFormat::Table) => {
                    output.line(format_args!("deleted group {group}"))?
                }
                (Ok(()), OutputFormat::Json) => {
                    output.json(&serde_json::json!({ "deleted": group.as_str() }))?
                }
                (Err(error), _) => {
                    is_unavailable |= error.code().is_retryable();
                    let error = CommandError::cluster(format!("delete group {group}"))(error);
                    if let Some(earlier) = last_error.replace(error) {
                        output.note(format_args!("{}", earlier.message()));
                    }
                }
            }
        }
        output.flush()?;
        // Each further attempt would wait for its timeout.
        if is_unavailable && groups.last() != args.groups.last() {
            output.note(format_args!(
                "the cluster is unavailable, so the remaining groups were not tried"
            ));
            break;
        }
    }
    last_error.map_or(Ok(Exit::Done), Err)
}
