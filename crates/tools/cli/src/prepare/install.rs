//! `cluster install`: puts the files of a node where its service reads them.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::net::{TcpListener, ToSocketAddrs};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use super::arguments::InstallArgs;
use super::node::Node;
use super::settings::{CLIENT_PORT, INSTALLED, PACKAGE_DATA, Settings};
use super::{files, replacement};
use crate::Output;
use crate::error::{CommandError, PrepareError};
use crate::output::OutputFormat;
use crate::source::read_file;

struct Step {
    file: PathBuf,
    text: String,
    action: Action,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Action {
    Create,
    Replace,
    /// The file has this text already.
    Skip,
    /// The file differs, and may have been changed on this machine.
    Keep,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Installation {
    First,
    /// The machine has the settings of this node already.
    Renewal,
}

pub(super) fn run(
    args: &InstallArgs,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let node = Node::read(&args.directory)?;
    let target = std::path::absolute(&args.to).map_err(CommandError::cannot_write(&args.to))?;
    node.check_certificate(&node.directory.join(files::TRUSTED))
        .map_err(|error| PrepareError::unusable(&node.directory, error))?;
    let installation = installation(&node, &target)?;
    match installation {
        Installation::First => {
            check_machine(&node, output)?;
            node.check_settings()?;
            warn_of_data_directory(&node, output);
        }
        Installation::Renewal => {
            replacement::check(&node, &target, output)?;
            if !args.remove_authorities {
                replacement::check_authorities_stay(&node, &target)?;
            }
        }
    }
    let steps = plan(&node, &target, installation)?;
    let group = choose_group(args.unix_group.as_deref(), &target)?;
    for step in steps
        .iter()
        .filter(|step| step.writes() && step.file.is_symlink())
    {
        output.note(format_args!(
            "warning: the link {} is replaced with a file",
            step.file.display()
        ));
    }
    apply(&steps, &target, group)?;
    for step in steps.iter().filter(|step| step.action == Action::Keep) {
        output.note(format_args!(
            "warning: {} differs from the prepared file, and was kept: only certificates are replaced, so update the outdated copy yourself",
            step.file.display()
        ));
    }
    if args.restart {
        restart().map_err(PrepareError::Restart)?;
    }
    let written: Vec<_> = steps.iter().filter(|step| step.writes()).collect();
    if format == OutputFormat::Json {
        let written: Value = written
            .iter()
            .map(|step| step.file.display().to_string())
            .collect();
        return output.json(&json!({
            "cluster": node.cluster,
            "node": node.id.get(),
            "files_written": written,
            "restarted": args.restart,
        }));
    }
    let result = if written.is_empty() {
        "nothing changed"
    } else if written.iter().all(|step| {
        files::TLS_FILES
            .iter()
            .any(|name| step.file.ends_with(name))
    }) {
        "certificates replaced"
    } else {
        if !args.restart {
            output.note("the files take effect when the node is restarted");
        }
        "installed"
    };
    let restarted = if args.restart {
        ", service restarted"
    } else {
        ""
    };
    output.line(format_args!(
        "node {} of {}: {result} in {}{restarted}",
        node.id,
        node.cluster,
        target.display()
    ))
}

impl Step {
    const fn writes(&self) -> bool {
        matches!(self.action, Action::Create | Action::Replace)
    }
}

/// The settings are last, so that they never name a missing file, and an interrupted command can be repeated.
fn plan(node: &Node, target: &Path, installation: Installation) -> Result<Vec<Step>, CommandError> {
    let mut steps = Vec::new();
    for name in files::SHARED_KEYS
        .into_iter()
        .chain(files::TLS_FILES)
        .chain([files::SETTINGS])
    {
        let file = target.join(name);
        let text = if name == files::SETTINGS && target != Path::new(INSTALLED) {
            let mut settings = node.settings.clone();
            settings.set_files(target);
            settings.to_toml()
        } else {
            read_file(&node.directory.join(name))?
        };
        let action = if !file.exists() {
            Action::Create
        } else if read_file(&file)? == text {
            Action::Skip
        } else if installation == Installation::Renewal {
            if files::TLS_FILES.contains(&name) {
                Action::Replace
            } else {
                Action::Keep
            }
        } else if name == files::SETTINGS {
            Action::Replace
        } else {
            return Err(foreign(node, file));
        };
        steps.push(Step { file, text, action });
    }
    Ok(steps)
}

/// Fails if there are settings that are neither this node's nor those of the package.
fn installation(node: &Node, target: &Path) -> Result<Installation, CommandError> {
    let file = target.join(files::SETTINGS);
    if !file.exists() {
        return Ok(Installation::First);
    }
    let found = Settings::read(&file)?;
    if found.is_of_package() {
        return Ok(Installation::First);
    }
    let identity = ["cluster.name", "node.id", "tls.node_domain"];
    if identity
        .iter()
        .all(|key| found.get(key) == node.settings.get(key))
    {
        Ok(Installation::Renewal)
    } else {
        Err(foreign(node, file))
    }
}

fn foreign(node: &Node, file: PathBuf) -> CommandError {
    PrepareError::ForeignFile {
        file,
        node: node.id,
        cluster: node.cluster.clone(),
    }
    .into()
}

/// Finds a name that does not resolve, and the address of another machine.
fn check_machine(node: &Node, output: &mut Output) -> Result<(), PrepareError> {
    let host = node.host.to_string();
    let Err(source) = TcpListener::bind((host.as_str(), 0)) else {
        return Ok(());
    };
    let listens_there = node.settings.text("listen.host") == Some(host.as_str());
    if listens_there || (host.as_str(), CLIENT_PORT).to_socket_addrs().is_err() {
        return Err(PrepareError::WrongMachine {
            node: node.id,
            host,
            source,
        });
    }
    output.note(format_args!(
        "warning: {host} is no address of this machine: unless it is behind NAT, node {} belongs on another one",
        node.id
    ));
    Ok(())
}

/// systemd reports a restart as successful even if the node then fails to open its data.
fn warn_of_data_directory(node: &Node, output: &mut Output) {
    let Some(directory) = node.settings.text("node.data_dir") else {
        return;
    };
    let path = Path::new(directory);
    if path == Path::new(PACKAGE_DATA) {
        output.note(format_args!(
            "warning: the node cannot start while {directory} has the data of the package's single node: set node.data_dir to a directory below it"
        ));
    } else if path.is_absolute() && !path.starts_with(PACKAGE_DATA) {
        output.note(format_args!(
            "warning: flotilla.service can write to {directory} only if its user owns it, and you add ReadWritePaths={directory} with `systemctl edit flotilla`"
        ));
    }
}

/// Writes all files before it renames the first, so that a full disk cannot separate a certificate from its key.
fn apply(steps: &[Step], target: &Path, group: u32) -> Result<(), CommandError> {
    if !target.exists() {
        fs::create_dir_all(target)
            .and_then(|()| fs::set_permissions(target, Permissions::from_mode(0o755)))
            .map_err(CommandError::cannot_write(target))?;
    }
    let previous = files::path_for_replaced(target);
    let mut renames = Vec::new();
    for step in steps.iter().filter(|step| step.writes()) {
        if step.action == Action::Replace {
            let copy = previous.join(step.file.file_name().unwrap_or_default());
            files::create(&copy, &read_file(&step.file)?)?;
        }
        let staged = stage(step, group).map_err(CommandError::cannot_write(&step.file))?;
        renames.push((staged, &step.file));
    }
    for (staged, file) in renames {
        fs::rename(staged, file).map_err(CommandError::cannot_write(file))?;
    }
    File::open(target)
        .and_then(|directory| directory.sync_all())
        .map_err(CommandError::cannot_write(target))
}

/// The node can read its files through its group, and cannot change them.
fn stage(step: &Step, group: u32) -> io::Result<PathBuf> {
    let path = step.file.with_extension("installing");
    if path.exists() {
        fs::remove_file(&path)?;
    }
    let mut file = files::open_new(&path, 0o600)?;
    fchown(&file, None, Some(group))?;
    let mode = if files::is_key(&step.file) {
        0o640
    } else {
        0o644
    };
    file.set_permissions(Permissions::from_mode(mode))?;
    file.write_all(step.text.as_bytes())?;
    file.sync_all()?;
    Ok(path)
}

/// The node must still be able to read its key after a renewal.
fn choose_group(given: Option<&str>, target: &Path) -> Result<u32, PrepareError> {
    match (given, fs::metadata(target.join(files::PRIVATE_KEY))) {
        (Some(group), _) => group_id(group),
        (None, Ok(installed)) => Ok(installed.gid()),
        (None, Err(_)) => group_id("flotilla"),
    }
}

fn group_id(group: &str) -> Result<u32, PrepareError> {
    let ended = Command::new("getent").args(["group", "--", group]).output();
    let ended = ended.map_err(|source| PrepareError::Program {
        program: "getent",
        source,
    })?;
    // The entry is NAME:PASSWORD:ID:MEMBERS.
    let entry = String::from_utf8_lossy(&ended.stdout);
    match entry.split(':').nth(2).map(str::parse) {
        Some(Ok(id)) => Ok(id),
        _ => Err(PrepareError::NoGroup {
            group: group.to_owned(),
        }),
    }
}

fn restart() -> io::Result<()> {
    let reason = match Command::new("systemctl")
        .args(["restart", "flotilla"])
        .output()
    {
        Ok(ended) if ended.status.success() => return Ok(()),
        Ok(ended) => String::from_utf8_lossy(&ended.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    Err(io::Error::other(format!("systemctl: {reason}")))
}
