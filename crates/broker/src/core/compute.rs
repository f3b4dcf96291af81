//! Runs the part of a call whose cost the caller controls, away from the threads that serve requests and Raft.

use flotilla_compute::{Panicked, Share, is_abandoned};
use flotilla_protocol::ApiError;
use flotilla_types::ErrorCode;

pub(crate) async fn compute<T: Send + 'static>(
    share: &Share,
    work: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    let computed = flotilla_compute::run(share, work).await;
    computed.map_err(failed)?
}

pub(crate) fn failed(error: Panicked) -> ApiError {
    ApiError::new(ErrorCode::Internal, error.to_string())
}

/// Ends a loop in [`compute`] whose caller has left. Nobody receives the error.
pub(crate) fn refuse_when_abandoned() -> Result<(), ApiError> {
    match is_abandoned() {
        true => Err(ApiError::new(ErrorCode::Internal, "the caller has left")),
        false => Ok(()),
    }
}
