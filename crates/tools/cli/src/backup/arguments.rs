//! The arguments of `backup` and `restore`.

use std::time::Duration;

use clap::{ArgGroup, Args};
use flotilla_archive::{ArchiveCredentials, ArchiveLocation, ArchiveStore};
use flotilla_client::TopicName;

use crate::error::CommandError;
use crate::records::Start;
use crate::values::parse_duration;

/// For how long a command waits for a store that has responded before.
const PATIENCE: Duration = Duration::from_secs(600);

#[derive(Args, Clone, Debug)]
pub struct BackupArgs {
    /// A directory or the URL of a bucket that is empty, or has earlier backups of this cluster
    pub(super) directory: String,
    /// Save only the records of this topic; can be repeated [default: all topics]
    #[arg(long = "topic", value_name = "TOPIC", value_parser = TopicName::parse)]
    pub(super) topics: Vec<TopicName>,
    /// Afterwards, delete the earlier backups there that no restore to a time within this period needs [default: keep all]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(super) keep: Option<Duration>,
    /// 2 has everything; 1 has no offsets and keys, and needs neither an administrator nor a majority [default: 2 if possible]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=2))]
    pub(super) format: Option<u32>,
    #[command(flatten)]
    pub(super) bucket: BucketArgs,
}

#[derive(Args, Clone, Debug)]
#[command(group(ArgGroup::new("source").required(true).args(["directory", "from", "cancel"])))]
pub struct RestoreArgs {
    /// The directory that `backup` has written
    pub(super) directory: Option<String>,
    /// The archive of a cluster, or a backup. Without --topic or --skip-existing, the cluster must be new and empty
    #[arg(long, value_name = "URL")]
    pub(super) from: Option<String>,
    /// Use the last recovery point until this time: RFC 3339, or a time before now such as -10m [default: the latest]
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true)]
    pub(super) at: Option<Start>,
    /// Use the recovery point with this number, which `archive points` shows
    #[arg(long, value_name = "N", conflicts_with = "at")]
    pub(super) point: Option<u64>,
    /// Restore only this topic, even if it was deleted, with the offsets of its groups; can be repeated [default: everything]
    #[arg(long = "topic", value_name = "TOPIC", value_parser = TopicName::parse)]
    pub(super) topics: Vec<TopicName>,
    /// Give the one topic this name, and leave the offsets of groups out
    #[arg(long = "as", value_name = "NAME", value_parser = TopicName::parse, requires = "topics")]
    pub(super) new_name: Option<TopicName>,
    /// Leave out the topics that exist, and name them [default: refuse the restore]
    #[arg(long)]
    pub(super) skip_existing: bool,
    /// Leave out the records of missing and damaged objects, and name them [default: fail]
    #[arg(long)]
    pub(super) skip_damaged: bool,
    /// The replication factor of all topics [default: as in the backup, but at most the number of nodes]
    #[arg(long, value_name = "N")]
    pub(super) replication_factor: Option<u32>,
    /// Set retention_ms=-1 on the topics, so that the records of an old backup are not deleted for their age
    #[arg(long)]
    pub(super) keep_expired: bool,
    /// Restore only the records, without validation. If their ids have other schemas in this cluster, they are decoded with those
    #[arg(long, requires = "topics")]
    pub(super) without_subjects: bool,
    /// Load the records of tiered topics onto the disks, although the archive of the cluster has them
    #[arg(long, requires = "topics")]
    pub(super) load: bool,
    /// Begin even if the records, before compression, are larger than the free disk space
    #[arg(long)]
    pub(super) ignore_disk_space: bool,
    /// Continue the archive at once, without asking or waiting to see that its cluster is gone. If that one runs, it is retired
    #[arg(long, conflicts_with_all = ["topics", "check"])]
    pub(super) take_over: bool,
    /// Only read and verify every object; needs no cluster
    #[arg(long, visible_alias = "dry-run")]
    pub(super) check: bool,
    /// Delete what an interrupted restore has loaded
    #[arg(long, conflicts_with = "check")]
    pub(super) cancel: bool,
    #[command(flatten)]
    pub(super) bucket: BucketArgs,
}

#[derive(Args, Clone, Debug)]
pub(super) struct BucketArgs {
    /// The source of the credentials for a bucket: environment, file:PATH, platform or none
    #[arg(long, value_name = "SOURCE", value_parser = ArchiveCredentials::parse, default_value = "environment")]
    pub(super) credentials: ArchiveCredentials,
}

impl BucketArgs {
    pub(super) fn open(&self, location: &ArchiveLocation) -> Result<ArchiveStore, CommandError> {
        Ok(ArchiveStore::open(location, &self.credentials)?.with_patience(PATIENCE))
    }

    /// It creates no directory.
    pub(super) fn open_existing(&self, url: &str) -> Result<ArchiveStore, CommandError> {
        match ArchiveLocation::parse(url)? {
            ArchiveLocation::Directory(path) if !path.exists() => Err(CommandError::file(format!(
                "{} is not a backup: it does not exist",
                path.display()
            ))),
            location => self.open(&location),
        }
    }
}

fn parse_time(text: &str) -> Result<Start, &'static str> {
    let time = Start::parse(text)
        .ok()
        .filter(|start| matches!(start, Start::At(_) | Start::Ago { .. }));
    time.ok_or(
        "expected an RFC 3339 time such as 2026-03-01T12:00:00Z, or a time before now such as -10m",
    )
}
