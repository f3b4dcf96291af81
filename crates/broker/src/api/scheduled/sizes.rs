//! The size of the waiting messages, which counts against the quotas on stored bytes.

use std::collections::HashMap;

use flotilla_protocol::ApiError;
use flotilla_protocol::internal::v1::ListWaiting;
use flotilla_protocol::internal::v1::schedule_question::Question;
use flotilla_types::PartitionIndex;
use futures::future::try_join_all;

use super::questions::ask;
use crate::api::jobs::JobService;
use crate::limits::SCHEDULED_PARTITIONS;

const REPLY_TIMEOUT_MS: u32 = 2_000;

/// By the name of the topic for which the messages wait.
pub(crate) async fn waiting_bytes(jobs: &JobService) -> Result<HashMap<String, u64>, ApiError> {
    let replies = (0..SCHEDULED_PARTITIONS).map(|partition| {
        let question = Question::List(ListWaiting::default());
        ask(
            jobs,
            PartitionIndex::new(partition),
            question,
            REPLY_TIMEOUT_MS,
        )
    });
    let mut sums = HashMap::new();
    for reply in try_join_all(replies).await? {
        for (topic, bytes) in reply.waiting_bytes {
            *sums.entry(topic).or_default() += bytes;
        }
    }
    Ok(sums)
}
