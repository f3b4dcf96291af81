//! Moves the journal out of the data directory. Each step can be repeated after a crash.

use std::io::{self, ErrorKind, IoSlice};
use std::path::Path;

use crate::disk::Disk;
use crate::error::FileError;
use crate::journal::{is_journal_file, parse_file_name};

const CHUNK_BYTES: u64 = 1 << 20;

/// The files of the journal in a directory, which need not exist.
pub(crate) fn journal_files(disk: &dyn Disk, directory: &Path) -> Result<Vec<String>, FileError> {
    match disk.list(directory) {
        Ok(names) => Ok(names
            .into_iter()
            .filter(|name| is_journal_file(name))
            .collect()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(FileError::new("list", directory, error)),
    }
}

/// Replaces what an interrupted copy has left.
pub(super) fn copy_journal(disk: &dyn Disk, from: &Path, to: &Path) -> Result<(), FileError> {
    remove_journal(disk, to)?;
    let mut names = journal_files(disk, from)?;
    // A journal without writes has only a spare file, which shows that it is not lost.
    if names.iter().any(|name| parse_file_name(name).is_some()) {
        names.retain(|name| parse_file_name(name).is_some());
    }
    for (copied, name) in names.iter().enumerate() {
        tracing::info!(copied, files = names.len(), to = %to.display(), "moving the journal");
        let target = to.join(name);
        copy_file(disk, &from.join(name), &target)
            .map_err(|error| FileError::new("copy the journal to", &target, error))?;
    }
    disk.sync_dir(to)
        .map_err(|error| FileError::new("sync", to, error))
}

pub(super) fn remove_journal(disk: &dyn Disk, directory: &Path) -> Result<(), FileError> {
    let names = journal_files(disk, directory)?;
    if names.is_empty() {
        return Ok(());
    }
    for name in names {
        let path = directory.join(name);
        disk.remove(&path)
            .map_err(|error| FileError::new("remove", &path, error))?;
    }
    disk.sync_dir(directory)
        .map_err(|error| FileError::new("sync", directory, error))
}

fn copy_file(disk: &dyn Disk, from: &Path, to: &Path) -> io::Result<()> {
    let source = disk.open(from)?;
    let target = disk.create(to)?;
    let bytes = source.bytes()?;
    target.allocate(bytes)?;
    let mut buffer = Vec::new();
    for position in (0..bytes).step_by(CHUNK_BYTES as usize) {
        buffer.resize(CHUNK_BYTES.min(bytes - position) as usize, 0);
        source.read_exact_at(position, &mut buffer)?;
        target.write_all_at(position, &mut [IoSlice::new(&buffer)])?;
    }
    target.sync_data()
}
