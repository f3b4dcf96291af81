//! The settings of the storage. [`StorageConfig::validate`] checks them.

use std::path::{Path, PathBuf};
use std::time::Duration;

const MIB: u64 = 1 << 20;
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Settings of one node's storage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StorageConfig {
    /// The directory with all durable data of this node. It is created if it does not exist.
    pub data_dir: PathBuf,
    /// A directory for the journal alone, on another volume. By default the journal is in the data directory.
    pub journal_dir: Option<PathBuf>,
    /// Size of one journal file, in bytes. Default 64 MiB, or a 64th of the volume if that is less; 64 KiB to 1
    /// GiB. Journal space is freed in whole files, so a small journal needs small files.
    pub journal_file_bytes: u64,
    /// Size of the journal, in bytes, above which the sealer no longer waits for large segments and also seals
    /// small runs. Default 1 GiB, or an eighth of the volume if that is less; at least four journal files. A larger
    /// value gives partitions with little traffic larger segments, a smaller value saves disk space.
    pub journal_bytes_max: u64,
    /// Size of the journal, in bytes, up to which nothing is sealed. Default half of `journal_bytes_max`, which it
    /// must not exceed. Consumers whose lag is smaller than this read data that is still in the page cache, while
    /// the first read of a segment needs a disk access.
    pub journal_bytes_kept: u64,
    /// Memory for the index of the journal, in bytes, above which the sealer also seals small runs. Default 32 MiB.
    /// This limit matters if entries are small: each entry uses 24 bytes of the index.
    pub journal_index_bytes_max: u64,
    /// Memory for recently written entries, in bytes. Default 64 MiB. Replication and consumers at the end of a log
    /// read from it without a disk access.
    pub tail_cache_bytes: u64,
    /// Target size of a segment, in bytes. The sealer waits until this much data is available. Default 32 MiB, 16
    /// KiB to 1 GiB. Larger segments are faster to read. Retention frees space one segment at a time.
    pub segment_bytes_target: u64,
    /// Minimum size of a run, in bytes, that becomes a separate segment when the journal exceeds its limit. Default
    /// 1 MiB. From format level 4 on, all such runs share files, and those below an eighth of this size are merged.
    pub segment_bytes_min: u64,
    /// Running time within which purged and removed entries have left all files. Default 1 day, 10 seconds to 1 year.
    /// A shorter time causes more rewriting.
    pub erase_within: Duration,
    /// Free disk space, in bytes, below which requests of producers are refused. Default 256 MiB, or an eighth of
    /// the volume if that is less. Votes, replication in progress and retention may use this space.
    pub disk_reserve_bytes: u64,
    /// Rate at which the scrub reads all stored data to find damage, in bytes per second. Default 4 MiB, 64 KiB to
    /// 1 GiB, or 0 to disable it. A higher rate finds damage earlier and uses more disk bandwidth.
    pub scrub_bytes_per_second: u64,
    /// Time from the start of one scrub to the start of the next. Default 7 days, 1 minute to 1 year. If a scrub
    /// takes longer, the next one starts immediately.
    pub scrub_interval: Duration,
    /// The longest interval that frequent small writes of the journal keep. Default 4 ms.
    pub sync_interval_max: Duration,
    /// Memory for the block and index cache of RocksDB, in bytes. Default 16 MiB.
    pub block_cache_bytes: u64,
    /// Memory for all memtables of RocksDB, in bytes, at which they are flushed. Default 48 MiB, which is all that they can use.
    pub memtables_bytes: u64,
    /// Maximum number of files that RocksDB keeps open. Default 512, at least 64.
    pub open_files_max: u32,
}

/// A setting with an invalid value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{setting} is {value}, but it must lie between {min} and {max}")]
pub struct InvalidConfig {
    pub setting: &'static str,
    pub value: u64,
    pub min: u64,
    pub max: u64,
}

impl StorageConfig {
    /// The default settings for a data directory, based on the size of its volume. The directory need not exist
    /// yet.
    pub fn for_directory(data_dir: impl Into<PathBuf>) -> Self {
        let config = Self::new(data_dir);
        match volume_bytes(&config.data_dir) {
            Some(volume_bytes) => config.fitted_to(volume_bytes),
            None => config,
        }
    }

    /// Gives the journal its own directory, and fits its limits to that volume instead.
    #[must_use]
    pub fn with_journal_in(self, journal_dir: PathBuf) -> Self {
        // A quarter of the volume, because the journal can reach twice its limit, and has spare files.
        let fitted = match volume_bytes(&journal_dir) {
            Some(volume_bytes) => Self::new(&journal_dir).fitted_to(volume_bytes.saturating_mul(2)),
            None => Self::new(&journal_dir),
        };
        Self {
            journal_dir: Some(journal_dir),
            journal_file_bytes: fitted.journal_file_bytes,
            journal_bytes_max: fitted.journal_bytes_max,
            journal_bytes_kept: fitted.journal_bytes_kept,
            ..self
        }
    }

    pub fn journal_directory(&self) -> PathBuf {
        self.journal_dir
            .clone()
            .unwrap_or_else(|| self.inner_journal_directory())
    }

    pub(crate) fn inner_journal_directory(&self) -> PathBuf {
        self.data_dir.join("journal")
    }

