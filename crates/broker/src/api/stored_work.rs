//! How the metadata stores subscriptions and connectors, as far as several services read it.

use flotilla_cdc_config::Generation;
use flotilla_state::metadata::Work;

/// Keys of a subscription that are not part of its configuration. Their values never change.
pub(crate) const TOPIC: &str = "topic";
pub(crate) const START: &str = "start";
/// Keys of a connector that are not properties. Whether it is paused:
pub(crate) const PAUSED: &str = "flotilla.paused";
/// The following ones need format level 2. A stopped connector is also paused.
pub(crate) const STOPPED: &str = "flotilla.stopped";
/// A deleted connector stays as a paused one while its replication slot exists.
pub(crate) const DELETED: &str = "flotilla.deleted";
const GENERATION: &str = "flotilla.generation";

pub(crate) fn is_property(key: &str) -> bool {
    ![PAUSED, STOPPED, DELETED, GENERATION].contains(&key)
}

pub(crate) fn is_deleted(work: &Work) -> bool {
    work.config.contains_key(DELETED)
}

pub(crate) fn generation_of(work: &Work) -> Generation {
    let number = work.config.get(GENERATION);
    Generation::from_number(number.and_then(|text| text.parse().ok()).unwrap_or(0))
}

/// The earlier release would take it for a property, so its own connectors have no entry.
pub(crate) fn generation_entry(generation: Generation) -> Option<(String, String)> {
    let entry = (GENERATION.to_owned(), generation.number().to_string());
    (generation != Generation::Earlier).then_some(entry)
}

/// Whether a request of a subscription delivers dead letters, and does not only count them.
pub(crate) fn is_redrive(request: &str) -> bool {
    request.starts_with("redrive ") && !request.starts_with("redrive counted=")
}
