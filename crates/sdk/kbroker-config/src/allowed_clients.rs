//! `.kavak/auth/*.yaml`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde_saphyr::Spanned;

use crate::KavakError;
use crate::file::read;

const AUTH_DIRECTORY: &str = ".kavak/auth";
const VERSION: &str = "v1";

/// The clients that may call a service, each with its scopes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllowedClients {
    scopes: BTreeMap<String, BTreeSet<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Document {
    version: Spanned<String>,
    #[serde(default)]
    available_scopes: Option<BTreeSet<String>>,
    #[serde(default)]
    allowed_clients: Option<BTreeMap<String, Option<Vec<Spanned<String>>>>>,
}

impl AllowedClients {
    /// Reads the file in `.kavak/auth` in the working directory, for example `auth.production.yaml`. If there is none or
    /// more than one, use [`read`](Self::read).
    pub fn find() -> Result<Self, KavakError> {
        Self::find_in(Path::new(""))
    }

    /// Reads the file at this path.
    pub fn read(path: impl AsRef<Path>) -> Result<Self, KavakError> {
        let path = path.as_ref();
        let document: Option<Document> = read(path)?;
        let Some(document) = document else {
            let problem = format!("the file is empty: add version: {VERSION}");
            return Err(KavakError::invalid(path, 1, problem));
        };
        let version = document.version;
        if version.value != VERSION {
            let problem = format!("version must be {VERSION}");
            return Err(KavakError::invalid(
                path,
                version.referenced.line(),
                problem,
            ));
        }
        let available = document.available_scopes.unwrap_or_default();
        let mut scopes = BTreeMap::new();
        for (client, granted) in document.allowed_clients.unwrap_or_default() {
            let granted = granted.unwrap_or_default();
            if let Some(scope) = granted
                .iter()
                .find(|scope| !available.contains(&scope.value))
            {
                let problem = format!("the scope {} is not in available_scopes", scope.value);
                return Err(KavakError::invalid(path, scope.referenced.line(), problem));
            }
            let granted = granted.into_iter().map(|scope| scope.value);
            scopes.insert(client, granted.collect());
        }
        Ok(Self { scopes })
    }

    /// Whether the client has this scope.
    pub fn has_scope(&self, client: &str, scope: &str) -> bool {
        let granted = self.scopes.get(client);
        granted.is_some_and(|granted| granted.contains(scope))
    }

    fn find_in(directory: &Path) -> Result<Self, KavakError> {
        let directory = directory.join(AUTH_DIRECTORY);
        let mut found = yaml_files(&directory)?;
        match (found.pop(), found.is_empty()) {
            (Some(path), true) => Self::read(path),
            (last, _) => {
                found.extend(last);
                Err(KavakError::NotOneFile { directory, found })
            }
        }
    }
}

/// The YAML files in a directory, sorted by name. A directory that does not exist has none.
fn yaml_files(directory: &Path) -> Result<Vec<PathBuf>, KavakError> {
    let unreadable = |source| KavakError::unreadable(directory, source);
    let entries = match fs::read_dir(directory).map_err(unreadable) {
        Err(error) if error.is_missing() => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut found = Vec::new();
    for entry in entries {
        let path = entry.map_err(unreadable)?.path();
        if path
            .extension()
            .is_some_and(|extension| extension == "yaml")
        {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    const PRODUCTION: &str = "version: v1
available_scopes:
  - event-receive
allowed_clients:
  kbroker-outbox:
    - event-receive
";

    fn write(directory: &TempDir, name: &str, text: &str) -> PathBuf {
        let path = directory.path().join(AUTH_DIRECTORY).join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        path
    }

    #[test]
    fn single_yaml_file_is_found() {
        let directory = TempDir::new().unwrap();
        let find = || AllowedClients::find_in(directory.path());
        assert!(find().unwrap_err().to_string().contains("but has none"));
        write(&directory, "auth.production.yaml", PRODUCTION);
        write(&directory, "README.md", "Who may call this service.");
        let clients = find().unwrap();
        assert!(clients.has_scope("kbroker-outbox", "event-receive"));
        assert!(!clients.has_scope("kbroker-outbox", "event-publish"));
        assert!(!clients.has_scope("reports", "event-receive"));
        write(&directory, "auth.development.yaml", PRODUCTION);
        let error = find().unwrap_err().to_string();
        let both = ["auth.development.yaml", "auth.production.yaml"];
        assert!(both.iter().all(|name| error.contains(name)), "{error}");
    }

    #[test]
    fn error_names_its_file_and_line() {
        let directory = TempDir::new().unwrap();
        for (text, line, problem) in [
            ("", 1, "add version"),
            ("available_scopes: []\n", 1, "version"),
            ("version: v2\n", 1, "version must be v1"),
            ("version: v1\nallowed_client:\n", 2, "allowed_client"),
            ("version: v1\nallowed_clients:\n  a: event-receive\n", 3, ""),
            ("version: v1\nallowed_clients:\n  - a\n", 3, ""),
            (
                PRODUCTION
                    .replace("    - event-r", "    - event-s")
                    .as_str(),
                6,
                "available_scopes",
            ),
            (
                format!("{PRODUCTION}  kbroker-outbox:\n").as_str(),
                7,
                "kbroker-outbox",
            ),
        ] {
            let path = write(&directory, "auth.production.yaml", text);
            let error = AllowedClients::read(&path).unwrap_err().to_string();
            let place = format!("{}:{line}: ", path.display());
            assert!(
                error.starts_with(&place) && error.contains(problem),
                "{text:?}: {error}"
            );
        }
    }
}
