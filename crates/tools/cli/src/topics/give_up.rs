//! `topic give-up`.

use clap::Args;
use flotilla_client::internal::backups::{Backups, GiveUpRecordsRequest};
use flotilla_client::{PartitionIndex, TopicName};

use crate::error::CommandError;
use crate::output::OutputFormat;
use crate::prompt::{Ask, Confirmation, Prompt};
use crate::values::parse_partition;
use crate::{Exit, GlobalOptions, Output};

#[derive(Args, Clone, Debug)]
pub struct GiveUpArgs {
    /// Name of the topic
    #[arg(value_name = "NAME", value_parser = TopicName::parse)]
    name: TopicName,
    /// Number of the partition
    #[arg(long, value_name = "N", value_parser = parse_partition)]
    partition: PartitionIndex,
    /// First offset that cannot be read, from the error of a consumer or from `flotilla doctor`
    #[arg(long)]
    offset: u64,
    #[command(flatten)]
    confirmation: Confirmation,
}

pub(super) async fn run(
    args: GiveUpArgs,
    global: &GlobalOptions,
    output: &mut Output,
    user: &mut Option<Box<dyn Ask>>,
) -> Result<Exit, CommandError> {
    let backups = Backups::new(&global.admin().await?);
    let partition = format!("{}/{}", args.name, args.partition);
    let operation = format!("give up records of partition {partition}");
    let mut request = GiveUpRecordsRequest {
        topic: args.name.to_string(),
        partition: args.partition.get(),
        offset: args.offset,
        dry_run: true,
    };
    let lost = backups
        .call(&request)
        .await
        .map_err(CommandError::cluster(&operation))?;
    let question = format!(
        "Permanently give up offsets {} to {} of partition {partition} (y/n)",
        lost.start_offset,
        lost.end_offset.saturating_sub(1)
    );
    output.note("in a compacted topic, keys whose last value or tombstone is among these records get an earlier value back");
    let prompt = Prompt::new(user.as_deref_mut(), output);
    if !args.confirmation.is_given(&question, prompt).await? {
        return Ok(Exit::Failed);
    }
    request.dry_run = false;
    let lost = backups
        .call(&request)
        .await
        .map_err(CommandError::cluster(&operation))?;
    match global.output {
        OutputFormat::Json => output.json(&serde_json::json!({
            "topic": request.topic,
            "partition": request.partition,
            "start_offset": lost.start_offset,
            "end_offset": lost.end_offset,
        }))?,
        OutputFormat::Table => output.line(format_args!(
            "gave up offsets {} to {} of partition {partition}: consumers now pass them",
            lost.start_offset,
            lost.end_offset.saturating_sub(1)
        ))?,
    }
    Ok(Exit::Done)
}
