//! Errors of connections to PostgreSQL.

use std::io;

use flotilla_net::{OutboundError, TlsError};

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
            Self::Unreachable(_) | Self::Connection { .. } | Self::TimedOut(_) => true,
            // Connection exceptions, insufficient resources, operator intervention, a slot in use, and a locked table.
            Self::Server { state, .. } => {
                ["08", "53", "57", "40"]
                    .iter()
                    .any(|class| state.0.starts_with(class))
                    || ["55006", "55P03"].contains(&state.0.as_str())
            }
            _ => false,
        }
    }
}

impl From<tokio_postgres::Error> for PostgresError {
    fn from(error: tokio_postgres::Error) -> Self {
        if let Some(refusal) = error.as_db_error() {
            return Self::Server {
                state: SqlState(refusal.code().code().to_owned()),
                message: refusal.message().to_owned(),
                detail: refusal.detail().map(str::to_owned),
            };
        }
        let text = flotilla_types::ErrorChain(&error).to_string();
        if error.is_closed() {
            let source = io::Error::new(io::ErrorKind::ConnectionReset, text);
            let host = "PostgreSQL".to_owned();
            return Self::Connection { host, source };
        }
        Self::Protocol(text)
    }
}
