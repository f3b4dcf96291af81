//! The file with the contexts of the user.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::{env, io};

use serde::{Deserialize, Serialize};

use crate::error::CommandError;
use crate::source::{plain_json, read_file};

#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Contexts {
    #[serde(default)]
    pub(crate) current: Option<String>,
    #[serde(default)]
    pub(crate) contexts: BTreeMap<String, Connection>,
}

/// How to reach one cluster. It names the files with secrets, and contains none.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Connection {
    pub(super) bootstrap: Vec<String>,
    pub(super) token_file: Option<PathBuf>,
    #[serde(default)]
    pub(super) tls: bool,
    pub(super) ca_file: Option<PathBuf>,
    pub(super) certificate_file: Option<PathBuf>,
    pub(super) key_file: Option<PathBuf>,
}

impl Contexts {
    /// Without a file, or with one that this user cannot reach, there are none.
    pub(crate) fn load() -> Result<Self, CommandError> {
        let Some(path) = path().filter(|path| path.exists()) else {
            return Ok(Self::default());
        };
        serde_json::from_str(&plain_json(&read_file(&path)?)).map_err(|error| {
            CommandError::file(format!(
                "{}: {error}: correct or delete the file",
                path.display()
            ))
        })
    }

    /// Keeps other commands from changing the file until the result is dropped.
    pub(super) fn lock() -> Result<File, CommandError> {
        let path = required_path()?.with_extension("lock");
        let locked = fs::create_dir_all(path.parent().unwrap_or(&path))
            .and_then(|()| File::create(&path))
            .and_then(|file| file.lock().map(|()| file));
        locked.map_err(CommandError::cannot_write(&path))
    }

    pub(super) fn save(&self) -> Result<(), CommandError> {
        let path = required_path()?;
        self.replace(&path)
            .map_err(CommandError::cannot_write(&path))
    }

    pub(super) fn get(&self, name: &str) -> Result<&Connection, CommandError> {
        self.contexts
            .get(name)
            .ok_or_else(|| CommandError::UnknownContext {
                name: name.to_owned(),
            })
    }

    /// Other commands never see a part of the file. A symbolic link stays.
    fn replace(&self, path: &Path) -> io::Result<()> {
        let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let new = path.with_extension("new");
        fs::write(&new, serde_json::to_string_pretty(self)? + "\n")?;
        fs::rename(new, path)
    }
}

fn required_path() -> Result<PathBuf, CommandError> {
    path().ok_or_else(|| {
        CommandError::usage("contexts need a directory: set HOME or XDG_CONFIG_HOME")
    })
}

fn path() -> Option<PathBuf> {
    let variable = |name| {
        env::var_os(name)
            .filter(|value| !value.is_empty())
            .map(PathBuf::from)
    };
    let directory =
        variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")?.join(".config")))?;
    Some(directory.join("flotilla/contexts.json"))
}
