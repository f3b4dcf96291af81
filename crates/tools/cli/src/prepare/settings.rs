//! The settings file of a node. The server knows the settings; this module knows only those that it chooses.

use std::path::Path;

use toml::{Table, Value};

use super::files;
use crate::error::{CommandError, PrepareError};
use crate::source::read_file;

/// The directory of the package's settings.
pub(super) const INSTALLED: &str = "/etc/flotilla";
/// The data directory of the package's single node. The service can write only there and below.
pub(super) const PACKAGE_DATA: &str = "/var/lib/flotilla";
pub(super) const CLIENT_PORT: u16 = 7_400;
pub(super) const PEER_PORT: u16 = 7_401;
pub(super) const HTTP_PORT: u16 = 7_402;
pub(super) const FILE_SETTINGS: [(&str, &str); 6] = [
    ("auth.bootstrap_key_file", files::BOOTSTRAP_KEY),
    ("http.metrics_key_file", files::METRICS_KEY),
    ("secrets.key_file", files::SECRETS_KEY),
    ("tls.ca_file", files::TRUSTED),
    ("tls.certificate_file", files::CERTIFICATE),
    ("tls.key_file", files::PRIVATE_KEY),
];
const RESERVED: [&str; 12] = [
    "advertise.client",
    "advertise.peer",
    "auth.enabled",
    "cluster.join",
    "cluster.name",
    "cluster.nodes",
    "listen.client",
    "listen.http",
    "listen.peer",
    "node.id",
    "node.zone",
    "tls.node_domain",
];
const OF_PACKAGE: &str = include_str!("../../../../../cluster/package/debian/flotilla.toml");
const HEADER: &str = "\
# Settings of one Flotilla node, from `flotilla cluster prepare`. You can change the installed file: renewals keep it.
#
# All settings, with their defaults:  flotilla server --config FILE --print-config
# Check this file after a change:     flotilla server --config FILE --check-config
";

/// Keys have the form `section.name`.
#[derive(Clone, Debug, Default)]
pub(super) struct Settings(Table);

impl Settings {
    pub(super) fn read(file: &Path) -> Result<Self, CommandError> {
        let table = read_file(file)?.parse::<Table>();
        Ok(Self(
            table.map_err(|error| PrepareError::unusable(file, error))?,
        ))
    }

    pub(super) fn get(&self, key: &str) -> Option<&Value> {
        let (section, name) = key.split_once('.')?;
        self.0.get(section)?.get(name)
    }

    pub(super) fn text(&self, key: &str) -> Option<&str> {
        self.get(key)?.as_str()
    }

    pub(super) fn set(&mut self, key: &str, value: impl Into<Value>) {
        let (section, name) = key.split_once('.').expect("invariant: a key has a section");
        let mut table = match self.0.remove(section) {
            Some(Value::Table(table)) => table,
            _ => Table::new(),
        };
        table.insert(name.to_owned(), value.into());
        self.0.insert(section.to_owned(), Value::Table(table));
    }

    pub(super) fn remove(&mut self, key: &str) {
        if let Some((section, name)) = key.split_once('.')
            && let Some(Value::Table(table)) = self.0.get_mut(section)
        {
            table.remove(name);
        }
    }

    /// Makes the node read its certificates and keys from this directory.
    pub(super) fn set_files(&mut self, directory: &Path) {
        for (key, name) in FILE_SETTINGS {
            self.set(key, directory.join(name).display().to_string());
        }
    }

    pub(super) fn is_of_package(&self) -> bool {
        OF_PACKAGE
            .parse::<Table>()
            .is_ok_and(|table| table == self.0)
    }

    pub(super) fn to_toml(&self) -> String {
        format!("{HEADER}\n{}", self.0)
    }
}

/// Whether `--set` must not change the setting.
pub(super) fn is_reserved(key: &str) -> bool {
    RESERVED.contains(&key) || FILE_SETTINGS.iter().any(|(reserved, _)| *reserved == key)
}
