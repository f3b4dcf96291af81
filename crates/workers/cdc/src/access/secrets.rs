//! Reads the files and variables of the node that a connector's owner may use.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use flotilla_client::admin::WorkOwner;
use flotilla_client::internal::owner_rights;
use flotilla_secrets::{
    file_secret_name, find_secret_file, read_secret_file, read_secret_variable,
    variable_secret_name,
};
use parking_lot::Mutex;

use super::OwnedConnector;

/// The secrets of one connector. Clones share what they have read.
#[derive(Clone)]
pub(crate) struct Secrets {
    directory: PathBuf,
    used: Arc<Mutex<Used>>,
}

/// What a connector has used while its owner was allowed to. With that, a stopped connector can still measure the log that
/// its database keeps, and drop its slot. The database learns nothing new: a secret that was replaced is not read.
#[derive(Default)]
struct Used {
    /// The properties that have named the database.
    properties: BTreeMap<String, String>,
    /// By the name of the secret.
    values: BTreeMap<String, String>,
}

impl Secrets {
    pub(crate) fn new(directory: PathBuf) -> Self {
        Self {
            directory,
            used: Arc::default(),
        }
    }

    pub(crate) fn variable(
        &self,
        connector: &OwnedConnector,
        name: &str,
    ) -> Result<String, String> {
        let name = variable_secret_name(name);
        self.read(connector, Some(&name), || {
            read_secret_variable(&name)
                .map_err(|_| format!("set the environment variable {name} of the nodes"))
        })
    }

    pub(crate) fn file(&self, connector: &OwnedConnector, path: &str) -> Result<String, String> {
        let name = file_secret_name(path, &self.directory);
        self.read(connector, name.as_deref(), || {
            read_secret_file(path, &self.directory)
        })
    }

    /// The path of a certificate or a key. Only for administrators can it be outside the directory.
    pub(crate) fn tls_file(
        &self,
        connector: &OwnedConnector,
        path: &str,
    ) -> Result<PathBuf, String> {
        if owner_rights(&connector.owner).is_restricted {
            // This also refuses links that leave the directory.
            let name = file_secret_name(path, &self.directory);
            self.read(connector, name.as_deref(), || {
                find_secret_file(path, &self.directory).map(|_| String::new())
            })?;
        }
        Ok(self.directory.join(path))
    }

    fn read(
        &self,
        connector: &OwnedConnector,
        name: Option<&str>,
        read: impl FnOnce() -> Result<String, String>,
    ) -> Result<String, String> {
        let owner = &connector.owner;
        let mut used = self.used.lock();
        if used.properties != connector.work.properties {
            used.properties.clone_from(&connector.work.properties);
            used.values.clear();
        }
        let rights = owner_rights(owner);
        if rights.is_restricted && !name.is_some_and(|name| rights.secrets.contains(name)) {
            let known = name
                .filter(|_| owner.refusal.is_some())
                .and_then(|name| used.values.get(name));
            return known.cloned().ok_or_else(|| refusal(owner));
        }
        let value = read()?;
        used.values
            .extend(name.map(|name| (name.to_owned(), value.clone())));
        Ok(value)
    }
}

/// Without the name, which can come from another secret.
fn refusal(owner: &WorkOwner) -> String {
    format!(
        "its owner {} may use only secrets that a rule allows and that a property names directly",
        owner.name
    )
}
