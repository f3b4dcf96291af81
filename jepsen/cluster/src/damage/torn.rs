//! A write that was interrupted by a power failure: only a part of it is on the disk.
//!
//! ```text
//!   as the node wrote it   ─────────────────┤ last write │
//!   as the disk has it     ─────────────────┤            │ never synced
//!   torn                   ─────────────────┤ some       │
//! ```

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::change::in_file;
use super::file_corruptor::matching;
use super::{Change, DamageError, FileDamage};

/// Content of the journal files of a node before its power failure, synced or not.
#[derive(Debug)]
pub(crate) struct Written {
    journal: PathBuf,
    files: BTreeMap<PathBuf, Vec<u8>>,
}

impl Written {
    pub(crate) fn read(data: &Path) -> Result<Self, DamageError> {
        let journal = data.join("journal");
        let mut files = BTreeMap::new();
        for file in matching(&journal, "*.log")? {
            let bytes = fs::read(&file).map_err(in_file(&file))?;
            files.insert(file, bytes);
        }
        Ok(Self { journal, files })
    }

    /// Restores a part of the data that a file has lost in the power failure. All of this data was part of one write.
    pub(crate) fn tear(&self, seed: u64) -> Result<FileDamage, DamageError> {
        for (file, written) in &self.files {
            let Ok(stored) = fs::read(file) else { continue };
            let Some((start, end)) = difference(written, &stored) else {
                continue;
            };
            if end - start < 2 {
                continue;
            }
            let mut rng = SmallRng::seed_from_u64(seed);
            let kept = rng.random_range(1..end - start);
            let tear = || {
                let handle = File::options().write(true).open(file)?;
                handle.write_all_at(&written[start..start + kept], start as u64)?;
                handle.sync_all()
            };
            tear().map_err(in_file(file))?;
            return Ok(FileDamage {
                file: file.clone(),
                change: Change::Torn {
                    offset: start as u64,
                    bytes: kept as u64,
                    of: (end - start) as u64,
                },
            });
        }
        Err(DamageError::NothingUnderWay {
            directory: self.journal.clone(),
        })
    }
}

/// The range from the first byte that differs to the last one.
fn difference(written: &[u8], stored: &[u8]) -> Option<(usize, usize)> {
    if written.len() != stored.len() {
        return None;
    }
    let differ = |index: &usize| written[*index] != stored[*index];
    let start = (0..written.len()).find(differ)?;
    let last = (start..written.len()).rev().find(differ)?;
    Some((start, last + 1))
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    #[test]
    fn only_the_write_in_progress_is_torn() {
        let data = TempDir::new().unwrap();
        let file = data.path().join("journal/1.log");
        fs::create_dir(data.path().join("journal")).unwrap();
        fs::write(&file, b"synced under way....").unwrap();
        let written = Written::read(data.path()).unwrap();
        assert!(written.tear(1).is_err(), "nothing is missing");
        fs::write(&file, b"synced \0\0\0\0\0\0\0\0\0\0\0\0\0").unwrap();
        let Change::Torn { offset, bytes, of } = written.tear(1).unwrap().change else {
            panic!("it is torn");
        };
        assert_eq!((offset, of), (7, 13));
        assert!((1..13).contains(&bytes));
        let torn = fs::read(&file).unwrap();
        let end = 7 + bytes as usize;
        assert_eq!(torn[..end], b"synced under way...."[..end]);
        assert!(torn[end..].iter().all(|byte| *byte == 0));
    }
}
