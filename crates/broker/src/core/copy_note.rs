//! Records that a call has read a copy without a majority, so that its response says so.

use std::sync::Arc;

use flotilla_protocol::{ApiError, MissingMajority};
use flotilla_types::ErrorCode;
use parking_lot::Mutex;

/// Only calls that accept a copy have one. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct CopyNote(Arc<Mutex<Option<MissingMajority>>>);

impl CopyNote {
    pub(crate) fn add(&self, missing: &MissingMajority) {
        let mut noted = self.0.lock();
        noted.get_or_insert_with(|| missing.clone()).merge(missing);
    }

    pub(crate) fn get(&self) -> Option<MissingMajority> {
        self.0.lock().clone()
    }

    /// A copy cannot show that something does not exist.
    pub(crate) fn qualify(&self, error: ApiError) -> ApiError {
        let is_unknown = matches!(
            error.code,
            ErrorCode::UnknownGroup
                | ErrorCode::UnknownPartition
                | ErrorCode::UnknownSchema
                | ErrorCode::UnknownService
                | ErrorCode::UnknownTopic
        );
        match self.get() {
            Some(missing) if is_unknown => missing.doubt(claim_of(&error)),
            _ => error,
        }
    }
}

impl PartialEq for CopyNote {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for CopyNote {}

/// A node that has not registered yet may lack the latest keys. Its refusal must not make a client give up.
pub(crate) fn doubt_refusal(is_registered: bool, refusal: ApiError) -> ApiError {
    if is_registered {
        return refusal;
    }
    let message = format!(
        "{}, as far as this node knows: it is starting, and has not reached a majority of the cluster",
        claim_of(&refusal)
    );
    ApiError::new(ErrorCode::LeaderNotAvailable, message)
}

/// The message of an error without its advice.
pub(crate) fn claim_of(error: &ApiError) -> &str {
    error.message.split(": ").next().unwrap_or_default()
}
