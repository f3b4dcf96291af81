//! Errors of connections to PostgreSQL.

use std::io;

use bytes::Bytes;
use flotilla_net::{OutboundError, TlsError};

use crate::transcoder::Transcoder;

/// The five characters with which PostgreSQL classifies an error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SqlState(pub String);

#[derive(Debug, thiserror::Error)]
pub enum PostgresError {
    #[error(transparent)]
    Unreachable(#[from] OutboundError),
    #[error("the connection to {host} failed: {source}")]
    Connection { host: String, source: io::Error },
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(
        "{host} does not offer TLS: enable it there (ssl = on), or connect with database.sslmode=disable"
    )]
    NoTls { host: String },
    #[error(
        "PostgreSQL asks for {method}, which is not supported: use scram-sha-256 in pg_hba.conf"
    )]
    Authentication { method: &'static str },
    #[error("PostgreSQL asks for a password, and database.password is not set")]
    NoPassword,
    /// The server refused a statement or the connection.
    #[error("PostgreSQL: {message}{}", .detail.as_ref().map(|detail| format!(" ({detail})")).unwrap_or_default())]
    Server {
        state: SqlState,
        message: String,
        detail: Option<String>,
    },
    #[error("PostgreSQL sent something unexpected: {0}")]
    Protocol(String),
    #[error("PostgreSQL did not answer within {0} s")]
    TimedOut(u64),
    #[error("the TLS handshake with {host} failed: {source}")]
    Handshake { host: String, source: io::Error },
    #[error(
        "channel binding is required, but {0}: correct that, or set database.channelBinding=prefer"
    )]
    NoChannelBinding(&'static str),
    /// Nothing arrives, and the server is not working on a response.
    #[error("the connection to {host} has gone silent: {reason}")]
    Silent { host: String, reason: String },
    /// The reason for each host.
    #[error("found no server to use: {}", .0.join("; "))]
    NoServer(Vec<String>),
    /// The other connections of the source are to another server.
    #[error(
        "{host} has restarted, or leads to another server now; a load balancer must send all connections to one server"
    )]
    OtherServer { host: String },
    #[error("the standby {host} was promoted")]
    Promoted { host: String },
    #[error("cannot send a statement that contains {0}")]
    Statement(String),
}

impl PostgresError {
    /// The server's code of the error, if the server has refused something.
    pub fn state(&self) -> Option<&str> {
        match self {
            Self::Server { state, .. } => Some(&state.0),
            _ => None,
        }
    }

    /// Whether the same attempt can succeed later without a change of the configuration.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Unreachable(OutboundError::Refused { .. }) => false,
            Self::Unreachable(_)
            | Self::Connection { .. }
            | Self::TimedOut(_)
            | Self::Handshake { .. }
            | Self::Silent { .. }
            | Self::NoServer(_)
            | Self::OtherServer { .. }
            | Self::Promoted { .. } => true,
            // Connection exceptions, insufficient resources, operator intervention, conflicts, a slot in use, a locked table,
            // and an idle transaction.
            Self::Server { state, .. } => {
                ["08", "53", "57", "40"]
                    .iter()
                    .any(|class| state.0.starts_with(class))
                    || ["55006", "55P03", "25P03"].contains(&state.0.as_str())
            }
            _ => false,
        }
    }
}

impl From<Notice> for PostgresError {
    fn from(notice: Notice) -> Self {
        Self::Server {
            state: notice.state,
            message: notice.message,
            detail: notice.detail,
        }
    }
}

/// An error, a warning or a notice of the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// Not translated, as in `WARNING`.
    pub severity: String,
    pub state: SqlState,
    /// In the language of the server.
    pub message: String,
    pub detail: Option<String>,
    /// The function of the server that has sent it. Unlike the message, it is not translated.
    pub routine: String,
}

impl Notice {
    pub(crate) fn read(body: &Bytes, transcoder: &Transcoder) -> Self {
        let field = |kind: u8| {
            let mut fields = body.split(|byte| *byte == 0);
            let text = fields.find_map(|field| field.strip_prefix(&[kind]))?;
            Some(transcoder.decode_string(body.slice_ref(text)))
        };
        Self {
            severity: field(b'V').unwrap_or_default(),
            state: SqlState(field(b'C').unwrap_or_default()),
            message: field(b'M').unwrap_or_default(),
            detail: field(b'D'),
            routine: field(b'R').unwrap_or_default(),
        }
    }
}
