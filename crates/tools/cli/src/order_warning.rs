//! Warnings about the order of messages, before partitions are added.

use flotilla_client::{Admin, ClientError, TopicName};

use crate::Output;

/// Fails as the change would.
pub(crate) async fn note(
    topic: &TopicName,
    partitions: u32,
    admin: &Admin,
    output: &mut Output,
) -> Result<(), ClientError> {
    for warning in admin.preview_add_partitions(topic, partitions).await? {
        output.note(format_args!("warning: {warning}"));
    }
    Ok(())
}
