//! The defaults of the cluster for the configuration of topics.

use std::collections::BTreeMap;

use flotilla_protocol::{ApiError, v1};
use flotilla_types::TopicName;

use super::Admin;
use super::replicas::explain_unsupported;
use crate::ClientError;
use crate::core::{Call, Repeat};

/// The effect of a change of the defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ChangedTopicDefaults {
    /// The defaults that are set after the change.
    pub defaults: BTreeMap<String, String>,
    /// The number of topics whose configuration changes.
    pub topic_count: u32,
    /// The first 100 of them, sorted by name.
    pub topics: Vec<TopicName>,
}

impl Admin {
    /// The defaults that are set for the cluster, by configuration key.
    pub async fn topic_defaults(&self) -> Result<BTreeMap<String, String>, ClientError> {
        let request = v1::DescribeTopicDefaultsRequest {};
        let call = Call::new(&request).map_error(explain_unsupported);
        Ok(self.core.call(Repeat::ReadOnly, call).await?.defaults)
    }

    /// Sets and resets the defaults for `max_record_bytes`, `retention_bytes` and `retention_ms`. This also changes each existing
    /// topic that has no value of its own. The caller must be allowed to alter the cluster and these topics.
    pub async fn alter_topic_defaults(
        &self,
        set: BTreeMap<String, String>,
        reset: Vec<String>,
    ) -> Result<ChangedTopicDefaults, ClientError> {
        self.change_topic_defaults(v1::AlterTopicDefaultsRequest {
            set,
            reset,
            dry_run: false,
        })
        .await
    }

    /// Returns what [`Self::alter_topic_defaults`] would, and changes nothing.
    pub async fn preview_topic_defaults(
        &self,
        set: BTreeMap<String, String>,
        reset: Vec<String>,
    ) -> Result<ChangedTopicDefaults, ClientError> {
        self.change_topic_defaults(v1::AlterTopicDefaultsRequest {
            set,
            reset,
            dry_run: true,
        })
        .await
    }

    async fn change_topic_defaults(
        &self,
        request: v1::AlterTopicDefaultsRequest,
    ) -> Result<ChangedTopicDefaults, ClientError> {
        let call = Call::new(&request).map_error(explain_unsupported);
        let response = self.core.call(Repeat::Always, call).await?;
        let topics = response
            .changed_topics
            .iter()
            .map(|name| TopicName::parse(name));
        Ok(ChangedTopicDefaults {
            topics: topics.collect::<Result<_, _>>().map_err(ApiError::from)?,
            topic_count: response.changed_topic_count,
            defaults: response.defaults,
        })
    }
}
