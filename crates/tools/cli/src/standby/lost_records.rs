//! `standby lost-records`: what a retired cluster has acknowledged after the point from which its successor has continued.

use std::fs::{DirBuilder, File};
use std::io::{BufWriter, Write};
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use flotilla_batch::RecordBatch;
use flotilla_client::internal::backups::{
    Backups, Cut, DescribeTakeoverRequest, PartitionCut, ReadStoredRequest, SCHEDULED_ID_HEADER,
    TakeCutRequest, TopicCut, schedule_dead_letter_topic, scheduled_topic,
};
use flotilla_client::{ConsumerRecord, Header, PartitionIndex, TopicName};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::Exit;
use crate::context::Context;
use crate::error::CommandError;
use crate::output::{OutputFormat, Table};
use crate::records::RecordJson;

const ELECTION_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_DELAY: Duration = Duration::from_millis(200);
const SCHEDULED_FOLDER: &str = "scheduled";

#[derive(Args, Clone, Debug)]
pub struct LostRecordsArgs {
    /// A new directory. It gets a file for each topic with such records, in the format of `produce --format jsonl`
    directory: PathBuf,
}

#[derive(Serialize)]
struct SavedFile {
    topic: String,
    records: u64,
    file: PathBuf,
}

/// The file of one topic. It is created with its first record.
struct TopicFile {
    topic: TopicName,
    path: PathBuf,
    writer: Option<BufWriter<File>>,
    records: u64,
}

pub(super) async fn run(args: LostRecordsArgs, context: Context<'_>) -> Result<Exit, CommandError> {
    let Context { global, output, .. } = context;
    let backups = Backups::new(&global.admin().await?);
    let takeover = backups.call(&DescribeTakeoverRequest {}).await;
    let takeover = takeover.map_err(CommandError::cluster("find the point of the takeover"))?;
    let continued = &takeover.topics;
    let cut = wait_for_leaders(&backups).await?;
    let created = DirBuilder::new().mode(0o700).create(&args.directory);
    created.map_err(CommandError::cannot_create(&args.directory))?;
    let mut exit = Exit::Done;
    let mut files = Vec::new();
    for damaged in &takeover.damage {
        output.note(format_args!("warning: the successor lacks {}. They are not saved here: run `flotilla backup` before you empty these disks", damaged.description));
        exit = Exit::Partial;
    }
    let is_intact = |topic: &TopicCut| {
        takeover
            .damage
            .iter()
            .all(|damaged| damaged.topic_id != topic.id)
    };
    let schedule = continued
        .iter()
        .find(|topic| topic.name == scheduled_topic().as_str() && is_intact(topic));
    let schedule = schedule.map_or(&[][..], |topic| &topic.partitions);
    for topic in &cut.topics {
        let kept = continued.iter().find(|kept| kept.id == topic.id);
        let kept = kept.map_or(&[][..], |kept| &kept.partitions);
        if topic.name == scheduled_topic().as_str() && end_sum(&topic.partitions) > end_sum(kept) {
            output.note("warning: messages were scheduled, canceled or published after the point: compare `flotilla scheduled list`");
        }
        if topic.is_internal {
            continue;
        }
        if lacks_leader(topic) {
            output.note(format_args!(
                "warning: a partition of topic {} has no leader, and is left out",
                topic.name
            ));
            exit = Exit::Partial;
        }
        for (index, offsets) in deleted_since(&topic.partitions, kept) {
            output.note(format_args!(
                "warning: the successor lacks offsets {} to {} of partition {}/{index}, which have expired or were deleted here",
                offsets.start,
                offsets.end - 1,
                topic.name
            ));
            exit = Exit::Partial;
        }
        let [lost, scheduled] =
            save_topic(&backups, topic, kept, schedule, &args.directory).await?;
        files.extend(lost.finish()?);
        if let Some(saved) = scheduled.finish()? {
            output.note(format_args!(
                "{} has {} records of scheduled messages that the successor publishes itself",
                saved.file.display(),
                saved.records
            ));
        }
    }
    match global.output {
        OutputFormat::Json => output.json(&serde_json::json!({ "topics": files }))?,
        OutputFormat::Table if files.is_empty() && exit == Exit::Partial => {
            output.line("no record was lost, apart from those that the warnings concern")?;
        }
        OutputFormat::Table if files.is_empty() => output.line("no record was lost")?,
        OutputFormat::Table => {
            let mut table = Table::new(["TOPIC", "LOST RECORDS", "FILE"]);
            for saved in files {
                table.row([
                    saved.topic,
                    saved.records.to_string(),
                    saved.file.display().to_string(),
                ]);
            }
            output.line(table)?;
        }
    }
    Ok(exit)
}

