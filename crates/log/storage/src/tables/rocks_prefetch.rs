//! Asks the kernel to read parts of segments before a reader needs them.
//!
//! A reader waits for one block at a time, and the kernel reads only a little ahead, which leaves most disks idle.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use rocksdb::DB;

use crate::tables::keys::{EntryKey, Family};

/// Listing the files takes time in proportion to their number, so it is repeated after one miss for this many files.
const FILES_PER_MISS: usize = 64;

/// The file of each segment, by its last key. It may be out of date, which only makes a prefetch useless.
#[derive(Default)]
pub(crate) struct SegmentPaths(Mutex<Known>);

#[derive(Default)]
struct Known {
    paths: BTreeMap<EntryKey, PathBuf>,
    misses: usize,
}

impl SegmentPaths {
    pub(crate) fn prefetch(&self, db: &DB, last: EntryKey, bytes: Range<u64>) {
        let Some(path) = self.find(db, last) else {
            return;
        };
        if let Err(error) = advise(&path, bytes) {
            tracing::debug!(path = %path.display(), %error, "cannot prefetch a segment");
            self.0.lock().paths.remove(&last);
        }
    }

    fn find(&self, db: &DB, last: EntryKey) -> Option<PathBuf> {
        {
            let mut known = self.0.lock();
            if let Some(path) = known.paths.get(&last) {
                return Some(path.clone());
            }
            known.misses += 1;
            if known.misses <= known.paths.len() / FILES_PER_MISS {
                return None;
            }
            known.misses = 0;
        }
        let files = db.live_files().ok()?.into_iter();
        let segments = files.filter(|file| file.column_family_name == Family::Segments.name());
        let paths: BTreeMap<_, _> = segments
            .filter_map(|file| {
                let key = EntryKey::decode(file.end_key.as_deref()?)?;
                Some((key, db.path().join(file.name.trim_start_matches('/'))))
            })
            .collect();
        let path = paths.get(&last).cloned();
        self.0.lock().paths = paths;
        path
    }
}

/// Starts the reads, and does not wait for them.
#[cfg(target_os = "linux")]
fn advise(path: &Path, bytes: Range<u64>) -> io::Result<()> {
    use rustix::fs::{Advice, fadvise};

    // Linux shortens a request to a limit of the device, which is often this.
    const STEP_BYTES: usize = 128 << 10;
    let file = File::open(path)?;
    for start in bytes.step_by(STEP_BYTES) {
        let length = std::num::NonZeroU64::new(STEP_BYTES as u64);
        fadvise(&file, start, length, Advice::WillNeed)?;
    }
    Ok(())
}

#[cfg(not(target_os = "linux"))]
fn advise(path: &Path, _: Range<u64>) -> io::Result<()> {
    File::open(path).map(drop)
}
