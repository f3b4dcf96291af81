//! The arguments of `cluster prepare` and `cluster install`.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use flotilla_net::NodeDomain;

use super::host::{Host, Machine};
use super::settings::{self, INSTALLED};
use crate::certificates::parse_domain;
use crate::values::{KeyValue, KeyValueError, parse_key_value};

#[derive(Clone, Debug, Subcommand)]
pub enum PrepareCommand {
    /// Write the settings, certificates and keys of a cluster with TLS and authentication
    ///
    /// The new directory has a directory for each node, admin.env for the administrator's shell, and the files for Prometheus.
    /// Keep it secret, and keep a copy: --add and --renew need it. Nothing is overwritten, and no host is contacted.
    Prepare(Box<PrepareArgs>),
    /// Install the prepared directory of a node on this machine
    ///
    /// It replaces the unchanged settings of the package, and refuses to replace others. If the node is already installed, only its
    /// certificates are replaced, which needs no restart.
    Install(InstallArgs),
}

#[derive(Args, Clone, Debug)]
pub struct PrepareArgs {
    /// Name of the cluster
    #[arg(value_parser = parse_name)]
    pub(super) name: String,
    /// Host name or IP address of each node, as HOST or HOST=ZONE
    #[arg(value_name = "HOST", required_unless_present = "renew", value_delimiter = ',', value_parser = Machine::parse)]
    pub(super) machines: Vec<Machine>,
    /// Directory of the files [default: the name of the cluster]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Add the hosts to a prepared cluster, with the settings and keys of its last node
    #[arg(long)]
    pub(super) add: bool,
    /// Give all nodes new certificates and the current ca.pem, and keep the earlier files in previous/
    #[arg(long, conflicts_with_all = ["add", "machines", "settings"])]
    pub(super) renew: bool,
    /// Further setting of the nodes; can be repeated
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = parse_setting)]
    pub(super) settings: Vec<KeyValue>,
    /// Further name or address in the certificates, such as that of a load balancer; can be repeated
    #[arg(long = "alias", value_name = "HOST", value_parser = Host::parse)]
    pub(super) aliases: Vec<Host>,
    /// Validity of the nodes' certificates in days
    #[arg(long, value_name = "N", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3_650))]
    pub(super) days: u32,
    /// Certificate of an existing authority, with its chain up to the root [default: an authority for this cluster]
    #[arg(long, value_name = "FILE", requires = "authority_key_file")]
    pub(super) authority_file: Option<PathBuf>,
    /// Private key of that authority; it is not copied
    #[arg(long, value_name = "FILE", requires = "authority_file")]
    pub(super) authority_key_file: Option<PathBuf>,
    /// Domain of the node names, as in the setting tls.node_domain [default: NAME.cluster.flotilla.internal]
    #[arg(long, value_name = "DOMAIN", value_parser = parse_domain, conflicts_with_all = ["add", "renew"])]
    pub(super) node_domain: Option<NodeDomain>,
    /// The secrets.key of the cluster that this one restores, or follows as a standby [default: a new key]
    #[arg(long, value_name = "FILE", conflicts_with_all = ["add", "renew"])]
    pub(super) secrets_key_file: Option<PathBuf>,
    /// The admin.key of that cluster, so that it still works after a failover [default: a new key]
    #[arg(long, value_name = "FILE", conflicts_with_all = ["add", "renew"])]
    pub(super) admin_key_file: Option<PathBuf>,
}

#[derive(Args, Clone, Debug)]
pub struct InstallArgs {
    /// Directory of this machine's node, from `cluster prepare`
    pub(super) directory: PathBuf,
    /// Restart flotilla.service afterwards
    #[arg(long, conflicts_with = "to")]
    pub(super) restart: bool,
    /// Stop trusting the authorities that only the installed ca.pem has
    #[arg(long)]
    pub(super) remove_authorities: bool,
    /// Directory from which the node reads its files
    #[arg(long, value_name = "DIR", default_value = INSTALLED)]
    pub(super) to: PathBuf,
    /// Unix group of the node's user, which may read the keys [default: that of the installed key, or flotilla]
    #[arg(long, value_name = "NAME")]
    pub(super) unix_group: Option<String>,
}

#[derive(Debug, thiserror::Error)]
enum SettingError {
    #[error(transparent)]
    Malformed(#[from] KeyValueError),
    #[error("expected a setting with its section, as in log.format=json")]
    NoSection,
    #[error("this command chooses {key}, and its other files depend on it")]
    Reserved { key: String },
}

impl PrepareArgs {
    pub(super) fn directory(&self) -> &Path {
        self.dir.as_deref().unwrap_or_else(|| Path::new(&self.name))
    }
}

/// The name becomes part of paths, and one label of a domain.
fn parse_name(text: &str) -> Result<String, &'static str> {
    if text.contains('.') || NodeDomain::new(text).is_none() {
        return Err(
            "expected the name of the cluster before the hosts: up to 63 lower case letters, digits and hyphens",
        );
    }
    Ok(text.to_owned())
}

fn parse_setting(text: &str) -> Result<KeyValue, SettingError> {
    let setting = parse_key_value(text)?;
    if !setting.key.contains('.') {
        return Err(SettingError::NoSection);
    }
    if settings::is_reserved(&setting.key) {
        return Err(SettingError::Reserved { key: setting.key });
    }
    Ok(setting)
}
