//! `cluster prepare` and `cluster install`: the files of a cluster with TLS and authentication.
//!
//! ```text
//!   NAME/  admin.env  admin.key  ca.pem  authority/  prometheus/  previous/
//!          node-1/  flotilla.toml  node.pem  node-key.pem  ca.pem  bootstrap.key  metrics.key  secrets.key
//! ```
//!
//! These files are the only state: a new node is derived from the last one, and a new certificate from the one before. Neither
//! command connects to a node. Settings and certificates are checked by the code with which a node loads them.

mod arguments;
mod authority;
mod files;
mod host;
mod install;
mod inventory;
mod node;
mod nodes;
mod renewal;
mod replacement;
mod settings;
mod x509;

use std::path::Path;

use serde_json::{Value, json};

use crate::error::CommandError;
use crate::output::{OutputFormat, Table, or_dash};
use crate::{Exit, GlobalOptions, Output};
use arguments::PrepareArgs;
use authority::Authority;
use inventory::Inventory;
use node::Node;

pub(crate) use arguments::PrepareCommand;

pub(crate) fn run(
    command: PrepareCommand,
    global: &GlobalOptions,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    match command {
        PrepareCommand::Prepare(args) => prepare(&args, global, output)?,
        PrepareCommand::Install(args) => install::run(&args, global.output, output)?,
    }
    Ok(Exit::Done)
}

fn prepare(
    args: &PrepareArgs,
    global: &GlobalOptions,
    output: &mut Output,
) -> Result<(), CommandError> {
    let directory = args.directory();
    let existing = if args.add || args.renew {
        Inventory::read(directory, &args.name)?
    } else {
        Inventory::default()
    };
    if let Some(id) = existing.first_missing() {
        output.note(format_args!(
            "warning: {} is missing, so renewals leave that node out: copy {} from its host, or create an empty directory if it was removed",
            Node::directory_in(directory, id).display(),
            settings::INSTALLED
        ));
    }
    let authority = Authority::choose(args, global.now())?;
    // A forgotten option must not bring back an authority that was replaced.
    if args.authority_file.is_none() {
        for node in &existing.nodes {
            authority.check_is_issuer_of(&node.directory.join(files::CERTIFICATE))?;
        }
    }
    if args.add || args.renew {
        authority.check_root_lasts_in(&directory.join(files::TRUSTED))?;
    }
    let (nodes, next_step) = if args.renew {
        let previous = renewal::renew(args, &existing.nodes, &authority)?;
        output.note(format_args!(
            "the previous certificates are in {}",
            previous.display()
        ));
        if let Some(file) = renewal::update_prometheus(directory, &previous)? {
            output.note(format_args!(
                "{} has changed: copy it to Prometheus",
                file.display()
            ));
        }
        (
            existing.nodes,
            "`sudo flotilla cluster install DIRECTORY` there; the nodes need no restart",
        )
    } else if args.add {
        (
            nodes::add(args, &existing, &authority)?,
            "`sudo flotilla cluster install DIRECTORY --restart` there; then run `flotilla cluster add-node NODE`, and add the host to admin.env and to Prometheus",
        )
    } else {
        (
            nodes::create(args, &authority)?,
            "`sudo flotilla cluster install DIRECTORY --restart` there",
        )
    };
    for warning in authority.warnings() {
        output.note(format_args!("warning: {warning}"));
    }
    let expiry = crate::output::time_text_in_seconds(authority.certificates_expire_at());
    print(directory, &nodes, expiry.as_deref(), global.output, output)?;
    output.flush()?;
    output.note(format_args!(
        "next: copy each directory to its host, and run {next_step}"
    ));
    Ok(())
}

fn print(
    directory: &Path,
    nodes: &[Node],
    expiry: Option<&str>,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    if format == OutputFormat::Json {
        let nodes = nodes.iter().map(|node| {
            json!({
                "node": node.id.get(),
                "host": node.host.to_string(),
                "zone": node.settings.text("node.zone"),
                "directory": node.directory.display().to_string(),
                "certificate_expires_at": expiry,
            })
        });
        let nodes: Value = nodes.collect();
        return output
            .json(&json!({ "directory": directory.display().to_string(), "nodes": nodes }));
    }
    let mut table = Table::new(["NODE", "HOST", "ZONE", "DIRECTORY", "CERTIFICATE EXPIRES"]);
    for node in nodes {
        table.row([
            node.id.to_string(),
            node.host.to_string(),
            or_dash(node.settings.text("node.zone")),
            node.directory.display().to_string(),
            or_dash(expiry),
        ]);
    }
    output.line(table)
}
