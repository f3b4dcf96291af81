//! Checks that new certificates of an installed node take effect, and lock nobody out.

use std::path::Path;

use super::node::Node;
use super::settings::Settings;
use super::{files, x509};
use crate::Output;
use crate::error::{CommandError, PrepareError};

pub(super) fn check(node: &Node, target: &Path, output: &mut Output) -> Result<(), CommandError> {
    check_paths(target)?;
    check_trust(node, target)?;
    compare_certificates(node, target, output)
}

/// The installed file can have authorities that were added on this machine, such as that of the clients.
pub(super) fn check_authorities_stay(node: &Node, target: &Path) -> Result<(), CommandError> {
    let file = target.join(files::TRUSTED);
    if !file.exists() {
        return Ok(());
    }
    let prepared = x509::read(&node.directory.join(files::TRUSTED))?;
    let mut authorities = Vec::new();
    for installed in x509::read(&file)? {
        let stays = prepared.iter().any(|authority| {
            authority.subject == installed.subject && authority.public_key == installed.public_key
        });
        if !stays {
            authorities.push(installed.name);
        }
    }
    if authorities.is_empty() {
        return Ok(());
    }
    Err(PrepareError::AuthoritiesRemoved { file, authorities }.into())
}

fn check_paths(target: &Path) -> Result<(), CommandError> {
    let settings = Settings::read(&target.join(files::SETTINGS))?;
    for (key, name) in [
        ("tls.certificate_file", files::CERTIFICATE),
        ("tls.key_file", files::PRIVATE_KEY),
    ] {
        let file = target.join(name);
        if !settings
            .text(key)
            .is_some_and(|used| is_same_file(Path::new(used), &file))
        {
            return Err(PrepareError::UnusedFile { file, key }.into());
        }
    }
    Ok(())
}

fn is_same_file(first: &Path, second: &Path) -> bool {
    match (first.canonicalize(), second.canonicalize()) {
        (Ok(first), Ok(second)) => first == second,
        _ => first == second,
    }
}

/// The other nodes probably have files like the installed ones, so the old and the new files must accept each other.
fn check_trust(node: &Node, target: &Path) -> Result<(), PrepareError> {
    let trusted = target.join(files::TRUSTED);
    if !trusted.exists() {
        return Ok(());
    }
    node.check_trusted_by(&trusted)?;
    let mut installed = node.clone();
    installed.directory = target.to_owned();
    let file = node.directory.join(files::TRUSTED);
    // A certificate that has expired, or is damaged, must be replaceable.
    if installed.check_certificate(&trusted).is_ok() && installed.check_certificate(&file).is_err()
    {
        return Err(PrepareError::AuthorityInUse { file });
    }
    Ok(())
}

/// A renewal keeps all names. So a certificate with fewer is an earlier one, or that of another cluster with the same name.
fn compare_certificates(
    node: &Node,
    target: &Path,
    output: &mut Output,
) -> Result<(), CommandError> {
    let file = target.join(files::CERTIFICATE);
    let Ok(mut chain) = x509::read(&file) else {
        // The new certificate repairs one that is missing or damaged.
        return Ok(());
    };
    let installed = chain.remove(0);
    let prepared = x509::read(&node.directory.join(files::CERTIFICATE))?.remove(0);
    if prepared.valid_seconds.end < installed.valid_seconds.end {
        output.note("warning: the prepared certificate expires before the installed one: check that this is the newest directory");
    }
    let lost = installed
        .hosts
        .iter()
        .find(|host| !prepared.hosts.contains(host));
    match lost {
        Some(host) => Err(PrepareError::HostRemoved {
            file,
            host: host.to_string(),
        }
        .into()),
        None => Ok(()),
    }
}
