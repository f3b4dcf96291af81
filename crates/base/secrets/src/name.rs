//! The names by which access rules refer to the files and environment variables that contain secrets.

use std::fs;
use std::path::{Component, Path};

/// Variables with secrets begin with this, so that no other variable can be sent to a server.
const VARIABLE_PREFIX: &str = "FLOTILLA_SECRET_";
/// Links can form a cycle.
const DEPTH_MAX: usize = 8;

/// The name of a variable, which connectors can write without its prefix.
pub fn variable_secret_name(variable: &str) -> String {
    if variable.starts_with(VARIABLE_PREFIX) {
        variable.to_owned()
    } else {
        format!("{VARIABLE_PREFIX}{variable}")
    }
}

/// The name of a file: its path in `directory`, with dots instead of slashes. `None` if the path is not in the directory, or
/// contains `..`, with which the name of one secret could lead to another.
pub fn file_secret_name(path: &str, directory: &Path) -> Option<String> {
    let path = Path::new(path);
    let inside = if path.is_absolute() {
        let directory = std::path::absolute(directory).ok()?;
        path.strip_prefix(directory).ok()?
    } else {
        path
    };
    let parts = inside
        .components()
        .filter(|part| *part != Component::CurDir);
    let parts = parts.map(|part| match part {
        Component::Normal(name) => name.to_str(),
        _ => None,
    });
    let name = parts.collect::<Option<Vec<_>>>()?.join(".");
    (!name.is_empty()).then_some(name)
}

/// Whether this node has a file or a variable with this name.
pub fn has_secret(name: &str, directory: &Path) -> bool {
    let is_variable = name.starts_with(VARIABLE_PREFIX) && std::env::var_os(name).is_some();
    is_variable || has_file(name, directory, DEPTH_MAX)
}

fn has_file(name: &str, directory: &Path, depth: usize) -> bool {
    let mut entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.any(
        |entry| match name.strip_prefix(&*entry.file_name().to_string_lossy()) {
            Some("") => entry.path().is_file(),
            Some(rest) if depth > 0 => {
                let rest = rest.strip_prefix('.');
                rest.is_some_and(|rest| has_file(rest, &entry.path(), depth - 1))
            }
            _ => false,
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_of_a_path_has_the_same_name_or_none() {
        let name = |path| file_secret_name(path, Path::new("/run/secrets"));
        for path in ["a/db", "./a//db", "a/./db", "/run/secrets/a/db"] {
            assert_eq!(name(path).as_deref(), Some("a.db"), "{path}");
        }
        for path in [
            "",
            ".",
            "a/../b/db",
            "/run/secrets/a/../b",
            "/run/secrets-2/a",
            "../a",
        ] {
            assert_eq!(name(path), None, "{path}");
        }
    }

    #[test]
    fn files_are_found_by_their_names() {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir(directory.path().join("a")).unwrap();
        fs::write(directory.path().join("a/client.pem"), "key").unwrap();
        assert!(has_secret("a.client.pem", directory.path()));
        for name in ["a", "a.client", "client.pem"] {
            assert!(!has_secret(name, directory.path()), "{name}");
        }
    }
}
