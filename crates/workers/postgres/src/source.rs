//! Where a database is, and how to connect to it.

use std::fmt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use flotilla_net::{ClientIdentity, DatabaseTls, OutboundClient, ServerCheck, TlsError};

use crate::{Host, PostgresError, Server};

/// A database and the user that reads it.
#[derive(Clone)]
pub struct Source {
    /// A primary and its standbys, of which one is used.
    pub hosts: Vec<Host>,
    pub target: Target,
    /// Of several servers, one that has this replication slot is preferred.
    pub slot: Option<String>,
    pub database: String,
    pub user: String,
    pub password: Option<String>,
    pub tls: TlsSettings,
    /// Shown in `pg_stat_activity`.
    pub application: String,
    /// For the lookup of a host, and for everything from the TCP handshake to the end of the login.
    pub connect_limit: Duration,
    /// If a connection is quiet for so long while a response is due, the server is asked whether it is working on it.
    pub quiet_timeout: Duration,
    /// Checks the address before a connection is opened.
    pub outbound: OutboundClient,
    /// With this, all connections of the source and its clones go to the server of the first one, or fail.
    pub pin: Option<ServerPin>,
}

/// Which kind of server is used, with the meaning of libpq's `target_session_attrs`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Target {
    /// The primary, or else a standby.
    #[default]
    Any,
    Primary,
    Standby,
    PreferStandby,
    /// A standby, or a primary whose transactions are read-only by default.
    ReadOnly,
}

/// What the connections to one server have in common. It is useless after the server has restarted.
#[derive(Clone, Debug, Default)]
pub struct ServerPin {
    server: Arc<OnceLock<Server>>,
    has_invalid_bytes: Arc<AtomicBool>,
}

/// Whether connections are encrypted, with the meaning of libpq's `sslmode`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TlsMode {
    Disable,
    /// Encrypted, unless the server does not offer or accept it.
    #[default]
    Prefer,
    /// Encrypted. The certificate is checked only if there is a file with authorities.
    Require,
    VerifyCa,
    VerifyFull,
}

#[derive(Clone, Default)]
pub struct TlsSettings {
    pub mode: TlsMode,
    /// Default: the authorities that the operating system trusts.
    pub authorities: Option<PathBuf>,
    pub identity: Option<ClientIdentity>,
    /// libpq's `channel_binding=require`: the only login is SCRAM that is bound to the certificate of the server.
    pub needs_channel_binding: bool,
}

impl Source {
    /// The same database on one of the hosts, whatever kind of server that is.
    #[must_use]
    pub fn on_host(&self, host: &Host) -> Self {
        Self {
            hosts: vec![host.clone()],
            target: Target::Any,
            pin: None,
            ..self.clone()
        }
    }

    /// Whether a connection of a source with a pin has received bytes that are invalid in the encoding of the database.
    pub fn has_invalid_bytes(&self) -> bool {
        let pin = self.pin.as_ref();
        pin.is_some_and(|pin| pin.has_invalid_bytes.load(Ordering::Relaxed))
    }

    pub(crate) fn invalid_bytes(&self) -> Arc<AtomicBool> {
        let pin = self.pin.as_ref();
        pin.map_or_else(Arc::default, |pin| Arc::clone(&pin.has_invalid_bytes))
    }

    pub(crate) fn pinned_server(&self) -> Option<&Server> {
        self.pin.as_ref()?.server.get()
    }

    /// Fails if the source is pinned to another server, or the server has another role by now.
    pub(crate) fn pin_to(&self, server: &Server) -> Result<(), PostgresError> {
        let Some(pin) = &self.pin else {
            return Ok(());
        };
        let pinned = pin.server.get_or_init(|| server.clone());
        let host = server.host().to_string();
        if pinned.started != server.started {
            Err(PostgresError::OtherServer { host })
        } else if pinned.is_standby != server.is_standby {
            Err(PostgresError::Promoted { host })
        } else {
            Ok(())
        }
    }
}

/// Leaves out the passwords. Names only the host that is used, if that is known.
impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts: Vec<_> = match self.pinned_server() {
            Some(server) => vec![server.host().to_string()],
            None => self.hosts.iter().map(Host::to_string).collect(),
        };
        write!(f, "{}@{}/{}", self.user, hosts.join(","), self.database)
    }
}

impl Target {
    pub(crate) fn accepts(self, server: &Server) -> bool {
        match self {
            Self::Any | Self::PreferStandby => true,
            Self::Primary => !server.is_standby,
            Self::Standby => server.is_standby,
            Self::ReadOnly => server.is_read_only,
        }
    }

    pub(crate) fn prefers(self, server: &Server) -> bool {
        server.is_standby != matches!(self, Self::Any | Self::Primary)
    }
}

impl TlsSettings {
    /// Fails if a connection could not use the files.
    pub fn check(&self) -> Result<(), TlsError> {
        self.load().map(drop)
    }

    /// Reads the files. `None` if connections are not encrypted.
    pub(crate) fn load(&self) -> Result<Option<DatabaseTls>, TlsError> {
        let check = match (self.mode, &self.authorities) {
            (TlsMode::Disable, _) => return Ok(None),
            (TlsMode::Prefer, _) | (TlsMode::Require, None) => ServerCheck::Off,
            (TlsMode::Require, Some(_)) | (TlsMode::VerifyCa, _) => ServerCheck::Authority,
            (TlsMode::VerifyFull, _) => ServerCheck::AuthorityAndName,
        };
        DatabaseTls::load(check, self.authorities.as_deref(), self.identity.as_ref()).map(Some)
    }
}
