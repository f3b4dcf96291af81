//! Finds the files of segments, for reads that go past RocksDB.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;

use flotilla_types::{LogIndex, RaftGroupId};
use parking_lot::Mutex;
use rocksdb::LiveFile;

use crate::tables::EntryFamily;
use crate::tables::keys::{self, EntryKey, Family, SegmentId};
use crate::tables::rocks_damage::DB;
use crate::tables::segment_reader::SegmentReader;

/// Listing the files takes time in proportion to their number, so it is repeated after one miss for this many files.
const FILES_PER_MISS: usize = 64;
/// The kernel reads ahead for each open file. The longer a replay keeps its file, the larger and cheaper these reads become.
const OPEN_FILES_MAX: usize = 32;

/// The file of each segment. New segments can be missing.
#[derive(Default)]
pub(crate) struct SegmentPaths(Mutex<PathCache>);

#[derive(Default)]
struct PathCache {
    paths: BTreeMap<SegmentName, PathBuf>,
    misses: usize,
    /// The newest one is the last.
    open: VecDeque<(SegmentName, Arc<SegmentReader>)>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SegmentName {
    EndingWith(EntryKey),
    Shared(SegmentId),
}

impl SegmentPaths {
    pub(crate) fn open(
        &self,
        db: &DB,
        family: EntryFamily,
        last: EntryKey,
    ) -> Option<Arc<SegmentReader>> {
        let name = match family {
            EntryFamily::Segments => SegmentName::EndingWith(last),
            EntryFamily::Shared(id) => SegmentName::Shared(id),
            EntryFamily::Leftovers => return None,
        };
        // The lock is held throughout, so that nothing brings back what `forget` has removed.
        let mut cache = self.0.lock();
        if let Some((_, reader)) = cache.open.iter().find(|(open, _)| *open == name) {
            return Some(Arc::clone(reader));
        }
        let path = cache.find(db, name)?;
        let opened = File::open(&path).inspect_err(|error| {
            tracing::debug!(path = %path.display(), %error, "cannot open the file of a segment");
            cache.paths.remove(&name);
        });
        let reader = Arc::new(SegmentReader::new(opened.ok()?, family));
        if cache.open.len() == OPEN_FILES_MAX {
            cache.open.pop_front();
        }
        cache.open.push_back((name, Arc::clone(&reader)));
        Some(reader)
    }

    /// Called after segments were dropped. Their files can remain for a while, and a later life of the group has the same keys.
    pub(crate) fn forget(&self, group: RaftGroupId, last: LogIndex) {
        let name = |index| SegmentName::EndingWith(EntryKey::new(group, index));
        self.0.lock().forget(name(LogIndex::new(0))..=name(last));
    }

    pub(crate) fn forget_shared(&self, id: SegmentId) {
        let name = SegmentName::Shared(id);
        self.0.lock().forget(name..=name);
    }
}

impl PathCache {
    fn find(&mut self, db: &DB, name: SegmentName) -> Option<PathBuf> {
        if let Some(path) = self.paths.get(&name) {
            return Some(path.clone());
        }
        self.misses += 1;
        if self.misses <= self.paths.len() / FILES_PER_MISS {
            return None;
        }
        self.misses = 0;
        let files = db.live_files().ok()?;
        let path = |file: &LiveFile| db.path().join(file.name.trim_start_matches('/'));
        let segments = files
            .iter()
            .filter_map(|file| Some((name_of(file)?, path(file))));
        self.paths = segments.collect();
        self.paths.get(&name).cloned()
    }

    fn forget(&mut self, names: RangeInclusive<SegmentName>) {
        self.open.retain(|(name, _)| !names.contains(name));
        self.paths.extract_if(names, |_, _| true).for_each(drop);
    }
}

fn name_of(file: &LiveFile) -> Option<SegmentName> {
    let last = file.end_key.as_deref()?;
    if file.column_family_name == Family::Segments.name() {
        EntryKey::decode(last).map(SegmentName::EndingWith)
    } else if keys::is_shared_family(&file.column_family_name) {
        SegmentId::of_key(last).map(SegmentName::Shared)
    } else {
        None
    }
}
