//! The limit of open files and sockets of the process.

use rustix::process::{Resource, getrlimit, setrlimit};

/// A lower limit is not sufficient for many partitions or clients.
const WORTH_A_WARNING: u64 = 4_096;

/// Raises the soft limit to the hard limit. Shells set a low soft limit for programs that cannot handle large file
/// descriptors.
pub(crate) fn raise_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    if let Err(error) = setrlimit(Resource::Nofile, limit) {
        tracing::warn!(%error, "cannot raise the limit of open files (ulimit -n)");
    }
    match getrlimit(Resource::Nofile).current {
        Some(files) if files < WORTH_A_WARNING => {
            tracing::warn!(
                files,
                "the limit of open files is low: raise the hard limit (ulimit -Hn) to 4096 or more"
            );
        }
        _ => {}
    }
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
