//! An input file given on the command line.

use std::fmt;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use crate::error::CommandError;
use crate::limits::TOPICS_FILE_BYTES_MAX;

/// The source of a document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// Given as `-`.
    Stdin,
    File(PathBuf),
}

impl Source {
    /// For `value_parser`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        match text {
            "" => Err("the name of the file is empty".to_owned()),
            "-" => Ok(Self::Stdin),
            path => Ok(Self::File(PathBuf::from(path))),
        }
    }

    /// The directory for relative paths in the text.
    pub(crate) fn directory(&self) -> &Path {
        match self {
            Self::Stdin => Path::new(""),
            Self::File(path) => path.parent().unwrap_or_else(|| Path::new("")),
        }
    }

    /// Reads the whole text on a thread that may block. `input` is stdin, which is consumed.
    pub(crate) async fn read(
        &self,
        input: &mut Box<dyn Read + Send>,
    ) -> Result<String, CommandError> {
        let name = self.to_string();
        let reading = match self {
            Self::Stdin => {
                let input = std::mem::replace(input, Box::new(io::empty()));
                tokio::task::spawn_blocking(move || read_text(input, &name))
            }
            Self::File(path) => {
                let path = path.clone();
                tokio::task::spawn_blocking(move || read_file(&path))
            }
        };
        reading
            .await
            .unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
    }
}

/// Reads a whole text file.
pub(crate) fn read_file(path: &Path) -> Result<String, CommandError> {
    let name = path.display().to_string();
    if path.is_dir() {
        return Err(CommandError::file(format!(
            "{name} is a directory: expected a file"
        )));
    }
    let file = std::fs::File::open(path).map_err(|source| CommandError::Read {
        name: name.clone(),
        source,
    })?;
    read_text(file, &name)
}

/// A JSON file without its comments, and without a code fence around it.
pub(crate) fn plain_json(text: &str) -> String {
    flotilla_json::without_comments(&flotilla_encoding::without_fence(text))
}

fn read_text(from: impl Read, name: &str) -> Result<String, CommandError> {
    let mut bytes = Vec::new();
    let limit = TOPICS_FILE_BYTES_MAX as u64 + 1;
    let read = from.take(limit).read_to_end(&mut bytes);
    read.map_err(|source| CommandError::Read {
        name: name.to_owned(),
        source,
    })?;
    if bytes.len() > TOPICS_FILE_BYTES_MAX {
        return Err(CommandError::file(format!(
            "{name} is too large: the limit is {TOPICS_FILE_BYTES_MAX} bytes"
        )));
    }
    let text = flotilla_encoding::read_text(&bytes);
    let text =
        text.map_err(|error| CommandError::file(format!("{name} is not a text file: {error}")))?;
    Ok(text.into_owned())
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stdin => f.write_str("stdin"),
            Self::File(path) => path.display().fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn read(source: &Source, input: &'static [u8]) -> Result<String, CommandError> {
        source.read(&mut (Box::new(input) as _)).await
    }

    #[tokio::test]
    async fn a_dash_is_stdin() {
        let source = Source::parse("-").unwrap();
        assert_eq!(read(&source, b"text").await.unwrap(), "text");
        assert_eq!(source.directory(), Path::new(""));
    }

    #[tokio::test]
    async fn directories_and_binary_input_are_refused() {
        let directory = Source::parse("/").unwrap();
        let error = read(&directory, b"").await.unwrap_err();
        assert!(error.message().contains("directory"), "{error}");
        let error = read(&Source::Stdin, b"\xff").await.unwrap_err();
        assert!(error.message().contains("UTF-8"), "{error}");
        let marked = read(&Source::Stdin, b"\xef\xbb\xbftext").await;
        assert_eq!(marked.unwrap(), "text");
        assert!(Source::parse("").is_err());
    }

    #[tokio::test]
    async fn error_names_the_missing_file() {
        let missing = Source::parse("/no/such/file").unwrap();
        let error = read(&missing, b"").await.unwrap_err();
        assert!(error.message().contains("/no/such/file"), "{error}");
    }
}
