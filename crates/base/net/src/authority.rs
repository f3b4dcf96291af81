//! A certificate authority for development. It signs certificates for nodes and clients. Its key is stored in
//! the same directory.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use flotilla_dial::KeyFiles;
use flotilla_encoding::pem_private_key;
use flotilla_types::NodeId;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose,
};

use crate::certificate::NodeDomain;

const NAME: &str = "Flotilla development authority";
/// Certificates are valid from slightly before their creation, because the clocks of machines differ.
const EARLY: Duration = Duration::from_secs(3_600);

/// Why a certificate cannot be created.
#[derive(Debug, thiserror::Error)]
pub enum DevAuthorityError {
    #[error("cannot write {}", .file.display())]
    Write { file: PathBuf, source: io::Error },
    #[error("cannot read {}", .file.display())]
    Read { file: PathBuf, source: io::Error },
    #[error("{} is not the key of an authority that this command created", .file.display())]
    Key { file: PathBuf, source: rcgen::Error },
    #[error("cannot create a certificate for this name")]
    Unfit(#[from] rcgen::Error),
}

/// The owner of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IssuedFor {
    /// A node with these host names and addresses.
    Node {
        node: NodeId,
        domain: NodeDomain,
        hosts: Vec<String>,
    },
    /// A client with this name.
    Client(String),
}

/// A certificate authority in a directory.
pub struct DevAuthority {
    directory: PathBuf,
    own: CertificateParams,
    issuer: Issuer<'static, KeyPair>,
    from: SystemTime,
    until: SystemTime,
}

impl DevAuthority {
    /// Opens the authority in this directory, or creates a new one. Certificates are valid from `now` for
    /// `lifetime`.
    pub fn open(
        directory: &Path,
        now: SystemTime,
        lifetime: Duration,
    ) -> Result<Self, DevAuthorityError> {
        let key_file = directory.join("ca-key.pem");
        let (from, until) = (now - EARLY, now + lifetime);
        let mut params = CertificateParams::new(Vec::new())?;
        params.distinguished_name = name(NAME);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        (params.not_before, params.not_after) = (from.into(), until.into());
        let file = directory.join("ca.pem");
        let key = match std::fs::read(&key_file) {
            Ok(bytes) => read_key(&bytes).map_err(|source| DevAuthorityError::Key {
                file: key_file,
                source,
            })?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let key = KeyPair::generate()?;
                std::fs::create_dir_all(directory).map_err(|source| DevAuthorityError::Write {
                    file: directory.to_owned(),
                    source,
                })?;
                write(&key_file, &key.serialize_pem(), FileAccess::Secret)?;
                key
            }
            Err(source) => {
                return Err(DevAuthorityError::Read {
                    file: key_file,
                    source,
                });
            }
        };
        if !file.exists() {
            write(&file, &params.self_signed(&key)?.pem(), FileAccess::Public)?;
        }
        Ok(Self {
            directory: directory.to_owned(),
            own: params.clone(),
            issuer: Issuer::new(params, key),
            from,
            until,
        })
    }

    /// Renews the authority's own certificate with the same key. Certificates that it has signed stay valid.
    pub fn renew(&self) -> Result<(), DevAuthorityError> {
        let certificate = self.own.self_signed(self.issuer.key())?;
        write(&self.file(), &certificate.pem(), FileAccess::Public)
    }

    /// The certificate that clients and nodes must trust.
    pub fn file(&self) -> PathBuf {
        self.directory.join("ca.pem")
    }

    /// The paths of the certificate and key for this owner.
    pub fn files(&self, whom: &IssuedFor) -> KeyFiles {
        let name = match whom {
            IssuedFor::Node { node, .. } => format!("node-{node}"),
            IssuedFor::Client(client) => format!("client-{client}"),
        };
        KeyFiles {
            certificate: self.directory.join(format!("{name}.pem")),
            key: self.directory.join(format!("{name}-key.pem")),
        }
    }

    /// Creates a certificate with a new key. An existing one is replaced.
    pub fn issue(&self, whom: &IssuedFor) -> Result<KeyFiles, DevAuthorityError> {
        let (common_name, names) = match whom {
            IssuedFor::Node {
                node,
                domain,
                hosts,
            } => {
                let own = domain.name_of(*node);
                let mut names = vec![own.clone(), domain.any_node().to_owned()];
                names.extend(hosts.iter().cloned());
                (own, names)
            }
            IssuedFor::Client(client) => (client.clone(), Vec::new()),
        };
        let mut params = CertificateParams::new(names)?;
        params.distinguished_name = name(&common_name);
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = match whom {
            IssuedFor::Node { .. } => vec![
                ExtendedKeyUsagePurpose::ServerAuth,
                ExtendedKeyUsagePurpose::ClientAuth,
            ],
            IssuedFor::Client(_) => vec![ExtendedKeyUsagePurpose::ClientAuth],
        };
        (params.not_before, params.not_after) = (self.from.into(), self.until.into());
        let key = KeyPair::generate()?;
        let certificate = params.signed_by(&key, &self.issuer)?.pem();
        let files = self.files(whom);
        write(&files.key, &key.serialize_pem(), FileAccess::Secret)?;
        write(&files.certificate, &certificate, FileAccess::Public)?;
        Ok(files)
    }
}

/// Omits the parser's error, because it may contain parts of the file.
fn read_key(bytes: &[u8]) -> Result<KeyPair, rcgen::Error> {
    let unreadable = rcgen::Error::CouldNotParseKeyPair;
    let block = pem_private_key(bytes).map_err(|_| unreadable.clone())?;
    KeyPair::from_pem(&block.text).map_err(|_| unreadable)
}

fn name(common_name: &str) -> DistinguishedName {
    let mut name = DistinguishedName::new();
    name.push(DnType::CommonName, common_name);
    name
}

/// The access rights of a file.
#[derive(Clone, Copy)]
enum FileAccess {
    Public,
    Secret,
}

/// Writes the file atomically, so that it is never read incomplete.
fn write(file: &Path, text: &str, access: FileAccess) -> Result<(), DevAuthorityError> {
    let mode = match access {
        FileAccess::Public => 0o644,
        FileAccess::Secret => 0o600,
    };
    let partial = file.with_extension("pem.new");
    let write = || {
        // An incomplete file of an earlier attempt may have the wrong access rights.
        let _ = std::fs::remove_file(&partial);
        let options = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(mode)
            .open(&partial);
        options?.write_all(text.as_bytes())?;
        std::fs::rename(&partial, file)
    };
    write().map_err(|source| DevAuthorityError::Write {
        file: file.to_owned(),
        source,
    })
}
