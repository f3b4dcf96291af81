//! Verifications, which compare the tables of a connector with their topics.

mod result;

use std::time::Duration;

use flotilla_protocol::v1;
use flotilla_types::WorkName;
use tokio::time::Instant;

pub use self::result::{
    DifferenceKind, KeyDifference, TableVerification, Verification, VerificationCounts,
    VerificationOutcome,
};
use super::Admin;
use crate::ClientError;
use crate::core::Repeat;

/// Long enough for another node to take over the connector.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);

/// The options of [`Admin::start_verification`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct VerifyOptions {
    /// As in `public.orders`. Default: all tables of the connector.
    pub tables: Vec<String>,
    /// Writes the events that remove the differences.
    pub repairs: bool,
    /// Limit of the rows that are read from the database. Default: the property `verify.rows.per.second`.
    pub rows_per_second: Option<u64>,
}

impl Admin {
    /// Starts to compare the tables of a connector with their topics. [`Self::verification`] returns the progress and the
    /// result. Fails with `VersionConflict` while the verification of another caller runs.
    pub async fn start_verification(
        &self,
        connector: &WorkName,
        options: &VerifyOptions,
    ) -> Result<Verification, ClientError> {
        let request = v1::StartVerificationRequest {
            connector: connector.to_string(),
            tables: options.tables.clone(),
            repair: options.repairs,
            rows_per_second: options.rows_per_second,
            id: format!("{:016x}", rand::random::<u64>()),
        };
        let deadline = Instant::now() + REPLY_TIMEOUT;
        let response = self
            .core
            .call_until(deadline, Repeat::Always, request)
            .await?;
        let started = response.verification.map(Verification::read);
        started.ok_or_else(|| ClientError::missing("the verification"))
    }

    /// The verification with this ID. Without an ID, the one that runs, or else the latest one. Returns `None` if there is none,
    /// or if another node has taken over the connector before it ended.
    pub async fn verification(
        &self,
        connector: &WorkName,
        id: Option<&str>,
    ) -> Result<Option<Verification>, ClientError> {
        let request = v1::GetVerificationRequest {
            connector: connector.to_string(),
            id: id.unwrap_or_default().to_owned(),
        };
        let deadline = Instant::now() + REPLY_TIMEOUT;
        let response = self
            .core
            .call_until(deadline, Repeat::ReadOnly, request)
            .await?;
        Ok(response.verification.map(Verification::read))
    }

    /// Ends the verification that runs, and returns it. Repairs that are written stay.
    pub async fn cancel_verification(
        &self,
        connector: &WorkName,
    ) -> Result<Option<Verification>, ClientError> {
        let request = v1::CancelVerificationRequest {
            connector: connector.to_string(),
        };
        let deadline = Instant::now() + REPLY_TIMEOUT;
        let response = self
            .core
            .call_until(deadline, Repeat::Always, request)
            .await?;
        Ok(response.verification.map(Verification::read))
    }
}
