//! Lists the waiting messages that a caller may see. The messages of others must not use up the limit.

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_protocol::internal::v1::schedule_question::Question;
use flotilla_protocol::internal::v1::{ListWaiting, ScheduleAnswer};
use flotilla_protocol::{ApiError, OffsetSpec, scheduled_topic};
use flotilla_state::access::Resource;
use flotilla_types::PartitionIndex;
use flotilla_types::limits::NAME_BYTES_MAX;
use tokio::time::Instant;

use super::questions::{REPLY_TIMEOUT_MS, ask};
use crate::api::jobs::JobService;
use crate::api::records::offset_at_leader;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::limits::JOB_QUESTION_BYTES_MAX;

/// Timeout to find the end of the log.
const END_TIMEOUT: Duration = Duration::from_secs(10);
/// So many names fit into one question.
const NAMES_PER_QUESTION: usize = JOB_QUESTION_BYTES_MAX / (2 * NAME_BYTES_MAX);
/// A response counts the messages of further topics under this name.
const FURTHER_TOPICS: &str = "";

pub(super) struct Listing<'a> {
    pub(super) node: &'a Node,
    pub(super) jobs: &'a JobService,
    pub(super) origin: &'a Origin,
    /// Empty for all topics. Otherwise the caller may describe it.
    pub(super) topic: &'a str,
    pub(super) limit: u32,
}

impl Listing<'_> {
    /// The next messages of one partition, unordered. There may be more than the limit.
    pub(super) async fn of_partition(
        &self,
        partition: PartitionIndex,
    ) -> Result<ScheduleAnswer, ApiError> {
        let located = self.node.locate(&scheduled_topic(), partition).await?;
        let (this_node, deadline) = (Origin::default(), Instant::now() + END_TIMEOUT);
        let end = offset_at_leader(
            self.node,
            &located,
            OffsetSpec::Latest,
            &this_node,
            deadline,
        )
        .await?;
        let ask_among = |among: &[String]| {
            let list = ListWaiting {
                topic: self.topic.to_owned(),
                limit: self.limit,
                end: end.get(),
                among: among.to_vec(),
            };
            ask(self.jobs, partition, Question::List(list), REPLY_TIMEOUT_MS)
        };
        let all = ask_among(&[]).await?;
        let Some(visible) = self.visible_topics(&all) else {
            return Ok(all);
        };
        let mut own = ScheduleAnswer::default();
        for topics in visible.chunks(NAMES_PER_QUESTION) {
            let mut response = ask_among(topics).await?;
            // A node of an earlier release responds for all topics.
            response
                .messages
                .retain(|message| topics.contains(&message.topic));
            response.waiting.retain(|topic, _| topics.contains(topic));
            own.messages.extend(response.messages);
            own.waiting.extend(response.waiting);
        }
        Ok(own)
    }

    /// The topics to ask for. `None` if the caller may see the whole response.
    fn visible_topics(&self, all: &ScheduleAnswer) -> Option<Vec<String>> {
        let sees = |topic: &str| {
            topic != FURTHER_TOPICS && self.node.sees(self.origin, Resource::Topic(topic))
        };
        let mut topics: BTreeSet<_> = all.waiting.keys().map(String::as_str).collect();
        if self.node.may_everything(self.origin.caller()) || topics.iter().all(|topic| sees(topic))
        {
            return None;
        }
        let state = self.node.state();
        if topics.contains(FURTHER_TOPICS) {
            topics.extend(state.topics().map(|topic| topic.name.as_str()));
        }
        let visible = topics.into_iter().filter(|topic| sees(topic));
        Some(visible.map(str::to_owned).collect())
    }
}
