//! The time of day of one node, which can differ from that of the machine.
//!
//! A preloaded library returns the time. It reads the difference from a file. The monotonic clock is not changed,
//! because only the time of day is set by people and time servers.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The library, and the package that contains it.
const LIBRARY: &str = "faketime/libfaketimeMT.so.1";
const PACKAGE: &str = "libfaketime";
/// Directories that contain libraries, directly or in a subdirectory for the architecture.
const LIBRARY_DIRECTORIES: [&str; 3] = ["/usr/lib", "/usr/lib64", "/lib"];

/// The clocks that nodes use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Clocks {
    /// The clock of this machine.
    #[default]
    Shared,
    /// A separate clock for each node, which can be set. This requires libfaketime.
    Own,
}

/// Reasons why nodes cannot have their own clocks here.
#[derive(Debug, thiserror::Error)]
pub enum ClockError {
    #[error("the library {LIBRARY} is missing: install the package {PACKAGE}")]
    NoLibrary,
    #[error("the nodes were started by the clock of this machine, which is not set")]
    Shared,
    #[error("the process has not loaded {}", .0.display())]
    NotLoaded(PathBuf),
    #[error("cannot write {}", file.display())]
    Write { file: PathBuf, source: io::Error },
}

/// The time of day of one node.
#[derive(Clone, Debug)]
pub(crate) struct Clock {
    library: PathBuf,
    file: PathBuf,
}

impl Clocks {
    /// Checks whether nodes can have their own clocks here. If not, the error contains the reason.
    pub fn can_be_set() -> Result<(), ClockError> {
        library().map(drop)
    }
}

impl Clock {
    /// Creates a clock that is correct. `file` stores its setting.
    pub(crate) fn new(file: PathBuf) -> Result<Self, ClockError> {
        let library = library()?;
        let clock = Self { library, file };
        clock.set(0)?;
        Ok(clock)
    }

    /// Sets the clock this many seconds ahead of this machine. A negative value sets it behind.
    pub(crate) fn set(&self, seconds_ahead: i64) -> Result<(), ClockError> {
        let in_file = |source| ClockError::Write {
            file: self.file.clone(),
            source,
        };
        // The rename is atomic, so a reader sees either the old or the new setting.
        let draft = self.file.with_extension("draft");
        fs::write(&draft, format!("{seconds_ahead:+}\n")).map_err(in_file)?;
        fs::rename(&draft, &self.file).map_err(in_file)
    }

    /// Environment variables for a process that uses this clock.
    pub(crate) fn environment(&self) -> [(&'static str, OsString); 4] {
        let text = |text: &str| OsStr::new(text).to_owned();
        [
            ("LD_PRELOAD", self.library.as_os_str().to_owned()),
            ("FAKETIME_TIMESTAMP_FILE", self.file.as_os_str().to_owned()),
            ("FAKETIME_NO_CACHE", text("1")),
            ("FAKETIME_DONT_FAKE_MONOTONIC", text("1")),
        ]
    }

    /// Checks whether this process has loaded the library.
    pub(crate) fn check_loaded(&self, process: u32) -> Result<(), ClockError> {
        let maps = fs::read_to_string(format!("/proc/{process}/maps")).unwrap_or_default();
        let library = self.library.canonicalize();
        let library = library.unwrap_or_else(|_| self.library.clone());
        let is_loaded = maps
            .lines()
            .any(|line| line.ends_with(&*library.to_string_lossy()));
        if is_loaded {
            Ok(())
        } else {
            Err(ClockError::NotLoaded(library))
        }
    }
}

fn library() -> Result<PathBuf, ClockError> {
    let found = LIBRARY_DIRECTORIES.iter().find_map(|directory| {
        let directory = Path::new(directory);
        let below = fs::read_dir(directory).into_iter().flatten().flatten();
        let mut places = below.map(|entry| entry.path().join(LIBRARY));
        let here = directory.join(LIBRARY);
        let is_here = here.is_file().then_some(here);
        is_here.or_else(|| places.find(|place| place.is_file()))
    });
    found.ok_or(ClockError::NoLibrary)
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    #[test]
    fn a_clock_is_set_by_seconds() {
        let directory = TempDir::new().unwrap();
        let file = directory.path().join("clock");
        let clock = Clock {
            library: PathBuf::new(),
            file: file.clone(),
        };
        for (ahead, written) in [(0, "+0\n"), (3_600, "+3600\n"), (-3_600, "-3600\n")] {
            clock.set(ahead).unwrap();
            assert_eq!(fs::read_to_string(&file).unwrap(), written);
        }
    }

    #[test]
    fn process_without_the_clock_library_is_detected() {
        let clock = Clock {
            library: PathBuf::from("/no/such/library.so"),
            file: PathBuf::new(),
        };
        assert!(clock.check_loaded(std::process::id()).is_err());
    }
}
