//! The command `flotilla recover`. The recovery itself is in [`flotilla_raft::recovery`].

mod archive;
mod json;
mod text;

use std::collections::hash_map::RandomState;
use std::hash::{BuildHasher, Hasher};
use std::io::{self, IsTerminal, Write};
use std::os::unix::fs::MetadataExt;
use std::process::ExitCode;

use anyhow::{Context, anyhow};
use flotilla_broker::{Clock, SystemClock};
use flotilla_cli::{Exit, GlobalOptions, OutputFormat};
use flotilla_raft::recovery::{self, RecoveryError, Report, Request, Status};
use flotilla_storage::{OpenError, Seams, Storage};
use flotilla_types::NodeId;
use tokio::runtime::Builder;

use self::archive::Archive;
use crate::args::RecoverArgs;
use crate::config::{self, ServerConfig};
use crate::node;
use crate::server_command::{self, complain, note, sources};

/// Why the command has not recovered the directory.
#[derive(Debug, thiserror::Error)]
enum CommandError {
    /// Nothing was changed.
    #[error(transparent)]
    Refused(anyhow::Error),
    #[error(
        "the recovery cannot be undone and needs a confirmation: add --yes, or --dry-run to see its effects"
    )]
    Unconfirmed,
    #[error(transparent)]
    Failed(#[from] anyhow::Error),
}

impl From<RecoveryError> for CommandError {
    fn from(error: RecoveryError) -> Self {
        match error {
            RecoveryError::Storage(_) => Self::Failed(error.into()),
            refusal => Self::Refused(refusal.into()),
        }
    }
}

impl From<OpenError> for CommandError {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::InUse { directory } => Self::Refused(anyhow!(
                "a running node uses {}: stop it first",
                directory.display()
            )),
            error => Self::Failed(error.into()),
        }
    }
}

pub(crate) fn run(args: &RecoverArgs, global: &GlobalOptions) -> ExitCode {
    let format = global.output;
    if args.server.print_config || args.server.check_config {
        return server_command::run(&args.server, format).into();
    }
    let config = match sources(&args.server).and_then(|sources| config::load(&sources)) {
        Ok(loaded) => loaded.config,
        Err(error) => return complain(error, format).into(),
    };
    let Err(error) = recover(args, &config, global) else {
        return Exit::Done.into();
    };
    let (exit, code) = match error {
        CommandError::Refused(_) => (Exit::Conflict, "RECOVERY_REFUSED"),
        CommandError::Unconfirmed => (Exit::Usage, "INVALID_ARGUMENT"),
        CommandError::Failed(_) => (Exit::Failed, "INTERNAL"),
    };
    let directory = config.storage.data_dir.display();
    let message = format!(
        "cannot recover {directory}: {:#}",
        anyhow::Error::new(error)
    );
    note(&match format {
        OutputFormat::Table => format!("error: {message}"),
        OutputFormat::Json => json::error(code, &message),
    });
    exit.into()
}

fn recover(
    args: &RecoverArgs,
    config: &ServerConfig,
    global: &GlobalOptions,
) -> Result<(), CommandError> {
    let signal = node::RestoredSignal::find(&config.storage.data_dir);
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.context("cannot start")?;
    let archive = runtime.block_on(Archive::read(config));
    let request = Request {
        node: config.node,
        cluster: config.cluster.id,
        survivors: args.survivors.iter().copied().map(NodeId::new).collect(),
        addresses: node::peer_addresses(config),
        is_forced: args.force,
        is_old_copy: signal.is_some(),
        archived: archive.point(),
        now: SystemClock.now(),
        // Each `RandomState` has random keys.
        entropy: RandomState::new().build_hasher().finish(),
    };
    node::raise_open_file_limit();
    let keyring = config.tls.load(config.node);
    let keyring = keyring.context("cannot use the tls settings")?;
    let connector = node::peer_connector(config, keyring.as_ref());
    let storage = Storage::open_read_only(config.storage.clone())?.ok_or(RecoveryError::NoData)?;
    let examined = runtime.block_on(recovery::examine(&storage, &request, &connector));
    storage.close();
    let mut examined = examined?;
    examined.warnings.extend(archive.warnings(&examined));
    if args.dry_run || examined.status == Status::AlreadyRecovered {
        return print(&examined, global.output);
    }
    if !args.force {
        let usable = archive.require_usable(&examined);
        usable.map_err(|error| CommandError::Refused(error.into()))?;
    }
    refuse_root(config)?;
    if !args.yes && !is_confirmed(&examined, global) {
        return Err(CommandError::Unconfirmed);
    }
    let storage = Storage::open(config.storage.clone(), Seams::real())?;
    let recovered = runtime.block_on(recovery::recover(&storage, &request));
    storage.close();
    let mut recovered = recovered?;
    // With this file, the recovered node would wait for a majority of the lost cluster.
    if let Some(signal) = signal {
        signal.remove().map_err(anyhow::Error::new)?;
    }
    recovered.warnings = examined.warnings;
    print(&recovered, global.output)
}

/// The node could not use files that belong to root.
fn refuse_root(config: &ServerConfig) -> Result<(), CommandError> {
    let tables = config.storage.data_dir.join("tables").metadata();
    match tables.map(|tables| tables.uid()) {
        Ok(owner) if owner != 0 && rustix::process::geteuid().is_root() => {
            Err(CommandError::Refused(anyhow!(
                "it belongs to user {owner}: run the command as the user of the node, for example with `sudo -u flotilla`"
            )))
        }
        _ => Ok(()),
    }
}

fn is_confirmed(report: &Report, global: &GlobalOptions) -> bool {
    if global.no_input || !io::stdin().is_terminal() {
        return false;
    }
    note(&text::findings(report));
    note("This cannot be undone. Recover this directory? (yes/no)");
    let mut reply = String::new();
    io::stdin().read_line(&mut reply).is_ok() && reply.trim() == "yes"
}

fn print(report: &Report, format: OutputFormat) -> Result<(), CommandError> {
    let text = match format {
        OutputFormat::Table => format!("{}\n{}", text::findings(report), text::next_step(report)),
        OutputFormat::Json => json::report(report),
    };
    let text = flotilla_encoding::visible_text(&text);
    match writeln!(io::stdout().lock(), "{text}") {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        written => Ok(written.context("cannot write to stdout")?),
    }
}
