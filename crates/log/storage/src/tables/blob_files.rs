//! Lists the blob files of leftovers and their keys, for which RocksDB has no call. Numbers are little-endian.
//!
//! ```text
//! file     header of 30 bytes · record* · footer of 32 bytes
//! record   key bytes u64 · value bytes u64 · 16 bytes of expiry and checksums · key · value
//! ```
//!
//! Nothing here is trusted. It only selects the entries that are then read through RocksDB.

use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::path::Path;

use crate::tables::keys::EntryKey;

const FILE_HEADER_BYTES: i64 = 30;

/// The numbers of the files, oldest first.
pub(super) fn list(directory: &Path) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for file in fs::read_dir(directory)? {
        if let Some(stem) = file?.file_name().to_string_lossy().strip_suffix(".blob")
            && let Ok(number) = stem.parse()
        {
            numbers.push(number);
        }
    }
    numbers.sort_unstable();
    Ok(numbers)
}

/// Each key with the size of its value. A file that has been deleted has none.
pub(super) fn keys(directory: &Path, number: u64) -> io::Result<Vec<(EntryKey, u64)>> {
    let mut file = match File::open(directory.join(format!("{number:06}.blob"))) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        opened => BufReader::new(opened?),
    };
    file.seek_relative(FILE_HEADER_BYTES)?;
    let mut keys = Vec::new();
    let mut head = [0; 32 + EntryKey::BYTES];
    loop {
        match file.read_exact(&mut head) {
            // The footer is shorter than the head of a record.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(keys),
            read => read?,
        }
        let (key, value_bytes) = decode_head(&head).ok_or(io::ErrorKind::InvalidData)?;
        keys.push((key, value_bytes.into()));
        file.seek_relative(value_bytes.into())?;
    }
}

fn decode_head(head: &[u8]) -> Option<(EntryKey, u32)> {
    let rest = head.strip_prefix(&(EntryKey::BYTES as u64).to_le_bytes())?;
    let value_bytes = u64::from_le_bytes(*rest.first_chunk()?);
    Some((EntryKey::of_key(head)?, value_bytes.try_into().ok()?))
}
