//! How the metadata stores subscriptions and connectors, as far as several services read it.

/// Keys of a subscription that are not part of its configuration. Their values never change.
pub(crate) const TOPIC: &str = "topic";
pub(crate) const START: &str = "start";
/// Key of a connector that is not a property: whether it is paused.
pub(crate) const PAUSED: &str = "flotilla.paused";

/// Whether a request of a subscription delivers dead letters, and does not only count them.
pub(crate) fn is_redrive(request: &str) -> bool {
    request.starts_with("redrive ") && !request.starts_with("redrive counted=")
}
