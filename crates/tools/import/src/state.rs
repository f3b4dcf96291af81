//! The state file of an import. It has no secrets, and is replaced atomically.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::error::ImportError;
use crate::partition::Partition;
use crate::request::ImportRequest;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct State {
    pub(crate) request: ImportRequest,
    pub(crate) cluster_id: String,
    pub(crate) restore_id: u64,
    pub(crate) phase: Phase,
    pub(crate) topics: Vec<TopicState>,
    /// From [`Phase::Finishing`] on.
    pub(crate) offsets: Vec<GroupOffset>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Phase {
    /// The cluster may have hidden topics, which the file does not name yet.
    Beginning,
    Copying,
    /// The topics may be visible. If so, the positions are the ends in Kafka. A later copy keeps this phase, because the
    /// last call of an interrupted finish can take effect late.
    Finishing,
    Finished,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TopicState {
    pub(crate) name: String,
    pub(crate) source_id: String,
    pub(crate) hidden_name: String,
    /// The id here. The topic keeps it when it gets its name.
    pub(crate) id: u64,
    pub(crate) config: BTreeMap<String, String>,
    /// The shortest one that was seen, if the topic is compacted in Kafka.
    pub(crate) delete_retention_ms: Option<u64>,
    pub(crate) partitions: Vec<PartitionState>,
}

/// The cluster may be ahead of it, because the file is written less often.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct PartitionState {
    /// The end of the hidden partition.
    pub(crate) end: u64,
    /// The next offset to read. From `end` up to it, Kafka has no committed records.
    pub(crate) position: u64,
    /// The last time at which the copy was empty, or had everything.
    pub(crate) in_step_at_ms: i64,
    /// The log start offset in Kafka, from [`Phase::Finishing`] on.
    pub(crate) start: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GroupOffset {
    pub(crate) group: String,
    pub(crate) topic: String,
    pub(crate) partition: u32,
    pub(crate) offset: u64,
    pub(crate) metadata: String,
}

/// No other command can open the file while this value exists.
pub(crate) struct StateFile {
    pub(crate) path: PathBuf,
    _lock: File,
}

impl State {
    pub(crate) fn topic_names(&self) -> Vec<String> {
        self.topics.iter().map(|topic| topic.name.clone()).collect()
    }

    pub(crate) fn partitions(&self) -> Vec<Partition> {
        let topics = self.topics.iter();
        topics
            .flat_map(|topic| topic.each_partition().map(|(partition, _)| partition))
            .collect()
    }
}

impl TopicState {
    /// Kafka Streams deletes the records of such a topic as soon as it has processed them.
    pub(crate) fn is_repartition_topic(&self) -> bool {
        self.name.ends_with("-repartition")
    }

    pub(crate) fn each_partition(&self) -> impl Iterator<Item = (Partition, PartitionState)> {
        let partitions = self.partitions.iter().zip(0..);
        partitions.map(|(state, index)| (Partition::new(&self.name, index), *state))
    }
}

impl StateFile {
    pub(crate) fn lock(path: &Path) -> Result<Self, ImportError> {
        let failure = |source| ImportError::State {
            file: path.to_owned(),
            source,
        };
        let lock = File::create(path.with_added_extension("lock")).map_err(failure)?;
        match lock.try_lock() {
            Ok(()) => Ok(Self {
                path: path.to_owned(),
                _lock: lock,
            }),
            Err(TryLockError::WouldBlock) => Err(ImportError::Busy {
                file: path.to_owned(),
            }),
            Err(TryLockError::Error(error)) => Err(failure(error)),
        }
    }

    pub(crate) fn read(&self) -> Result<Option<State>, ImportError> {
        let file = match File::open(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(|error| self.failure(error))?,
        };
        let state = serde_json::from_reader(io::BufReader::new(file));
        state.map(Some).map_err(|error| self.failure(error.into()))
    }

    pub(crate) fn require(&self) -> Result<State, ImportError> {
        self.read()?.ok_or_else(|| ImportError::NoImport {
            file: self.path.clone(),
        })
    }

    pub(crate) fn write(&self, state: &State) -> Result<(), ImportError> {
        self.replace(state).map_err(|error| self.failure(error))
    }

    pub(crate) fn remove(&self) -> Result<(), ImportError> {
        fs::remove_file(&self.path).map_err(|error| self.failure(error))
    }

    fn replace(&self, state: &State) -> io::Result<()> {
        let new_path = self.path.with_added_extension("new");
        let mut file = File::create(&new_path)?;
        file.write_all(&serde_json::to_vec_pretty(state)?)?;
        file.sync_all()?;
        fs::rename(new_path, &self.path)?;
        let directory = self
            .path
            .parent()
            .filter(|parent| !parent.as_os_str().is_empty());
        File::open(directory.unwrap_or_else(|| Path::new(".")))?.sync_all()
    }

    fn failure(&self, source: io::Error) -> ImportError {
        ImportError::State {
            file: self.path.clone(),
            source,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_has_one_user_and_other_content_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("move.json");
        let file = StateFile::lock(&path).unwrap();
        assert!(matches!(
            StateFile::lock(&path),
            Err(ImportError::Busy { .. })
        ));
        assert!(matches!(file.require(), Err(ImportError::NoImport { .. })));
        fs::write(&path, "{}").unwrap();
        assert!(matches!(file.read(), Err(ImportError::State { .. })));
    }
}
