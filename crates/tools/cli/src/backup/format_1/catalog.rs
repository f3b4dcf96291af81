//! `backup.json`: everything in a backup except the records. A directory without it is incomplete.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use flotilla_client::TopicName;
use serde::{Deserialize, Serialize};

use super::quotas::SavedQuotas;
use super::subjects::SavedVersion;
use crate::backup::progress::Gaps;
use crate::error::CommandError;

const FILE_NAME: &str = "backup.json";
/// The version of this file and of the files of records.
pub(super) const FORMAT: u32 = 1;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Catalog {
    pub format: u32,
    pub cluster_id: String,
    pub began_at: Option<String>,
    pub topics: Vec<SavedTopic>,
    /// Of the subjects that belong to no topic.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subject_versions: Vec<SavedVersion>,
    pub access_rules: Vec<String>,
    #[serde(default, skip_serializing_if = "SavedQuotas::is_empty")]
    pub quotas: SavedQuotas,
    #[serde(flatten)]
    pub gaps: Gaps,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct SavedTopic {
    pub name: String,
    /// Part of the names of its files. The names of topics can differ only in case, which some file systems ignore.
    pub number: usize,
    pub replication_factor: Option<u32>,
    /// The keys that differ from the default.
    pub config: BTreeMap<String, String>,
    /// All versions, oldest first.
    pub schemas: Vec<String>,
    pub partitions: Vec<SavedPartition>,
    /// Releases without the schema registry ignore them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subject_versions: Vec<SavedVersion>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct SavedPartition {
    pub records: u64,
    /// For each group, the number of saved records below its committed offset.
    pub groups: BTreeMap<String, u64>,
}

impl SavedTopic {
    pub(super) fn name(&self) -> Result<TopicName, CommandError> {
        TopicName::parse(&self.name)
            .map_err(|error| CommandError::file(format!("{FILE_NAME} is damaged: {error}")))
    }

    pub(super) fn file(&self, directory: &Path, partition: u32) -> PathBuf {
        directory.join(format!("{}-{partition}.records", self.number))
    }
}

impl Catalog {
    pub(super) fn write(&self, directory: &Path) -> Result<(), CommandError> {
        let (temporary, path) = (directory.join("backup.tmp"), directory.join(FILE_NAME));
        let write = || {
            let mut file = File::create_new(&temporary)?;
            file.write_all(&serde_json::to_vec_pretty(self)?)?;
            file.sync_all()?;
            File::open(directory)?.sync_all()?;
            fs::rename(&temporary, &path)?;
            File::open(directory)?.sync_all()
        };
        write().map_err(CommandError::cannot_write(&path))
    }

    pub(super) fn read(directory: &Path) -> Result<Self, CommandError> {
        #[derive(Deserialize)]
        struct Version {
            format: u32,
        }

        let path = directory.join(FILE_NAME);
        let bytes = fs::read(&path).map_err(|error| match error.kind() {
            ErrorKind::NotFound => CommandError::file(format!(
                "{} is not a complete backup: it has no {FILE_NAME}",
                directory.display()
            )),
            _ => CommandError::cannot_read(&path)(error),
        })?;
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
        let damaged = |error| CommandError::file(format!("{} is damaged: {error}", path.display()));
        match serde_json::from_slice(bytes).map_err(damaged)? {
            Version { format: FORMAT } => serde_json::from_slice(bytes).map_err(damaged),
            Version { format } => Err(CommandError::file(format!(
                "the backup has format {format}, and this release reads format {FORMAT}: use the release that wrote it, or a later one"
            ))),
        }
    }
}
