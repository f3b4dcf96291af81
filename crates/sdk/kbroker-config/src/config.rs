//! `.kavak/config.yaml`.

use std::path::Path;

use serde::{Deserialize, Deserializer};

use crate::KavakError;
use crate::file::read;

const CONFIG_FILE: &str = ".kavak/config.yaml";

/// The settings of a service that publishes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KavakConfig {
    /// Whether each publish needs a token: `auth.enabled`. Default: no.
    pub auth_enabled: bool,
}

/// The part of the file that is read. Its other sections belong to other programs.
#[derive(Deserialize)]
struct Document {
    #[serde(default, deserialize_with = "given")]
    auth: Option<Auth>,
}

#[derive(Deserialize)]
struct Auth {
    enabled: bool,
}

impl KavakConfig {
    /// Reads `.kavak/config.yaml` in the working directory. Without this file, the defaults apply.
    pub fn find() -> Result<Self, KavakError> {
        Self::find_in(Path::new(""))
    }

    /// Reads the file at this path, which must exist.
    pub fn read(path: impl AsRef<Path>) -> Result<Self, KavakError> {
        let document: Option<Document> = read(path.as_ref())?;
        let auth = document.and_then(|document| document.auth);
        Ok(Self {
            auth_enabled: auth.is_some_and(|auth| auth.enabled),
        })
    }

    fn find_in(directory: &Path) -> Result<Self, KavakError> {
        match Self::read(directory.join(CONFIG_FILE)) {
            Err(error) if error.is_missing() => Ok(Self::default()),
            found => found,
        }
    }
}

/// Reads a section that exists. An empty one is an error, so that a mistake does not turn authentication off.
fn given<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    section: D,
) -> Result<Option<T>, D::Error> {
    T::deserialize(section).map(Some)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tempfile::TempDir;

    use super::*;

    fn parse(text: &str) -> Result<bool, String> {
        let directory = TempDir::new().unwrap();
        let path = directory.path().join("config.yaml");
        fs::write(&path, text).unwrap();
        let read = KavakConfig::read(&path);
        let read = read.map(|config| config.auth_enabled);
        read.map_err(|error| {
            let message = error.to_string();
            message
                .strip_prefix(path.to_str().unwrap())
                .unwrap()
                .to_owned()
        })
    }

    #[test]
    fn the_file_says_whether_a_publish_needs_a_token() {
        for (text, expected) in [
            ("auth:\n  enabled: true\n", true),
            (
                "\u{feff}---\r\n# who\r\n\"auth\":\r\n  enabled: true # yes\r\n",
                true,
            ),
            ("auth: {enabled: false, audience: x}\n", false),
            (
                "a: &x [b]\nlist: *x\ntext: |\n  auth:\nauth:\n  enabled: true\ntag: !own x\n",
                true,
            ),
            ("name: orders\n", false),
            ("# nothing\n", false),
            ("", false),
        ] {
            assert_eq!(parse(text), Ok(expected), "{text:?}");
        }
    }

    #[test]
    fn error_names_its_line_and_never_turns_authentication_off() {
        let expected = [
            ("name: x\nauth:\n  enabled: yes\n", 3),
            ("auth:\n  enabled:\n", 2),
            ("name: x\nauth:\n  enabeld: true\n", 3),
            ("name: x\nauth:\n", 2),
            ("auth: true\n", 1),
            ("auth:\n- enabled\n", 2),
            ("auth:\n  enabled: true\nauth:\n  enabled: false\n", 3),
            ("auth:\n  enabled: true\n---\na: b\n", 4),
            ("auth:\n\tenabled: true\n", 2),
            ("- auth\n", 1),
        ];
        let found = expected.map(|(text, _)| {
            let error = parse(text).unwrap_err();
            let line = error.split(':').nth(1).unwrap();
            (text, line.parse().unwrap())
        });
        assert_eq!(found, expected);
    }

    #[test]
    fn only_the_file_in_the_working_directory_may_be_missing() {
        let directory = TempDir::new().unwrap();
        let found = KavakConfig::find_in(directory.path()).unwrap();
        assert!(!found.auth_enabled);
        let path = directory.path().join(CONFIG_FILE);
        assert!(KavakConfig::read(&path).is_err());
        fs::create_dir(path.parent().unwrap()).unwrap();
        fs::write(&path, "auth:\n  enabled: true\n").unwrap();
        let found = KavakConfig::find_in(directory.path()).unwrap();
        assert!(found.auth_enabled);
    }
}
