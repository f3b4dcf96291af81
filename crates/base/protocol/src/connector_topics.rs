//! Names of the topics that belong to a connector.

use flotilla_types::{TopicName, WorkName};

pub(crate) const PROGRESS: &str = "_flotilla.connector.";

/// Internal topic with the progress of the capture. The job of the connector has the same name.
pub fn connector_progress_topic(connector: &WorkName) -> TopicName {
    TopicName::parse(&format!("{PROGRESS}{connector}"))
        .expect("invariant: a topic name can be longer than the name of a connector")
}
