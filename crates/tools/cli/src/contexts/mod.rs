//! `context`: names for the addresses and credentials of clusters.

mod choice;
mod file;

use std::path::PathBuf;

use clap::Subcommand;

use crate::error::CommandError;
use crate::global::Source;
use crate::output::{OutputFormat, Table, or_dash};
use crate::{Exit, GlobalOptions, Output};
use file::Connection;

pub(crate) use choice::{apply, note_choice};
pub(crate) use file::Contexts;

#[derive(Clone, Debug, Subcommand)]
pub enum ContextCommand {
    /// Create or replace a context, with --bootstrap and the options for credentials and TLS
    ///
    /// It stores the paths of the files, not their contents. Environment variables are not stored.
    Set {
        /// Name of the context
        #[arg(value_parser = parse_name)]
        name: String,
    },
    /// Make a context the current one
    Use {
        /// Name of the context
        #[arg(required_unless_present = "none")]
        name: Option<String>,
        /// Use no context, so that commands connect to 127.0.0.1:7400
        #[arg(long, conflicts_with = "name")]
        none: bool,
    },
    /// List the contexts
    List,
    /// Delete a context; the cluster is not changed
    Delete {
        /// Name of the context
        name: String,
    },
}

pub(crate) fn run(
    command: ContextCommand,
    global: &GlobalOptions,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let is_variable = |option| global.sources.of(option) == Source::Variable;
    if is_variable("bootstrap") || is_variable("context") {
        output.note("warning: FLOTILLA_BOOTSTRAP or FLOTILLA_CONTEXT is set, and overrides the current context");
    }
    let _lock = match command {
        ContextCommand::List => None,
        _ => Some(Contexts::lock()?),
    };
    let mut contexts = Contexts::load()?;
    let (name, result) = match command {
        ContextCommand::List => return list(&contexts, global.output, output),
        ContextCommand::Set { name } => {
            let before = contexts.contexts.insert(name.clone(), connection(global)?);
            (name, before.map_or("saved", |_| "replaced"))
        }
        ContextCommand::Use {
            name: Some(name), ..
        } => {
            contexts.get(&name)?;
            contexts.current = Some(name.clone());
            (name, "current")
        }
        ContextCommand::Use { name: None, .. } => {
            let Some(name) = contexts.current.take() else {
                return Ok(Exit::Done);
            };
            (name, "no longer current")
        }
        ContextCommand::Delete { name } => {
            contexts.get(&name)?;
            contexts.contexts.remove(&name);
            contexts.current.take_if(|current| *current == name);
            (name, "deleted")
        }
    };
    contexts.save()?;
    output.result("context", &name, result, global.output)?;
    Ok(Exit::Done)
}

/// The name of the context that commands use by default. `None` also if the file cannot be read.
pub fn current_context() -> Option<String> {
    Contexts::load().ok()?.current
}

/// The options that are given as flags.
fn connection(global: &GlobalOptions) -> Result<Connection, CommandError> {
    let is_flag = |option| global.sources.of(option) == Source::Flag;
    if !is_flag("bootstrap") {
        return Err(CommandError::usage("a context needs --bootstrap"));
    }
    if is_flag("token") {
        return Err(CommandError::usage(
            "a context contains no secrets: give --token-file",
        ));
    }
    // This checks the addresses and the files for TLS, and does not connect.
    global.anonymous_admin()?;
    let file = |option, path: &Option<PathBuf>| match path {
        Some(path) if is_flag(option) => std::path::absolute(path)
            .map(Some)
            .map_err(CommandError::cannot_read(path)),
        _ => Ok(None),
    };
    let connection = Connection {
        bootstrap: global.nodes(),
        token_file: file("token_file", &global.token_file)?,
        tls: is_flag("tls"),
        ca_file: file("ca_file", &global.ca_file)?,
        certificate_file: file("certificate_file", &global.certificate_file)?,
        key_file: file("key_file", &global.key_file)?,
    };
    // A token in place of its path must not be stored.
    if is_flag("token_file") {
        global.token()?;
    }
    Ok(connection)
}

fn list(
    contexts: &Contexts,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    if format == OutputFormat::Json {
        output.json(contexts)?;
        return Ok(Exit::Done);
    }
    let mut table = Table::new(["CURRENT", "CONTEXT", "BOOTSTRAP", "TLS", "CREDENTIALS"]);
    for (name, connection) in &contexts.contexts {
        let is_current = contexts.current.as_ref() == Some(name);
        let has_tls =
            connection.tls || connection.ca_file.is_some() || connection.certificate_file.is_some();
        let credentials = connection
            .token_file
            .as_ref()
            .or(connection.certificate_file.as_ref());
        table.row([
            if is_current { "*" } else { "" }.to_owned(),
            name.clone(),
            connection.bootstrap.join(","),
            if has_tls { "yes" } else { "no" }.to_owned(),
            or_dash(credentials.map(|file| file.display())),
        ]);
    }
    output.line(table)?;
    Ok(Exit::Done)
}

fn parse_name(text: &str) -> Result<String, &'static str> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if text.is_empty() || !text.bytes().all(is_allowed) {
        return Err("expected letters, digits, dots, underscores and hyphens");
    }
    Ok(text.to_owned())
}
