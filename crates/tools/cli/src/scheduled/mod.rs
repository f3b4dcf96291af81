//! `scheduled`: publish, list, cancel.

mod arguments;
mod render;

use flotilla_client::{Client, ProducerRecord, Publication, TopicName};

use crate::context::Context;
use crate::error::CommandError;
use crate::{Exit, GlobalOptions, Output};
use arguments::{CancelArgs, PublishArgs};

pub(crate) use arguments::ScheduledCommand;

pub(crate) async fn run(
    command: ScheduledCommand,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let Context { global, output, .. } = context;
    let client = global.connect().await?;
    match command {
        ScheduledCommand::Publish(args) => publish(args, &client, global, output).await,
        ScheduledCommand::List(args) => {
            let admin = client.admin();
            let listed = admin.list_scheduled(args.topic.as_ref(), args.limit).await;
            let listed = listed.map_err(CommandError::cluster("list scheduled messages"))?;
            render::list(&listed, global.output, output)?;
            Ok(Exit::Done)
        }
        ScheduledCommand::Cancel(args) => cancel(args, &client, global, output).await,
    }
}

async fn publish(
    args: PublishArgs,
    client: &Client,
    global: &GlobalOptions,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let topic: TopicName = args.topic;
    let operation = format!("schedule a message for topic {topic}");
    let mut record = ProducerRecord::new(topic, args.value);
    record.key = args.key.map(Into::into);
    let publication = Publication::new(record);
    let scheduled = match (args.after, args.at) {
        (Some(delay), _) => client.publish_after(publication, delay).await,
        (None, Some(at)) => client.publish_at(publication, at).await,
        (None, None) => unreachable!("invariant: one of them is required"),
    };
    let scheduled = scheduled.map_err(CommandError::cluster(operation))?;
    render::message(&scheduled.message, global.output, output)?;
    Ok(Exit::Done)
}

async fn cancel(
    args: CancelArgs,
    client: &Client,
    global: &GlobalOptions,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    for id in &args.ids {
        let canceled = client.admin().cancel_scheduled(id).await;
        canceled.map_err(CommandError::cluster(format!(
            "cancel the scheduled message {id}"
        )))?;
    }
    render::canceled(&args.ids, global.output, output)?;
    Ok(Exit::Done)
}
