//! Creates the certificates of a cluster with the command of Flotilla.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use flotilla_client::{ClientTls, ClientTlsFiles, KeyFiles, NodeId};

use super::command::flotilla;

/// A directory with a certificate authority and the certificates that it has signed.
#[derive(Clone, Debug)]
pub struct Certificates {
    directory: PathBuf,
}

impl Certificates {
    /// Creates certificates for nodes 1 to `nodes` and for the given clients.
    pub async fn make(parent: &Path, nodes: u64, clients: &[&str]) -> Self {
        let certificates = Self {
            directory: parent.join("certs"),
        };
        let nodes = nodes.to_string();
        let clients = clients.iter().flat_map(|client| ["--client", client]);
        let mut arguments = vec!["--nodes", nodes.as_str()];
        arguments.extend(clients);
        certificates.run(&arguments).await;
        certificates
    }

    /// Runs `flotilla cert dev` with these arguments in the directory.
    ///
    /// # Panics
    ///
    /// If the command fails.
    pub async fn run(&self, arguments: &[&str]) {
        let directory = self.directory.display().to_string();
        let mut line = vec!["cert", "dev", "--dir", &directory];
        line.extend(arguments);
        let made = flotilla(&line, "").await;
        assert_eq!(made.code, Some(0), "{}", made.stderr);
    }

    /// Adds the client `name`, with a subject in the notation of OpenSSL and without a DNS name.
    ///
    /// # Panics
    ///
    /// If OpenSSL fails.
    pub fn add_client_with_subject(&self, name: &str, subject: &str) {
        let made = std::process::Command::new("openssl")
            .current_dir(&self.directory)
            .args(["req", "-x509", "-noenc", "-subj", subject])
            .args(["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"])
            .args(["-CA", "ca.pem", "-CAkey", "ca-key.pem"])
            .args(["-addext", "basicConstraints=CA:FALSE"])
            .args(["-out", &format!("client-{name}.pem")])
            .args(["-keyout", &format!("client-{name}-key.pem")])
            .output()
            .expect("OpenSSL is installed");
        assert!(made.status.success(), "{made:?}");
    }

    /// TLS settings for a client that uses the certificate of this name, or no certificate.
    ///
    /// # Panics
    ///
    /// If there is no certificate of this name.
    pub fn client(&self, name: Option<&str>) -> ClientTls {
        let files = ClientTlsFiles {
            authorities: Some(self.authority()),
            own: name.map(|name| KeyFiles {
                certificate: self.file(&format!("client-{name}.pem")),
                key: self.file(&format!("client-{name}-key.pem")),
            }),
        };
        ClientTls::load(&files).unwrap_or_else(|error| panic!("{error}"))
    }

    /// The certificate of a node.
    pub fn node(&self, node: NodeId) -> KeyFiles {
        KeyFiles {
            certificate: self.file(&format!("node-{node}.pem")),
            key: self.file(&format!("node-{node}-key.pem")),
        }
    }

    /// The certificate of the authority, which nodes and clients must trust.
    pub fn authority(&self) -> PathBuf {
        self.file("ca.pem")
    }

    pub fn file(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    pub(super) fn settings_of(&self, node: NodeId) -> String {
        let mut written = String::new();
        let KeyFiles { certificate, key } = self.node(node);
        for (key, file) in [
            ("certificate_file", certificate),
            ("key_file", key),
            ("ca_file", self.authority()),
        ] {
            let file = file.display().to_string();
            writeln!(written, "tls.{key} = {file:?}").expect("writing to a string cannot fail");
        }
        written
    }
}
