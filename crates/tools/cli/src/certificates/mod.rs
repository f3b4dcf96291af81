//! `cert`: TLS certificates for development and tests.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use clap::{Args, Subcommand};
use flotilla_net::{DevAuthority, DevAuthorityError, IssuedFor, NodeDomain};
use flotilla_types::{ErrorChain, NodeId};
use serde_json::{Value, json};

use crate::error::CommandError;
use crate::output::{OutputFormat, Table};
use crate::{Exit, GlobalOptions, Io, Output};

const DAY: Duration = Duration::from_secs(86_400);
/// Names by which this machine reaches itself.
const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

#[derive(Clone, Debug, Subcommand)]
pub enum CertificateCommand {
    /// Create a certificate authority, and certificates for nodes and clients
    ///
    /// For development and tests only: anyone who can read ca-key.pem can act as any node and any client.
    /// Existing files in the directory are kept, so certificates can be added later. --renew replaces them.
    /// A node uses the files in tls.certificate_file, tls.key_file and tls.ca_file, and a client with --ca-file.
    Dev(DevArgs),
}

#[derive(Args, Clone, Debug)]
pub struct DevArgs {
    /// Directory of the files
    #[arg(long, value_name = "DIR", default_value = "./flotilla-certs")]
    pub dir: PathBuf,
    /// Number of nodes; certificates are created for the node ids from 1 to N
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u64).range(0..=1_000))]
    pub nodes: u64,
    /// Host name or IP address by which clients reach the nodes, in addition to localhost; can be repeated
    #[arg(long = "host", value_name = "HOST")]
    pub hosts: Vec<String>,
    /// Name of a client, whose principal is certificate:NAME; can be repeated
    #[arg(long = "client", value_name = "NAME", value_parser = parse_client)]
    pub clients: Vec<String>,
    /// Validity of the certificates in days
    #[arg(long, value_name = "N", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3_650))]
    pub days: u32,
    /// Domain of the node names, as in the setting tls.node_domain
    #[arg(long, value_name = "DOMAIN", default_value = NodeDomain::DEFAULT, value_parser = parse_domain)]
    pub node_domain: NodeDomain,
    /// Replace existing certificates
    #[arg(long)]
    pub renew: bool,
}

/// A certificate that was created or already exists.
struct IssuedFiles {
    subject: String,
    certificate: PathBuf,
    key: PathBuf,
    is_new: bool,
}

pub(crate) fn run(
    command: CertificateCommand,
    global: &GlobalOptions,
    io: &mut Io,
) -> Result<Exit, CommandError> {
    let CertificateCommand::Dev(args) = command;
    let now = u64::try_from(global.now().as_millis()).unwrap_or_default();
    let now = SystemTime::UNIX_EPOCH + Duration::from_millis(now);
    let authority = DevAuthority::open(&args.dir, now, DAY * args.days).map_err(failed)?;
    if args.renew {
        authority.renew().map_err(failed)?;
    }
    let nodes = (1..=args.nodes).map(|node| IssuedFor::Node {
        node: NodeId::new(node),
        domain: args.node_domain.clone(),
        hosts: hosts(&args.hosts),
    });
    let clients = args.clients.iter().cloned().map(IssuedFor::Client);
    let issued = nodes.chain(clients).map(|subject| {
        let files = authority.files(&subject);
        let is_new = args.renew || !files.certificate.exists() || !files.key.exists();
        if is_new {
            authority.issue(&subject).map_err(failed)?;
        }
        Ok(IssuedFiles {
            subject: describe(&subject),
            certificate: files.certificate,
            key: files.key,
            is_new,
        })
    });
    let issued: Vec<_> = issued.collect::<Result<_, CommandError>>()?;
    print(&authority, &issued, global.output, &mut io.output)?;
    Ok(Exit::Done)
}

fn hosts(given: &[String]) -> Vec<String> {
    let loopback = LOOPBACK.iter().map(|host| (*host).to_owned());
    loopback.chain(given.iter().cloned()).collect()
}

fn describe(subject: &IssuedFor) -> String {
    match subject {
        IssuedFor::Node { node, .. } => format!("node {node}"),
        IssuedFor::Client(name) => format!("certificate:{name}"),
    }
}

fn print(
    authority: &DevAuthority,
    issued: &[IssuedFiles],
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let ca = authority.file().display().to_string();
    match format {
        OutputFormat::Table => {
            let mut table = Table::new(["FOR", "CERTIFICATE", "KEY", ""]);
            for one in issued {
                let is_new = if one.is_new { "new" } else { "unchanged" };
                let (certificate, key) = (one.certificate.display(), one.key.display());
                table.row([
                    one.subject.clone(),
                    certificate.to_string(),
                    key.to_string(),
                    is_new.to_owned(),
                ]);
            }
            output.line(format!("authority: {ca}"))?;
            output.line(table)
        }
        OutputFormat::Json => {
            let certificates = issued.iter().map(|one| {
                json!({
                    "for": one.subject,
                    "certificate_file": one.certificate.display().to_string(),
                    "key_file": one.key.display().to_string(),
                    "new": one.is_new,
                })
            });
            let certificates: Value = certificates.collect();
            output.json(&json!({ "ca_file": ca, "certificates": certificates }))
        }
    }
}

fn failed(error: DevAuthorityError) -> CommandError {
    CommandError::file(ErrorChain(&error).to_string())
}

#[derive(Debug, thiserror::Error)]
#[error("expected lower case letters, digits, dots and hyphens")]
pub(crate) struct InvalidDomain;

pub(crate) fn parse_domain(text: &str) -> Result<NodeDomain, InvalidDomain> {
    NodeDomain::new(text).ok_or(InvalidDomain)
}

/// The name becomes part of a file name.
fn parse_client(text: &str) -> Result<String, String> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let fits = text.chars().all(is_plain) && (1..=128).contains(&text.len());
    if fits && !text.ends_with("-key") {
        Ok(text.to_owned())
    } else {
        Err(
            "expected up to 128 letters, digits, dots, hyphens and underscores, not ending with -key"
                .to_owned(),
        )
    }
}
