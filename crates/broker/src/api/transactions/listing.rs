//! Lists the transactional ids of all coordinators.

use std::collections::BTreeSet;
use std::sync::Arc;

use flotilla_protocol::ApiError;
use flotilla_protocol::group_names::unescape;
use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::internal::v1::TransactionState;
use flotilla_raft::Coordinator;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::groups::transactions::{
    Producer, TransactionPhase, Transactional, TransactionalId,
};
use flotilla_state::metadata::MetadataState;
use flotilla_state::transaction::Verdict;
use flotilla_types::ErrorCode;
use tonic::Response;

use super::TransactionService;
use super::progress::Progress;
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::compute::{compute, refuse_when_abandoned};
use crate::core::coordinators::{Listed, Listing, list_coordinated};
use crate::core::name_pattern::matcher;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::limits::KAFKA_PATTERN_BYTES_MAX;

impl Call for internal::ListTransactionsRequest {
    type Service = TransactionService;
    type Route = Local;

    /// The response has only the transactional ids that the caller [may see](is_visible).
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for internal::ListTransactionsRequest {
    async fn handle(
        self,
        service: &TransactionService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        node.refuse_when_stopping()?;
        let query = TransactionQuery {
            progress: Arc::clone(&service.progress),
            skips_idle: self.skips_idle,
        };
        let mut listed: Listed<internal::TransactionSummary> =
            list_coordinated(node, &query, &origin).await?;
        listed.parts.retain_mut(|one| {
            hide_participants(node, &origin, one);
            is_visible(node, &origin, one)
        });
        if let Some(age_ms) = self.older_than_ms {
            let latest_ms = node.now().minus_millis(age_ms).as_millis();
            listed
                .parts
                .retain(|one| one.opened_at_ms.is_some_and(|at_ms| at_ms <= latest_ms));
        }
        if !self.id_pattern.is_empty() {
            let (all, pattern) = (std::mem::take(&mut listed.parts), self.id_pattern);
            listed.parts = compute(&origin.share(), move || matching(all, &pattern)).await?;
        }
        let mut transactions = listed.parts;
        transactions.sort_by(|a, b| a.transactional_id.cmp(&b.transactional_id));
        transactions.dedup_by(|a, b| a.transactional_id == b.transactional_id);
        Ok(internal::ListTransactionsResponse { transactions })
    }
}

pub(crate) struct TransactionQuery {
    progress: Arc<Progress>,
    /// A cluster can have a million idle ids.
    skips_idle: bool,
}

impl Listing for internal::TransactionSummary {
    type Request = internal::ListTransactionsRequest;
    type Source = TransactionQuery;

    fn request(query: &TransactionQuery) -> Self::Request {
        internal::ListTransactionsRequest {
            skips_idle: query.skips_idle,
            ..Default::default()
        }
    }

    fn led(node: &Node, query: &TransactionQuery, coordinator: &Coordinator) -> Option<Vec<Self>> {
        let metadata = node.state();
        Some(coordinator.look(|state| {
            let summarise = |(id, known)| summary(&metadata, &query.progress, id, known);
            if query.skips_idle {
                state.transactions().unfinished().map(summarise).collect()
            } else {
                state.transactions().all().map(summarise).collect()
            }
        }))
    }

    fn read(response: Response<internal::ListTransactionsResponse>) -> Listed<Self> {
        Listed::read(response, |response| response.transactions)
    }
}

/// A transaction blocks the readers of its topics and the members of its groups, so they and the owners see it too.
pub(super) fn is_visible(
    node: &Node,
    origin: &Origin,
    summary: &internal::TransactionSummary,
) -> bool {
    node.sees(origin, Resource::Transaction(&summary.transactional_id))
        || may_for_any_participant(node, origin, AccessAction::Consume, summary)
        || may_for_any_participant(node, origin, AccessAction::Delete, summary)
}

pub(super) fn may_for_any_participant(
    node: &Node,
    origin: &Origin,
    action: AccessAction,
    summary: &internal::TransactionSummary,
) -> bool {
    let topics = summary.topics.iter().map(|topic| Resource::Topic(topic));
    let groups = summary.group_ids.iter().map(|group| Resource::Group(group));
    topics
        .chain(groups)
        .any(|participant| node.may(origin.caller(), action, participant))
}

pub(super) fn hide_participants(
    node: &Node,
    origin: &Origin,
    summary: &mut internal::TransactionSummary,
) {
    summary
        .topics
        .retain(|topic| node.sees(origin, Resource::Topic(topic)));
    summary
        .group_ids
        .retain(|group| node.sees(origin, Resource::Group(group)));
}

fn matching(
    all: Vec<internal::TransactionSummary>,
    pattern: &str,
) -> Result<Vec<internal::TransactionSummary>, ApiError> {
    let invalid = |reason: String| {
        let message = format!("the pattern for transactional ids is invalid: {reason}");
        ApiError::new(ErrorCode::InvalidArgument, message)
    };
    if pattern.len() > KAFKA_PATTERN_BYTES_MAX {
        return Err(invalid(format!(
            "it has more than {KAFKA_PATTERN_BYTES_MAX} bytes"
        )));
    }
    let (compiled, mut found) = (matcher(pattern).map_err(invalid)?, Vec::new());
    for one in all {
        refuse_when_abandoned()?;
        if compiled.is_match(&unescape(&one.transactional_id)) {
            found.push(one);
        }
    }
    Ok(found)
}

/// A transaction whose markers are all stored is shown as ended, even before its `Finish`.
pub(super) fn summary(
    metadata: &MetadataState,
    progress: &Progress,
    id: &TransactionalId,
    known: &Transactional,
) -> internal::TransactionSummary {
    let (state, unfinished) = match &known.phase {
        TransactionPhase::Open(open) => (TransactionState::Open, Some(open)),
        TransactionPhase::Ending(ending, marker) if !progress.is_marked(marker.number) => {
            match marker.verdict {
                Verdict::Commit => (TransactionState::Committing, Some(ending)),
                Verdict::Abort => (TransactionState::Aborting, Some(ending)),
            }
        }
        TransactionPhase::Idle | TransactionPhase::Ending(..) => match known.last_verdict() {
            None => (TransactionState::Empty, None),
            Some(Verdict::Commit) => (TransactionState::Committed, None),
            Some(Verdict::Abort) => (TransactionState::Aborted, None),
        },
    };
    let partitions = unfinished.iter().flat_map(|it| &it.participants.partitions);
    let topics: BTreeSet<_> = partitions.map(|partition| partition.topic).collect();
    let topics = topics.into_iter().filter_map(|id| metadata.topic(id));
    let groups = unfinished.iter().flat_map(|it| &it.participants.groups);
    internal::TransactionSummary {
        group_ids: groups.map(ToString::to_string).collect(),
        topics: topics.map(|topic| topic.name.to_string()).collect(),
        transactional_id: id.to_string(),
        producer: Some(producer_message(known.producer)),
        state: state.into(),
        timeout_ms: known.timeout_ms,
        opened_at_ms: unfinished.map(|it| it.opened_at.as_millis()),
        number: unfinished.map(|it| it.number.get()),
    }
}

pub(super) fn producer_message(producer: Producer) -> internal::TransactionProducer {
    internal::TransactionProducer {
        id: producer.id.get(),
        epoch: producer.epoch.get().into(),
    }
}
