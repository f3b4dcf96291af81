//! Reads the settings that name the subjects of a topic.

use flotilla_client::{Admin, ApiError, ClientError, TopicName};
use flotilla_config::TopicSubjects;

pub(crate) async fn read(admin: &Admin, topic: &TopicName) -> Result<TopicSubjects, ClientError> {
    let settings = admin.topic_settings(topic).await?;
    Ok(TopicSubjects::of_settings(&settings.values).map_err(ApiError::from)?)
}
