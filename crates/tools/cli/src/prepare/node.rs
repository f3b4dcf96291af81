//! The directory of one node.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

use flotilla_net::{ClientCertificates, KeyFiles, Keyring, KeyringFiles, NodeDomain, TlsError};
use flotilla_types::NodeId;

use super::authority::Authority;
use super::host::{Host, Machine};
use super::settings::{FILE_SETTINGS, Settings};
use super::{files, x509};
use crate::error::{CommandError, PrepareError};
use crate::source::read_file;

#[derive(Clone)]
pub(super) struct Node {
    pub(super) directory: PathBuf,
    pub(super) id: NodeId,
    pub(super) cluster: String,
    pub(super) host: Host,
    pub(super) domain: NodeDomain,
    pub(super) settings: Settings,
}

impl Node {
    pub(super) fn read(directory: &Path) -> Result<Self, CommandError> {
        let file = directory.join(files::SETTINGS);
        let settings = Settings::read(&file)?;
        let invalid =
            |key: &str| PrepareError::unusable(&file, format!("{key} is missing or invalid"));
        let text = |key: &str| settings.text(key).ok_or_else(|| invalid(key));
        let id = match settings.get("node.id") {
            Some(toml::Value::Integer(id)) if *id > 0 => NodeId::new(id.unsigned_abs()),
            _ => return Err(invalid("node.id").into()),
        };
        let address = text("advertise.client")?;
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        Ok(Self {
            directory: directory.to_owned(),
            id,
            cluster: text("cluster.name")?.to_owned(),
            host: Host::parse(host).map_err(|_| invalid("advertise.client"))?,
            domain: NodeDomain::new(text("tls.node_domain")?)
                .ok_or_else(|| invalid("tls.node_domain"))?,
            settings,
        })
    }

    pub(super) fn directory_in(parent: &Path, id: NodeId) -> PathBuf {
        parent.join(format!("node-{id}"))
    }

    pub(super) fn machine(&self) -> Machine {
        Machine {
            host: self.host.clone(),
            zone: self.settings.text("node.zone").map(str::to_owned),
        }
    }

    /// The hosts in the certificate that are not the node's own.
    pub(super) fn aliases(&self) -> Result<Vec<Host>, CommandError> {
        let mut hosts = x509::hosts_in(&self.directory.join(files::CERTIFICATE))?;
        let own = self.own_names();
        hosts.retain(|host| !own.contains(&host.to_string()));
        Ok(hosts)
    }

    /// Writes a certificate with a new key, and a copy of the trusted authorities.
    pub(super) fn write_tls_files(
        &self,
        authority: &Authority,
        aliases: &[Host],
        trusted: &Path,
    ) -> Result<(), CommandError> {
        let mut names = self.own_names();
        names.extend(aliases.iter().map(Host::to_string));
        names.sort();
        names.dedup();
        let issued = authority.issue(&self.domain.name_of(self.id), names)?;
        files::create(&self.directory.join(files::CERTIFICATE), &issued.chain)?;
        files::create(&self.directory.join(files::PRIVATE_KEY), &issued.key)?;
        files::create(&self.directory.join(files::TRUSTED), &read_file(trusted)?)?;
        Ok(self.check_trusted_by(trusted)?)
    }

    pub(super) fn check_trusted_by(&self, trusted: &Path) -> Result<(), PrepareError> {
        self.check_certificate(trusted)
            .map_err(|source| PrepareError::Untrusted {
                node: self.id,
                trusted: trusted.to_owned(),
                source: Box::new(source),
            })
    }

    pub(super) fn check_certificate(&self, trusted: &Path) -> Result<(), TlsError> {
        let files = KeyringFiles {
            node: KeyFiles {
                certificate: self.directory.join(files::CERTIFICATE),
                key: self.directory.join(files::PRIVATE_KEY),
            },
            public: None,
            authorities: trusted.to_owned(),
        };
        Keyring::load(
            self.id,
            files,
            ClientCertificates::Optional,
            self.domain.clone(),
        )
        .map(drop)
    }

    /// Lets the server of this program load the settings and the keys. `--check-config` would also open the archive.
    pub(super) fn check_settings(&self) -> Result<(), PrepareError> {
        let cannot_run = |source| PrepareError::Program {
            program: "flotilla server",
            source,
        };
        let mut server = Command::new(env::current_exe().map_err(cannot_run)?);
        server.args(["server", "--print-config", "--config", files::SETTINGS]);
        server.args(FILE_SETTINGS.map(|(key, name)| format!("--set={key}={name}")));
        // The variables of this shell are not those of the service.
        for (name, _) in env::vars_os() {
            if name.to_string_lossy().starts_with("FLOTILLA_") {
                server.env_remove(name);
            }
        }
        let ended = server
            .current_dir(&self.directory)
            .output()
            .map_err(cannot_run)?;
        if ended.status.success() {
            return Ok(());
        }
        let report = String::from_utf8_lossy(&ended.stderr);
        Err(PrepareError::Settings {
            node: self.id,
            report: report.trim().trim_start_matches("error: ").to_owned(),
        })
    }

    fn own_names(&self) -> Vec<String> {
        vec![
            self.domain.name_of(self.id),
            self.domain.any_node().to_owned(),
            self.host.to_string(),
        ]
    }
}
