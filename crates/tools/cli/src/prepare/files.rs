//! The names of the files, and how they are written.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use crate::error::{CommandError, PrepareError};

pub(super) const SETTINGS: &str = "flotilla.toml";
pub(super) const CERTIFICATE: &str = "node.pem";
pub(super) const PRIVATE_KEY: &str = "node-key.pem";
pub(super) const TRUSTED: &str = "ca.pem";
pub(super) const BOOTSTRAP_KEY: &str = "bootstrap.key";
pub(super) const METRICS_KEY: &str = "metrics.key";
pub(super) const SECRETS_KEY: &str = "secrets.key";
pub(super) const PROMETHEUS: &str = "prometheus";
/// The files that a renewal replaces.
pub(super) const TLS_FILES: [&str; 3] = [TRUSTED, PRIVATE_KEY, CERTIFICATE];
/// The keys that all nodes share.
pub(super) const SHARED_KEYS: [&str; 3] = [BOOTSTRAP_KEY, METRICS_KEY, SECRETS_KEY];

/// A directory that did not exist. It is removed unless it is kept, so that a command that has failed can be repeated.
#[must_use]
pub(super) struct NewDirectory {
    path: PathBuf,
    is_kept: bool,
}

impl NewDirectory {
    pub(super) fn create(path: &Path) -> Result<Self, CommandError> {
        match DirBuilder::new().mode(0o700).create(path) {
            Ok(()) => Ok(Self {
                path: path.to_owned(),
                is_kept: false,
            }),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                Err(PrepareError::Exists {
                    path: path.to_owned(),
                }
                .into())
            }
            Err(error) => Err(CommandError::cannot_write(path)(error)),
        }
    }

    pub(super) fn keep(mut self) {
        self.is_kept = true;
    }
}

impl Drop for NewDirectory {
    fn drop(&mut self) {
        if !self.is_kept {
            // If the directory remains, the next run names it.
            let _ = fs::remove_dir_all(&self.path);
        }
    }
}

/// Writes a new file, and the directories above it. Only the owner can read a key.
pub(super) fn create(path: &Path, text: &str) -> Result<(), CommandError> {
    let write = || {
        if let Some(parent) = path.parent() {
            DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(parent)?;
        }
        let mut file = open_new(path, if is_key(path) { 0o600 } else { 0o644 })?;
        file.write_all(text.as_bytes())?;
        file.sync_all()
    };
    write().map_err(CommandError::cannot_write(path))
}

pub(super) fn open_new(path: &Path, mode: u32) -> io::Result<File> {
    OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(path)
}

pub(super) fn is_key(path: &Path) -> bool {
    let name = path.to_string_lossy();
    name.ends_with(".key") || name.ends_with("-key.pem")
}

/// The first of `previous/1`, `previous/2` and so on that does not exist in the directory.
pub(super) fn path_for_replaced(directory: &Path) -> PathBuf {
    let mut number = 1_u64;
    loop {
        let path = directory.join(format!("previous/{number}"));
        if !path.exists() {
            return path;
        }
        number += 1;
    }
}
