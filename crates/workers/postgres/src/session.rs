//! Queries, and copies of tables.

use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use tokio_postgres::{Client, Config, CopyOutStream, NoTls, SimpleQueryMessage};
use tokio_util::task::AbortOnDropHandle;

use crate::login::FORMATS;
use crate::{PostgresError, ResultRow, Row, Source, quote_literal, read_copy_row, socket};

/// A connection for queries.
pub struct Session {
    client: Client,
    /// Drives the connection.
    _connection: AbortOnDropHandle<()>,
}

/// The rows of a `COPY`, in batches of what has arrived.
pub struct CopiedRows {
    lines: Pin<Box<CopyOutStream>>,
}

impl Session {
    pub async fn connect(source: &Source) -> Result<Self, PostgresError> {
        let socket = socket::open(source).await?;
        let mut config = Config::new();
        config
            .user(&source.user)
            .dbname(&source.database)
            .application_name(&source.application);
        if let Some(password) = &source.password {
            config.password(password);
        }
        let log_in = config.connect_raw(socket, NoTls);
        let (client, connection) = match tokio::time::timeout(source.connect_limit, log_in).await {
            Ok(Err(error)) if source.password.is_none() && error.as_db_error().is_none() => {
                return Err(PostgresError::NoPassword);
            }
            Ok(connected) => connected?,
            Err(_) => return Err(PostgresError::TimedOut(source.connect_limit.as_secs())),
        };
        let driver = tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(%error, "a connection to PostgreSQL has failed");
            }
        });
        let session = Self {
            client,
            _connection: AbortOnDropHandle::new(driver),
        };
        let formats =
            FORMATS.map(|(name, value)| format!("SET {name} = {};", quote_literal(value)));
        session.execute(&formats.concat()).await?;
        Ok(session)
    }

    /// Ends statements that take longer than this.
    pub async fn set_statement_timeout(&self, timeout: Duration) -> Result<(), PostgresError> {
        self.execute(&format!("SET statement_timeout = {}", timeout.as_millis()))
            .await
    }

    pub async fn execute(&self, sql: &str) -> Result<(), PostgresError> {
        Ok(self.client.batch_execute(sql).await?)
    }

    pub async fn rows(&self, sql: &str) -> Result<Vec<ResultRow>, PostgresError> {
        let messages = self.client.simple_query(sql).await?;
        let rows = messages.into_iter().filter_map(|message| match message {
            SimpleQueryMessage::Row(row) => {
                let values = (0..row.len()).map(|column| row.get(column).map(str::to_owned));
                Some(ResultRow(values.collect()))
            }
            _ => None,
        });
        Ok(rows.collect())
    }

    /// The first row of the result.
    pub async fn row(&self, sql: &str) -> Result<Option<ResultRow>, PostgresError> {
        Ok(self.rows(sql).await?.into_iter().next())
    }

    /// The first value of the first row.
    pub async fn value(&self, sql: &str) -> Result<Option<String>, PostgresError> {
        let row = self.row(sql).await?.unwrap_or_default();
        Ok(row.0.into_iter().next().flatten())
    }

    /// Starts a `COPY ... TO STDOUT`.
    pub async fn copy(&self, sql: &str) -> Result<CopiedRows, PostgresError> {
        let lines = Box::pin(self.client.copy_out(sql).await?);
        Ok(CopiedRows { lines })
    }

    pub fn is_closed(&self) -> bool {
        self.client.is_closed()
    }
}

impl CopiedRows {
    pub async fn next(&mut self) -> Result<Option<Row>, PostgresError> {
        let Some(line) = self.lines.next().await else {
            return Ok(None);
        };
        let line: Bytes = line?;
        let row = read_copy_row(&line);
        let row = row.map_err(|error| PostgresError::Protocol(error.to_string()))?;
        Ok(Some(row))
    }
}
