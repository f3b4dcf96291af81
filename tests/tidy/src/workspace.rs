//! Reads the files of the repository, with paths relative to its root.

use std::fs;
use std::path::{Path, PathBuf};

/// Directories without source files or documents of the project.
const SKIPPED: [&str; 5] = [".git", "target", "data", "node_modules", "corpus"];

/// A file: its path relative to the root, with `/` as the separator, and its text.
#[derive(Clone, Debug)]
pub struct TextFile {
    pub path: String,
    pub text: String,
}

impl TextFile {
    pub fn new(path: &str, text: &str) -> Self {
        Self {
            path: path.to_owned(),
            text: text.to_owned(),
        }
    }

    pub(crate) fn name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or(&self.path)
    }

    pub(crate) fn directory(&self) -> &str {
        self.path.rsplit_once('/').map_or("", |(parent, _)| parent)
    }
}

/// A checkout of the repository.
pub struct Workspace {
    root: PathBuf,
}

impl Workspace {
    /// The checkout that contains the working directory.
    pub fn here() -> Self {
        let directory = std::env::current_dir().expect("the working directory exists");
        let mut directories = directory.ancestors();
        let root = directories.find(|path| path.join("ARCHITECTURE.md").is_file());
        Self {
            root: root.expect("tests run inside the repository").to_owned(),
        }
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    pub fn read(&self, path: &str) -> String {
        let whole = self.root.join(path);
        fs::read_to_string(&whole).unwrap_or_else(|error| panic!("{}: {error}", whole.display()))
    }

    /// All files whose names end in one of `endings`, sorted by path. Files that are not UTF-8 are skipped.
    pub fn files(&self, endings: &[&str]) -> Vec<TextFile> {
        let mut files = Vec::new();
        self.collect(&self.root, endings, &mut files);
        files.sort_by(|a, b| a.path.cmp(&b.path));
        files
    }

    fn collect(&self, directory: &Path, endings: &[&str], files: &mut Vec<TextFile>) {
        for path in entries(directory) {
            let Some(name) = path.file_name().and_then(|name| name.to_str()) else {
                continue;
            };
            if path.is_dir() {
                if !SKIPPED.contains(&name) && !path.is_symlink() {
                    self.collect(&path, endings, files);
                }
            } else if endings.iter().any(|ending| name.ends_with(ending)) {
                // Another process may have deleted the file since the directory was listed.
                let Ok(text) = fs::read_to_string(&path) else {
                    continue;
                };
                let relative = path.strip_prefix(&self.root).expect("found below the root");
                let path = relative.to_string_lossy().into_owned();
                files.push(TextFile { path, text });
            }
        }
    }
}

/// Whether a file contains only tests, benchmarks, examples or code for them.
pub(crate) fn is_test_file(path: &str) -> bool {
    path.ends_with("_test.rs")
        || path
            .split('/')
            .any(|part| matches!(part, "tests" | "benches" | "examples"))
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    let listing =
        fs::read_dir(directory).unwrap_or_else(|error| panic!("{}: {error}", directory.display()));
    listing
        .filter_map(|entry| entry.ok().map(|entry| entry.path()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_walk_finds_this_file_and_skips_git() {
        let files = Workspace::here().files(&[".rs", "HEAD"]);
        let found = |path: &str| files.iter().any(|file| file.path == path);
        assert!(found("tests/tidy/src/workspace.rs"));
        assert!(!found(".git/HEAD"));
    }

    #[test]
    fn a_path_splits_into_directory_and_name() {
        let file = TextFile::new("crates/types/src/lib.rs", "");
        assert_eq!(
            (file.directory(), file.name()),
            ("crates/types/src", "lib.rs")
        );
        assert_eq!(TextFile::new("README.md", "").directory(), "");
    }
}
