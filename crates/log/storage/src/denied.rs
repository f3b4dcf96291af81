//! Detects a data directory that this process has no permission to use. For example, its files belong to root after
//! a restore or an earlier start.

use std::fmt;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};

/// The first file or directory without the required permissions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denied {
    directory: PathBuf,
    place: PathBuf,
    owner: u32,
    user: u32,
}

impl Denied {
    /// Returns `None` if permissions are not the cause.
    pub(crate) fn find(directory: &Path) -> Option<Self> {
        let directory = std::path::absolute(directory).ok()?;
        let place = first_denied(&directory)?;
        Some(Self {
            directory,
            owner: fs::symlink_metadata(&place).ok()?.uid(),
            place,
            user: rustix::process::geteuid().as_raw(),
        })
    }
}

impl fmt::Display for Denied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { owner, user, .. } = self;
        let (directory, place) = (self.directory.display(), self.place.display());
        if !self.place.starts_with(&self.directory) {
            return write!(
                f,
                "permission denied: user {user} may not create {directory}. Create it and make user {user} its owner, or \
                 choose another directory"
            );
        }
        if owner == user {
            return write!(
                f,
                "permission denied: change the permissions of {place}, so that its owner can read and write it"
            );
        }
        write!(
            f,
            "permission denied: change the owner of {directory} and everything in it to user {user}, who runs this \
             process: chown -R {user} {directory} ({place} belongs to user {owner})"
        )
    }
}

/// Checks the directory, its contents, and the contents of its subdirectories.
fn first_denied(directory: &Path) -> Option<PathBuf> {
    let all = Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK;
    let existing = directory.ancestors().find(|place| place.exists())?;
    if existing != directory {
        let may_create = access(existing, Access::WRITE_OK | Access::EXEC_OK).is_ok();
        return (!may_create).then(|| existing.to_path_buf());
    }
    if access(directory, all).is_err() {
        return Some(directory.to_path_buf());
    }
    let inside = |directory: &Path| -> Vec<PathBuf> {
        let entries = fs::read_dir(directory).into_iter().flatten().flatten();
        entries.map(|entry| entry.path()).collect()
    };
    let is_denied = |place: &PathBuf| {
        let needed = if place.is_dir() {
            all
        } else {
            Access::READ_OK | Access::WRITE_OK
        };
        access(place, needed).is_err()
    };
    let outer = inside(directory);
    let inner = outer.iter().flat_map(|place| inside(place));
    outer.iter().cloned().chain(inner).find(is_denied)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn denied(place: &str, owner: u32) -> String {
        let denied = Denied {
            directory: "/data".into(),
            place: place.into(),
            owner,
            user: 7,
        };
        denied.to_string()
    }

    #[test]
    fn permission_error_names_the_remedy() {
        assert!(
            denied("/data/LOCK", 0).contains("chown -R 7 /data (/data/LOCK belongs to user 0)")
        );
        assert!(denied("/data/LOCK", 7).contains("change the permissions of /data/LOCK"));
        assert!(denied("/", 0).contains("user 7 may not create /data"));
    }

    #[test]
    fn own_directory_is_not_reported_as_denied() {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir(directory.path().join("journal")).unwrap();
        fs::write(directory.path().join("journal/spare-1"), "").unwrap();
        assert_eq!(Denied::find(directory.path()), None);
        assert_eq!(Denied::find(&directory.path().join("not/yet")), None);
    }
}
