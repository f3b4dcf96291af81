//! `scheduled`: publish, list, cancel, failed, redrive, discard.

mod arguments;
mod render;

use flotilla_client::{
    Client, ErrorCode, ProducerRecord, Publication, RedrivenMessages, ScheduledFilter,
};

use crate::context::Context;
use crate::error::CommandError;
use crate::output::OutputFormat;
use crate::{Exit, Output};
use arguments::{CancelArgs, ListArgs, PublishArgs, RedriveArgs};

pub(crate) use arguments::ScheduledCommand;

/// Maximum number of messages in one response.
const PAGE_MAX: usize = 1_000;

struct Run<'a> {
    client: Client,
    format: OutputFormat,
    output: &'a mut Output,
}

pub(crate) async fn run(
    command: ScheduledCommand,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let Context { global, output, .. } = context;
    let run = Run {
        client: global.connect().await?,
        format: global.output,
        output,
    };
    match command {
        ScheduledCommand::Publish(args) => run.publish(args).await,
        ScheduledCommand::List(args) => run.list(args).await,
        ScheduledCommand::Cancel(args) => run.cancel(args).await,
        ScheduledCommand::Failed(args) => run.failed(args).await,
        ScheduledCommand::Redrive(args) => run.redrive(args).await,
        ScheduledCommand::Discard(args) => run.discard(args).await,
    }
}

