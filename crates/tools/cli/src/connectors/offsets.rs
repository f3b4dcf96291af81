//! `connector offsets`, `set-offsets`, `reset-offsets` and `drop-slot`: where a connector continues.

use std::io::Read;

use flotilla_api_json::{OffsetsBody, read_offsets};
use flotilla_client::WorkName;
use flotilla_client::admin::ConnectorOffset;
use serde_json::json;

use super::arguments::{DropSlotArgs, ResetOffsetsArgs, SetOffsetsArgs};
use super::render;
use crate::Exit;
use crate::context::Context;
use crate::error::CommandError;
use crate::prompt::prompt;
use crate::source::Source;

/// Prints JSON in every format, because it is the input of `set-offsets`.
pub(super) async fn show(name: &WorkName, context: Context<'_>) -> Result<Exit, CommandError> {
    let offset = context.global.admin().await?.connector_offset(name).await;
    let operation = format!("read the offsets of connector {name}");
    let offset = offset.map_err(CommandError::cluster(operation))?;
    context.output.json(&OffsetsBody::new(offset.as_ref()))?;
    Ok(Exit::Done)
}

pub(super) async fn set(args: SetOffsetsArgs, context: Context<'_>) -> Result<Exit, CommandError> {
    let offset = match &args.file {
        Some(file) => Some(read(file, context.input).await?),
        None => {
            let fields = json!({"lsn": args.lsn}).to_string();
            read_offsets(fields.as_bytes()).map_err(CommandError::usage)?
        }
    };
    let done = "continues at the offset when it is resumed";
    change(&args.name, offset.as_ref(), done, context).await
}

pub(super) async fn reset(
    args: ResetOffsetsArgs,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let name = &args.name;
    let question = format!(
        "Discard the changes that wait for connector {name}, and start it as a new one (y/n)"
    );
    let prompt = prompt(context.user, context.output, "");
    if !args.confirmation.is_given(&question, prompt).await? {
        return Ok(Exit::Failed);
    }
    let done = "starts with a new replication slot when it is resumed";
    change(name, None, done, context).await
}

pub(super) async fn drop_slot(
    args: DropSlotArgs,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let (name, global) = (&args.name, context.global);
    let question =
        format!("Drop the replication slot of deleted connector {name}, with its changes (y/n)");
    let prompt = prompt(context.user, context.output, "");
    if !args.confirmation.is_given(&question, prompt).await? {
        return Ok(Exit::Failed);
    }
    let dropped = global.admin().await?.drop_kept_slot(name, args.force).await;
    let operation = format!("drop the slot of connector {name}");
    let detail = dropped.map_err(CommandError::cluster(operation))?;
    render::done(name, &detail, global.output, context.output)?;
    Ok(Exit::Done)
}

pub(super) async fn read(
    file: &Source,
    input: &mut Box<dyn Read + Send>,
) -> Result<ConnectorOffset, CommandError> {
    let invalid = |reason: String| CommandError::file(format!("{file}: {reason}"));
    let offset = read_offsets(file.read(input).await?.as_bytes()).map_err(invalid)?;
    offset.ok_or_else(|| invalid("the offset is null: use `connector reset-offsets`".to_owned()))
}

async fn change(
    name: &WorkName,
    offset: Option<&ConnectorOffset>,
    done: &str,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let admin = context.global.admin().await?;
    let changed = admin.set_connector_offset(name, offset).await;
    let operation = format!("change the offsets of connector {name}");
    changed.map_err(CommandError::cluster(operation))?;
    render::done(name, done, context.global.output, context.output)?;
    Ok(Exit::Done)
}
