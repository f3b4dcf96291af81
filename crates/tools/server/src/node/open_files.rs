//! The limit of open files and sockets of the process.

use rustix::process::{Resource, getrlimit, setrlimit};

/// A lower limit is not sufficient for many partitions or clients.
const WORTH_A_WARNING: u64 = 4_096;
/// The least value of `storage.open_files_max`.
const TABLE_FILES_MIN: u32 = 64;

/// Raises the soft limit to the hard limit. Shells set a low soft limit for programs that cannot handle large file
/// descriptors.
pub(crate) fn raise_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    if let Err(error) = setrlimit(Resource::Nofile, limit) {
        tracing::warn!(%error, "cannot raise the limit of open files (ulimit -n)");
    }
    let Some(files) = getrlimit(Resource::Nofile).current else {
        return;
    };
    flotilla_net::set_open_files_max(files);
    if files < WORTH_A_WARNING {
        tracing::warn!(
            files,
            "the limit of open files is low: raise the hard limit (ulimit -Hn) to 4096 or more"
        );
    }
}

/// The tables may keep an eighth of the limit open. Connections leave more than that.
pub(super) fn share_of_tables() -> u32 {
    let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    u32::try_from(files / 8)
        .unwrap_or(u32::MAX)
        .max(TABLE_FILES_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_file_limit_is_raised_to_the_maximum() {
        raise_limit();
        let limit = getrlimit(Resource::Nofile);
        assert_eq!(limit.current, limit.maximum);
    }
}