    /// Reduces the limits so that most of a small volume is available for records.
    fn fitted_to(mut self, volume_bytes: u64) -> Self {
        let file_bytes = (volume_bytes / 64) >> 20 << 20;
        self.journal_file_bytes = file_bytes.clamp(MIB, self.journal_file_bytes);
        let files = (volume_bytes / 8 / self.journal_file_bytes).max(4);
        let journal_bytes = files.saturating_mul(self.journal_file_bytes);
        self.journal_bytes_max = journal_bytes.min(self.journal_bytes_max);
        self.journal_bytes_kept = self.journal_bytes_max / 2;
        self.disk_reserve_bytes = (volume_bytes / 8).min(self.disk_reserve_bytes);
        self
    }

    /// The default settings for a volume of 8 GiB or more.
    pub fn new(data_dir: impl Into<PathBuf>) -> Self {
        Self {
            data_dir: data_dir.into(),
            journal_dir: None,
            journal_file_bytes: 64 * MIB,
            journal_bytes_max: 1024 * MIB,
            journal_bytes_kept: 512 * MIB,
            journal_index_bytes_max: 32 * MIB,
            tail_cache_bytes: 64 * MIB,
            segment_bytes_target: 32 * MIB,
            segment_bytes_min: MIB,
            erase_within: DAY,
            disk_reserve_bytes: 256 * MIB,
            scrub_bytes_per_second: 4 * MIB,
            scrub_interval: 7 * DAY,
            sync_interval_max: Duration::from_millis(4),
            block_cache_bytes: 16 * MIB,
            memtables_bytes: 48 * MIB,
            open_files_max: 512,
        }
    }

    /// The size at which a shared segment takes no further run. It is 128 MiB by default.
    pub(crate) fn shared_segment_bytes(&self) -> u64 {
        (4 * self.segment_bytes_target).min(self.journal_bytes_max / 8)
    }

    /// Smaller runs are merged with their neighbours in the log. It is 128 KiB by default.
    pub(crate) fn tiny_run_bytes(&self) -> u64 {
        (self.segment_bytes_min / 8).min(self.shared_segment_bytes() / 32)
    }

    /// Checks each setting against its range and against the settings that it depends on.
    pub fn validate(&self) -> Result<(), InvalidConfig> {
        let gib = 1024 * MIB;
        within("journal_file_bytes", self.journal_file_bytes, 64 << 10, gib)?;
        let budget_min = 4 * self.journal_file_bytes;
        within(
            "journal_bytes_max",
            self.journal_bytes_max,
            budget_min,
            u64::MAX,
        )?;
        within(
            "segment_bytes_target",
            self.segment_bytes_target,
            16 << 10,
            gib,
        )?;
        within(
            "segment_bytes_min",
            self.segment_bytes_min,
            1,
            self.segment_bytes_target,
        )?;
        if self.scrub_bytes_per_second > 0 {
            let rate = self.scrub_bytes_per_second;
            within("scrub_bytes_per_second", rate, 64 << 10, gib)?;
        }
        let seconds = self.scrub_interval.as_secs();
        within("scrub_interval", seconds, 60, 365 * DAY.as_secs())?;
        within(
            "erase_within",
            self.erase_within.as_secs(),
            10,
            365 * DAY.as_secs(),
        )?;
        within("block_cache_bytes", self.block_cache_bytes, MIB, u64::MAX)?;
        within(
            "open_files_max",
            u64::from(self.open_files_max),
            64,
            1 << 20,
        )
    }
}

/// Size of the volume of a directory. If the directory does not exist yet, uses its nearest existing parent.
fn volume_bytes(directory: &Path) -> Option<u64> {
    let directory = std::path::absolute(directory).ok()?;
    let mut existing = directory.ancestors().filter(|place| place.exists());
    let stat = rustix::fs::statvfs(existing.next()?).ok()?;
    // Some file systems do not report their size.
    Some(stat.f_blocks.saturating_mul(stat.f_frsize)).filter(|bytes| *bytes > 0)
}

const fn within(
    setting: &'static str,
    value: u64,
    min: u64,
    max: u64,
) -> Result<(), InvalidConfig> {
    if value < min || value > max {
        return Err(InvalidConfig {
            setting,
            value,
            min,
            max,
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_are_valid() {
        assert_eq!(StorageConfig::new("data").validate(), Ok(()));
    }

    #[test]
    fn budgets_follow_the_size_of_a_small_volume() {
        for (volume_mib, file_mib, journal_mib, reserve_mib) in [
            (100, 1, 12, 12),
            (1_000, 15, 120, 125),
            (4_096, 64, 512, 256),
            (1_000_000, 64, 1_024, 256),
        ] {
            let config = StorageConfig::new("data").fitted_to(volume_mib * MIB);
            assert_eq!(config.validate(), Ok(()), "{volume_mib} MiB");
            assert_eq!(config.journal_file_bytes / MIB, file_mib);
            assert_eq!(config.journal_bytes_max / MIB, journal_mib);
            assert_eq!(config.disk_reserve_bytes / MIB, reserve_mib);
        }
        assert_eq!(StorageConfig::new("data").fitted_to(0).validate(), Ok(()));
    }

    #[test]
    fn volume_size_is_found_for_a_missing_directory() {
        let directory = tempfile::tempdir().unwrap();
        let known = volume_bytes(directory.path());
        assert!(known.is_some());
        assert_eq!(volume_bytes(&directory.path().join("not/yet")), known);
        assert!(volume_bytes(Path::new("data")).is_some());
    }

    #[test]
    fn a_journal_budget_of_fewer_than_four_files_is_refused() {
        let mut config = StorageConfig::new("data");
        config.journal_bytes_max = 3 * config.journal_file_bytes;
        let refused = config.validate().unwrap_err();
        assert_eq!(refused.setting, "journal_bytes_max");
        assert!(refused.to_string().contains("must lie between 268435456"));
    }
}