/// A retired cluster has often just been started again.
async fn wait_for_leaders(backups: &Backups) -> Result<Cut, CommandError> {
    let deadline = Instant::now() + ELECTION_TIMEOUT;
    loop {
        let cut = backups.call(&TakeCutRequest {}).await;
        let cut = cut.map_err(CommandError::cluster("describe the cluster"))?;
        if !cut.topics.iter().any(lacks_leader) || Instant::now() >= deadline {
            return Ok(cut);
        }
        sleep(RETRY_DELAY).await;
    }
}

fn lacks_leader(topic: &TopicCut) -> bool {
    let mut partitions = topic.partitions.iter();
    partitions.any(|partition| partition.is_unavailable)
}

/// The offset from which the successor may lack records.
fn first_lost(kept: &PartitionCut) -> u64 {
    let open = kept.open_transactions.values().copied();
    open.fold(kept.end_offset, u64::min)
}

/// By partition: the offsets after the point of the takeover that this cluster no longer has either.
fn deleted_since(own: &[PartitionCut], kept: &[PartitionCut]) -> Vec<(usize, Range<u64>)> {
    let deleted = own.iter().enumerate().map(|(index, own)| {
        let start = kept.get(index).map_or(0, |kept| kept.end_offset);
        (index, start..own.log_start)
    });
    deleted.filter(|(_, offsets)| !offsets.is_empty()).collect()
}

fn end_sum(partitions: &[PartitionCut]) -> u64 {
    partitions
        .iter()
        .map(|partition| partition.end_offset)
        .sum()
}

/// Returns the files of the lost records, and of those that the successor publishes again.
async fn save_topic(
    backups: &Backups,
    topic: &TopicCut,
    kept: &[PartitionCut],
    schedule: &[PartitionCut],
    directory: &Path,
) -> Result<[TopicFile; 2], CommandError> {
    let name = TopicName::parse(&topic.name).map_err(unreadable)?;
    let has_letters = name == schedule_dead_letter_topic();
    let [mut lost, mut scheduled] =
        [directory.to_owned(), directory.join(SCHEDULED_FOLDER)].map(|folder| TopicFile {
            topic: name.clone(),
            path: folder.join(format!("{name}.jsonl")),
            writer: None,
            records: 0,
        });
    for (index, own) in (0..).zip(&topic.partitions) {
        let kept = kept.get(index as usize).cloned().unwrap_or_default();
        let mut request = ReadStoredRequest {
            topic_id: topic.id,
            partition: index,
            offset: first_lost(&kept).max(own.log_start),
            end_offset: own.end_offset,
            applied: own.applied,
            open_transactions: own.open_transactions.clone(),
            is_for_repair: false,
        };
        while request.offset < own.end_offset {
            let read = backups.call(&request).await;
            let read = read.map_err(CommandError::cluster(format!(
                "read partition {}/{index}",
                topic.name
            )))?;
            for stored in read.batches {
                let batch = RecordBatch::parse(stored.batch).map_err(unreadable)?;
                if !is_lost(&batch, &kept) {
                    continue;
                }
                // A consumer may have copied the header of a scheduled message into a record of its own.
                let is_of_job = batch
                    .producer()
                    .is_some_and(|producer| producer.id.token().is_some());
                for record in batch.records().map_err(unreadable)? {
                    let is_repeated =
                        (is_of_job || has_letters) && is_published_again(&record.headers, schedule);
                    let file = if is_repeated {
                        &mut scheduled
                    } else {
                        &mut lost
                    };
                    file.add(&ConsumerRecord {
                        topic: name.clone(),
                        partition: PartitionIndex::new(index),
                        offset: record.offset,
                        timestamp: record.timestamp,
                        key: record.key,
                        value: record.value,
                        headers: record.headers,
                    })?;
                }
            }
            request.offset = read.next_offset.max(read.log_start);
        }
    }
    Ok([lost, scheduled])
}

