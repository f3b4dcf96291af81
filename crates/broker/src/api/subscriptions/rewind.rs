//! Checks rewinds and cancellations before they are stored.

use flotilla_protocol::v1::subscription_request::Kind;
use flotilla_protocol::v1::subscription_request::rewind::To;
use flotilla_protocol::{ApiError, OffsetSpec, v1};
use flotilla_state::metadata::FormatLevel;
use flotilla_types::{ErrorCode, WorkName};

use super::{read_work, work_id};
use crate::api::records::list_offsets;
use crate::api::stored_work::is_redrive;
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;

/// The clock of a client can be ahead.
const CLOCK_DIFFERENCE_MS: i64 = 60_000;

/// Nodes of the first release would ignore a skip or a cancellation.
const LATER_REQUESTS_LEVEL: FormatLevel = FormatLevel::new(2);

pub(super) async fn check_level(
    node: &Node,
    request: &v1::SubscriptionRequest,
) -> Result<(), ApiError> {
    let feature = match &request.kind {
        Some(Kind::Skip(_)) => "skipping messages",
        Some(Kind::CancelRedrives(_)) => "canceling a redrive",
        Some(Kind::Redrive(redrive)) => {
            return node.require_level_of_filter(&redrive.filter).await;
        }
        _ => return Ok(()),
    };
    let required = node.require_level(LATER_REQUESTS_LEVEL, feature).await;
    // Clients would retry the original error until their deadline.
    required.map_err(|error| errors::invalid(error.message))
}

/// Fails if there is no redrive to cancel.
pub(super) async fn check_cancellation(node: &Node, name: &WorkName) -> Result<(), ApiError> {
    node.catch_up().await?;
    let state = node.state();
    let work = state.work().get(&work_id(name.clone()));
    if work.is_some_and(|work| !work.requests.values().any(|text| is_redrive(text))) {
        let message = format!("subscription {name} has no redrive to cancel");
        return Err(errors::invalid(message));
    }
    Ok(())
}

/// Fails if the target is not in the log. The node that delivers can only ignore it.
pub(crate) async fn check_rewind(
    node: &Node,
    name: &WorkName,
    request: &v1::SubscriptionRequest,
    origin: &Origin,
) -> Result<(), ApiError> {
    let Some(Kind::Rewind(rewind) | Kind::Skip(rewind)) = &request.kind else {
        return Ok(());
    };
    node.catch_up().await?;
    let state = node.state();
    let Some(work) = state.work().get(&work_id(name.clone())) else {
        // The metadata group refuses the request.
        return Ok(());
    };
    let (source, _) = read_work(work)?;
    if state.topic_named(&source.topic).is_none() {
        let topic = &source.topic;
        let message =
            format!("topic {topic} was deleted, so its messages cannot be delivered again");
        return Err(ApiError::new(ErrorCode::UnknownTopic, message));
    }
    let offsets = match &rewind.to {
        Some(To::Offsets(offsets)) => &offsets.offsets,
        Some(To::TimestampMs(at)) if *at > node.now().as_millis() + CLOCK_DIFFERENCE_MS => {
            return Err(errors::invalid(
                "the time is in the future: a subscription can move up to the present",
            ));
        }
        Some(To::TimestampMs(_)) | None => return Ok(()),
    };
    let ends = v1::ListOffsetsRequest {
        topic: source.topic.to_string(),
        partitions: offsets.keys().copied().collect(),
        spec: Some(OffsetSpec::Latest.into()),
        after_deletion: false,
        without_waiting: false,
        available_only: false,
        isolation: v1::IsolationLevel::Committed.into(),
    };
    node.refuse_when_stopping()?;
    for end in list_offsets(node, ends, origin).await? {
        if let Some(error) = end.error {
            return Err(error.into());
        }
        let (partition, end) = (end.partition, end.offset.unwrap_or_default());
        if offsets.get(&partition).is_some_and(|offset| *offset > end) {
            let topic = &source.topic;
            let message = format!(
                "partition {partition} of {topic} ends at offset {end}: name an offset up to there"
            );
            return Err(ApiError::new(ErrorCode::OffsetOutOfRange, message));
        }
    }
    Ok(())
}
