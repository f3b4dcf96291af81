//! The configuration of a node.
//!
//! ```text
//!   defaults < files < environment < flags        later sources override earlier ones
//!        └──────► Written ──► Checked ──► ServerConfig
//!                 as given    each value   resolved: addresses, cluster ID,
//!                             is valid     configuration of the other crates
//! ```
//!
//! [`settings`] is the table of all settings with name, range, default and description. Files, variables, flags,
//! `--print-config` and the reference page use it. An unknown name is an error that suggests the most similar one.
//! For a variable, it is only a warning, unless the name is close to that of a setting.
//!
//! In files, `${NAME}` is replaced by the environment variable, and `~` at the beginning of a path by the home
//! directory.

mod address;
mod archive;
mod auth;
mod broker_limits;
mod checked;
mod console;
mod container;
mod environment;
mod error;
mod files;
mod foreign_files;
mod hosts;
mod kafka;
mod kind;
mod listen;
mod memory;
mod monitor;
mod outbound;
mod own_files;
mod print;
mod resolved;
mod setting;
pub(crate) mod settings;
mod tls;
mod to_toml;
mod written;

#[cfg(test)]
mod config_test;

pub(crate) use address::{HostPort, PartialAddress};
pub(crate) use error::ConfigError;
pub(crate) use listen::ListenConfig;
pub(crate) use memory::MemoryConfig;
pub(crate) use print::{to_json, to_texts, to_toml};
pub(crate) use resolved::{ConnectionLimits, ServerConfig, StopConfig};
pub(crate) use written::{Origin, Value, Written};

use std::path::PathBuf;

use checked::Checked;

/// The sources of settings.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sources {
    /// The file given with `--config`. Without it, files in the working directory are read.
    pub(crate) file: Option<PathBuf>,
    pub(crate) working_directory: PathBuf,
    /// Environment variables as name and value.
    pub(crate) environment: Vec<(String, String)>,
    /// Key, value and the flag that gave it.
    pub(crate) flags: Vec<(String, String, &'static str)>,
    /// Whether the defaults are those of the image.
    pub(crate) is_container: bool,
}

impl Sources {
    fn variable(&self, name: &str) -> Option<String> {
        let mut variables = self.environment.iter();
        let found = variables.find(|(known, _)| known == name);
        found.map(|(_, value)| value.clone())
    }
}

/// The settings of a node, with notes for the operator about their sources.
#[derive(Debug)]
pub(crate) struct Loaded {
    pub(crate) config: ServerConfig,
    /// Files that were read.
    pub(crate) files: Vec<PathBuf>,
    /// Messages about settings that were found but are not used.
    pub(crate) warnings: Vec<String>,
}

/// Settings are Unicode, so other variables are left out.
pub(crate) fn environment_of_process() -> Vec<(String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect()
}

/// Reads all sources and resolves the settings.
pub(crate) fn load(sources: &Sources) -> Result<Loaded, ConfigError> {
    match load_as_given(sources) {
        Err(error @ ConfigError::NoAddressForOthers { .. }) if sources.is_container => {
            load_for_peers_only(sources).ok_or(error)
        }
        loaded => loaded,
    }
}

/// A container whose settings open only its peer port has no address for clients. It can run without the defaults of the image,
/// so its other ports stay on loopback.
fn load_for_peers_only(sources: &Sources) -> Option<Loaded> {
    let plain = Sources {
        is_container: false,
        ..sources.clone()
    };
    let mut loaded = load_as_given(&plain).ok()?;
    if loaded.config.listen.peer.is_loopback() {
        return None;
    }
    let warning = "clients on other machines cannot reach this node: set advertise.client";
    loaded.warnings.push(warning.to_owned());
    Some(loaded)
}

fn load_as_given(sources: &Sources) -> Result<Loaded, ConfigError> {
    let mut written = Written::default();
    if sources.is_container {
        container::set_defaults(&mut written)?;
    }
    match &sources.file {
        Some(file) => files::read_named(file, &mut written)?,
        None => files::read_working_directory(&sources.working_directory, &mut written)?,
    }
    environment::read(&sources.environment, &mut written)?;
    for (key, value, flag) in &sources.flags {
        written.set(key, Value::Text(value.clone()), Origin::Flag(flag))?;
    }
    written.expand(&|name| sources.variable(name))?;
    let (files, mut warnings) = written.take_notes();
    let checked = Checked::check(written)?;
    let mut config = ServerConfig::resolve(&checked, sources.is_container)?;
    warnings.append(&mut config.memory.warnings);
    config.values = print::values_in_effect(&checked, &config);
    Ok(Loaded {
        config,
        files,
        warnings,
    })
}
