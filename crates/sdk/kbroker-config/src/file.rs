//! Reads one YAML file, with errors that name the line.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde_saphyr::UserMessageFormatter;

const FILE_BYTES_MAX: u64 = 1 << 20;
const DEPTH_MAX: usize = 64;

/// Why a file in `.kavak` cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum KavakError {
    #[error("cannot read {}", path.display())]
    Unreadable {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("{}: the file is larger than {FILE_BYTES_MAX} bytes", path.display())]
    TooLarge { path: PathBuf },
    #[error("{}:{line}: {problem}", path.display())]
    Invalid {
        path: PathBuf,
        /// Counted from 1.
        line: u64,
        problem: String,
    },
    #[error(
        "{} must have one YAML file, but has {}: read the file of this environment by its path",
        directory.display(),
        listed(found)
    )]
    NotOneFile {
        directory: PathBuf,
        found: Vec<PathBuf>,
    },
}

impl KavakError {
    pub(crate) fn unreadable(path: &Path, source: io::Error) -> Self {
        Self::Unreadable {
            path: path.to_owned(),
            source,
        }
    }

    pub(crate) fn invalid(path: &Path, line: u64, problem: impl Into<String>) -> Self {
        Self::Invalid {
            path: path.to_owned(),
            line,
            problem: problem.into(),
        }
    }

    /// Whether the file does not exist.
    pub(crate) fn is_missing(&self) -> bool {
        matches!(self, Self::Unreadable { source, .. } if source.kind() == io::ErrorKind::NotFound)
    }
}

/// Reads a file with one document. An empty file is `None`.
pub(crate) fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, KavakError> {
    let mut text = String::new();
    File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_string(&mut text))
        .map_err(|source| KavakError::unreadable(path, source))?;
    if text.len() as u64 > FILE_BYTES_MAX {
        let path = path.to_owned();
        return Err(KavakError::TooLarge { path });
    }
    let options = serde_saphyr::options! {
        strict_booleans: true,
        with_snippet: false,
        budget: serde_saphyr::budget! { max_depth: DEPTH_MAX },
    };
    serde_saphyr::from_str_with_options(&text, options).map_err(|error| {
        let line = error.location().map_or(1, |location| location.line());
        let message = error.render_with_formatter(&UserMessageFormatter);
        // The message may contain the position, which is already reported.
        let problem = message.split(" at line ").next().unwrap_or(&message);
        let problem = problem
            .replace("mapping start", "a mapping")
            .replace("sequence start", "a list");
        KavakError::invalid(path, line, problem)
    })
}

fn listed(paths: &[PathBuf]) -> String {
    if paths.is_empty() {
        return "none".to_owned();
    }
    let paths: Vec<_> = paths
        .iter()
        .map(|path| path.display().to_string())
        .collect();
    paths.join(", ")
}
