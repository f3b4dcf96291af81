//! Gives the space of deleted files back a little at a time.
//!
//! A file system that is mounted with `discard` tells the device about freed space at once. For a whole journal file, that can hold up
//! all syncs for tens of milliseconds. A deleted file keeps its space while it is open, so it can be shortened in steps.

use std::fs::File;
use std::io;
use std::sync::Arc;

/// Open files that have no name any more.
#[derive(Debug, Default)]
pub(super) struct DwindlingFiles(Vec<Arc<File>>);

impl DwindlingFiles {
    pub(super) fn add(&mut self, file: Arc<File>) {
        self.0.push(file);
    }

    /// After an error, the file is closed, which frees all of it.
    pub(super) fn free(&mut self, mut bytes: u64) -> io::Result<()> {
        while bytes > 0
            && let Some(file) = self.0.pop()
        {
            let length = file.metadata()?.len();
            if length > bytes {
                file.set_len(length - bytes)?;
                self.0.push(file);
            }
            bytes = bytes.saturating_sub(length);
        }
        Ok(())
    }

    /// Returns the number of files.
    pub(super) fn free_all(&mut self) -> usize {
        self.0.drain(..).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_step_frees_its_bytes_across_files() {
        let mut files = DwindlingFiles::default();
        for _ in 0..3 {
            let file = tempfile::tempfile().unwrap();
            file.set_len(100).unwrap();
            files.add(Arc::new(file));
        }
        for expected in [230, 160, 90, 20, 0] {
            files.free(70).unwrap();
            let lengths = files.0.iter().map(|file| file.metadata().unwrap().len());
            assert_eq!(lengths.sum::<u64>(), expected);
        }
        assert_eq!(files.free_all(), 0);
    }
}