/// The successor has aborted the transactions that were open at its point.
fn is_lost(batch: &RecordBatch, kept: &PartitionCut) -> bool {
    let producer = batch.producer().filter(|_| batch.is_transactional());
    let open_from = producer.and_then(|producer| kept.open_transactions.get(&producer.id.get()));
    batch.base_offset().get() >= *open_from.unwrap_or(&kept.end_offset)
}

/// Whether a scheduled message was waiting at the point, so that the successor publishes it too. `schedule` has the partitions of
/// the waiting messages at that point.
fn is_published_again(headers: &[Header], schedule: &[PartitionCut]) -> bool {
    scheduled_position(headers).is_some_and(|(partition, offset)| {
        schedule
            .get(partition)
            .is_some_and(|kept| offset < kept.end_offset)
    })
}

/// The partition and the offset at which a scheduled message was stored.
fn scheduled_position(headers: &[Header]) -> Option<(usize, u64)> {
    let header = headers
        .iter()
        .rfind(|header| header.key == SCHEDULED_ID_HEADER)?;
    let id = std::str::from_utf8(header.value.as_deref()?).ok()?;
    let (partition, offset) = id.split_once('-')?;
    Some((partition.parse().ok()?, offset.parse().ok()?))
}

fn unreadable(error: impl std::fmt::Display) -> CommandError {
    CommandError::Check {
        message: format!("the response of the cluster cannot be read: {error}"),
    }
}

impl TopicFile {
    fn add(&mut self, record: &ConsumerRecord) -> Result<(), CommandError> {
        self.write(record)
            .map_err(CommandError::cannot_write(&self.path))
    }

    fn write(&mut self, record: &ConsumerRecord) -> std::io::Result<()> {
        let writer = match &mut self.writer {
            Some(writer) => writer,
            absent => {
                if let Some(folder) = self.path.parent() {
                    std::fs::create_dir_all(folder)?;
                }
                absent.insert(BufWriter::new(File::create(&self.path)?))
            }
        };
        serde_json::to_writer(&mut *writer, &RecordJson::from(record))?;
        self.records += 1;
        writeln!(writer)
    }

    /// The disks of the cluster are emptied next, so the file must be durable.
    fn finish(self) -> Result<Option<SavedFile>, CommandError> {
        let Some(mut writer) = self.writer else {
            return Ok(None);
        };
        let synced = writer.flush().and_then(|()| writer.get_ref().sync_all());
        synced.map_err(CommandError::cannot_write(&self.path))?;
        Ok(Some(SavedFile {
            topic: self.topic.to_string(),
            records: self.records,
            file: self.path,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_messages_that_were_scheduled_before_the_point_are_published_again() {
        let schedule = [0, 5].map(|end_offset| PartitionCut {
            end_offset,
            ..PartitionCut::default()
        });
        for (id, expected) in [
            ("1-4", true),
            ("1-5", false),
            ("0-0", false),
            ("2-0", false),
            ("x", false),
        ] {
            let header = Header {
                key: SCHEDULED_ID_HEADER.to_owned(),
                value: Some(id.into()),
            };
            assert_eq!(is_published_again(&[header], &schedule), expected, "{id}");
        }
    }
}
