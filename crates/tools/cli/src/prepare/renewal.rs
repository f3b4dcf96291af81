//! `cluster prepare --renew`: new certificates for all nodes.

use std::fs;
use std::path::{Path, PathBuf};

use super::arguments::PrepareArgs;
use super::authority::Authority;
use super::files::{self, NewDirectory};
use super::node::Node;
use crate::error::{CommandError, PrepareError};
use crate::generate::ScrapeConfig;
use crate::source::read_file;

/// Returns the directory with the previous files. No file is replaced before all new ones are checked, and all old ones saved.
pub(super) fn renew(
    args: &PrepareArgs,
    nodes: &[Node],
    authority: &Authority,
) -> Result<PathBuf, CommandError> {
    let trusted = args.directory().join(files::TRUSTED);
    let staging = args.directory().join("renewing");
    if staging.exists() {
        return Err(PrepareError::Renewing { path: staging }.into());
    }
    let _staging = NewDirectory::create(&staging)?;
    for node in nodes {
        let aliases = [node.aliases()?, args.aliases.clone()].concat();
        let mut staged = node.clone();
        staged.directory = Node::directory_in(&staging, node.id);
        staged.write_tls_files(authority, &aliases, &trusted)?;
    }
    let previous = files::path_for_replaced(args.directory());
    for node in nodes {
        for name in files::TLS_FILES {
            let text = read_file(&node.directory.join(name))?;
            files::create(&Node::directory_in(&previous, node.id).join(name), &text)?;
        }
    }
    for node in nodes {
        for name in files::TLS_FILES {
            let file = node.directory.join(name);
            fs::rename(Node::directory_in(&staging, node.id).join(name), &file)
                .map_err(CommandError::cannot_write(&file))?;
        }
    }
    Ok(previous)
}

/// Gives Prometheus the current authorities. Returns its file if that has changed.
pub(super) fn update_prometheus(
    directory: &Path,
    previous: &Path,
) -> Result<Option<PathBuf>, CommandError> {
    let name = Path::new(files::PROMETHEUS).join(ScrapeConfig::CA_FILE);
    let file = directory.join(&name);
    if !file.exists() {
        return Ok(None);
    }
    let before = read_file(&file)?;
    let trusted = read_file(&directory.join(files::TRUSTED))?;
    if before == trusted {
        return Ok(None);
    }
    files::create(&previous.join(&name), &before)?;
    fs::write(&file, trusted).map_err(CommandError::cannot_write(&file))?;
    Ok(Some(file))
}
