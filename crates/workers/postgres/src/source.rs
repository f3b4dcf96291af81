//! Where a database is, and how to connect to it.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use flotilla_net::{DatabaseTls, OutboundClient, ServerCheck};

/// Whether connections are encrypted, with the meaning of libpq's `sslmode`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TlsMode {
    Disable,
    /// Encrypted if the server offers it.
    #[default]
    Prefer,
    /// Encrypted. The certificate is checked only if there is a file with authorities.
    Require,
    VerifyCa,
    VerifyFull,
}

/// Files in PEM format.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsSettings {
    pub mode: TlsMode,
    /// Default: the authorities that the operating system trusts.
    pub authorities: Option<PathBuf>,
    pub certificate: Option<PathBuf>,
    pub key: Option<PathBuf>,
}

/// A database and the user that reads it.
#[derive(Clone)]
pub struct Source {
    pub host: String,
    pub port: u16,
    pub database: String,
    pub user: String,
    pub password: Option<String>,
    pub tls: TlsSettings,
    /// Shown in `pg_stat_activity`.
    pub application: String,
    pub connect_limit: Duration,
    /// Checks the address before a connection is opened.
    pub outbound: OutboundClient,
}

impl Source {
    pub(crate) fn tls(&self) -> Result<Option<DatabaseTls>, flotilla_net::TlsError> {
        let check = match (self.tls.mode, &self.tls.authorities) {
            (TlsMode::Disable, _) => return Ok(None),
            (TlsMode::Prefer, _) | (TlsMode::Require, None) => ServerCheck::Off,
            (TlsMode::Require, Some(_)) | (TlsMode::VerifyCa, _) => ServerCheck::Authority,
            (TlsMode::VerifyFull, _) => ServerCheck::AuthorityAndName,
        };
        let own = self.tls.certificate.as_ref().zip(self.tls.key.as_ref());
        DatabaseTls::load(check, self.tls.authorities.as_deref(), own).map(Some)
    }

    pub(crate) fn needs_tls(&self) -> bool {
        !matches!(self.tls.mode, TlsMode::Disable | TlsMode::Prefer)
    }
}

/// Leaves out the password.
impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}@{}:{}/{}",
            self.user, self.host, self.port, self.database
        )
    }
}