impl Run<'_> {
    async fn publish(self, args: PublishArgs) -> Result<Exit, CommandError> {
        let operation = format!("schedule a message for topic {}", args.topic);
        let mut record = ProducerRecord::new(args.topic, args.value);
        record.key = args.key.map(Into::into);
        record.partition = args.partition;
        for header in args.headers {
            record = record.header(header.key, header.value.into_bytes());
        }
        let mut publication = Publication::new(record);
        publication.message_id = args.message_id;
        let scheduled = match (args.after, args.at) {
            (Some(delay), _) => self.client.publish_after(publication, delay).await,
            (None, Some(at)) => self.client.publish_at(publication, at).await,
            (None, None) => unreachable!("invariant: one of them is required"),
        };
        let scheduled = scheduled.map_err(CommandError::cluster(operation))?;
        render::scheduled(&scheduled, self.format, self.output)?;
        Ok(Exit::Done)
    }

    async fn list(self, args: ListArgs) -> Result<Exit, CommandError> {
        let (admin, limit) = (self.client.admin(), args.limit());
        let filter = ScheduledFilter::from(args.filter);
        let read = async |page: Option<String>, count: usize| {
            let count = (limit - count).min(PAGE_MAX) as u32;
            let read = admin.find_scheduled(&filter, count, page.as_deref()).await;
            read.map_err(CommandError::cluster("list scheduled messages"))
        };
        let mut all = read(args.page, 0).await?;
        while all.next_page.is_some() && all.messages.len() < limit {
            let next = read(all.next_page.take(), all.messages.len()).await?;
            all.messages.extend(next.messages);
            all.next_page = next.next_page;
        }
        render::waiting(&all, self.format, self.output)?;
        Ok(Exit::Done)
    }

    async fn failed(self, args: ListArgs) -> Result<Exit, CommandError> {
        let (admin, limit) = (self.client.admin(), args.limit());
        let filter = ScheduledFilter::from(args.filter);
        let read = async |page: Option<String>, count: usize| {
            let count = (limit - count).min(PAGE_MAX) as u32;
            let read = admin
                .list_failed_scheduled(&filter, count, page.as_deref())
                .await;
            read.map_err(CommandError::cluster("list failed scheduled messages"))
        };
        let mut all = read(args.page, 0).await?;
        while all.next_page.is_some() && all.messages.len() < limit {
            let next = read(all.next_page.take(), all.messages.len()).await?;
            all.messages.extend(next.messages);
            all.next_page = next.next_page;
        }
        render::failed(&all, self.format, self.output)?;
        Ok(Exit::Done)
    }

    /// Prints what was canceled, even if a later request fails.
    async fn cancel(self, args: CancelArgs) -> Result<Exit, CommandError> {
        let mut canceled = Vec::new();
        let outcome = match args.ids.is_empty() {
            true => cancel_matching(&self.client, args, &mut canceled).await,
            false => cancel_each(&self.client, args.ids, &mut canceled).await,
        };
        if !canceled.is_empty() {
            render::canceled(&canceled, self.format, self.output)?;
        }
        outcome.map(|()| Exit::Done)
    }

    async fn redrive(self, args: RedriveArgs) -> Result<Exit, CommandError> {
        let (admin, filter) = (self.client.admin(), ScheduledFilter::from(args.filter));
        let mut all = RedrivenMessages::default();
        loop {
            let (id, page) = (args.id.as_deref(), all.next_page.as_deref());
            let next = admin.redrive_scheduled(&filter, id, page).await;
            if next.is_err() && all.published > 0 {
                render::redriven(&all, self.format, self.output)?;
            }
            let next = next.map_err(CommandError::cluster("redrive scheduled messages"))?;
            all.published += next.published;
            all.refused += next.refused;
            all.reason = all.reason.or(next.reason);
            all.next_page = next.next_page;
            if all.next_page.is_none() {
                break;
            }
        }
        render::redriven(&all, self.format, self.output)?;
        let names_a_message = args.id.is_some() || filter.message_id.is_some();
        Ok(match (all.published, all.refused) {
            (0, 0) if names_a_message => Exit::NotFound,
            (_, 0) => Exit::Done,
            (0, _) => Exit::Failed,
            _ => Exit::Partial,
        })
    }

    async fn discard(self, args: RedriveArgs) -> Result<Exit, CommandError> {
        let (admin, filter) = (self.client.admin(), ScheduledFilter::from(args.filter));
        let (mut count, mut page) = (0, None::<String>);
        loop {
            let next = admin
                .discard_failed_scheduled(&filter, args.id.as_deref(), page.as_deref())
                .await;
            if next.is_err() && count > 0 {
                render::discarded(count, self.format, self.output)?;
            }
            let next = next.map_err(CommandError::cluster("discard scheduled messages"))?;
            count += next.discarded;
            page = next.next_page;
            if page.is_none() {
                break;
            }
        }
        render::discarded(count, self.format, self.output)?;
        let names_a_message = args.id.is_some() || filter.message_id.is_some();
        Ok(match count {
            0 if names_a_message => Exit::NotFound,
            _ => Exit::Done,
        })
    }
}

async fn cancel_each(
    client: &Client,
    ids: Vec<String>,
    canceled: &mut Vec<String>,
) -> Result<(), CommandError> {
    for id in ids {
        let operation = format!("cancel the scheduled message {id}");
        let outcome = client.admin().cancel_scheduled(&id).await;
        outcome.map_err(CommandError::cluster(operation))?;
        canceled.push(id);
    }
    Ok(())
}

async fn cancel_matching(
    client: &Client,
    args: CancelArgs,
    canceled: &mut Vec<String>,
) -> Result<(), CommandError> {
    let (admin, filter) = (client.admin(), ScheduledFilter::from(args.filter));
    loop {
        let next = match &filter.topic {
            Some(topic) if args.all => admin.cancel_all_scheduled(topic).await,
            _ => admin.cancel_matching_scheduled(&filter).await,
        };
        let next = match next {
            // The remaining messages were published in the meantime.
            Err(error)
                if error.code() == ErrorCode::UnknownScheduledMessage && !canceled.is_empty() =>
            {
                return Ok(());
            }
            next => next.map_err(CommandError::cluster("cancel scheduled messages"))?,
        };
        canceled.extend(next.scheduled_ids);
        if !next.has_more {
            return Ok(());
        }
    }
}
