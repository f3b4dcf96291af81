//! Subscriptions, their delivery attempts, and the results of test messages.

use std::collections::BTreeMap;

use flotilla_client::WorkName;
use flotilla_client::admin::{
    DeliveryAttempt, DetailedSubscription, QueueProblem, SubscriptionState, TestResult, WorkOwner,
};
use flotilla_selection::Trial;
use serde::ser::SerializeStruct;
use serde::{Serialize, Serializer};
use utoipa::ToSchema;

use crate::RequestOutcomeBody;
use crate::filters::{FilterFailureBody, FilterTrialBody, MessageTotalsBody};

/// A subscription with its configuration and its state.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Subscription, title = "SubscriptionBody")]
pub struct SubscriptionBody {
    name: String,
    topic: String,
    /// All keys of the subscription configuration with their values. A queue has only those with an effect in it.
    config: BTreeMap<String, String>,
    /// The principal with whose rights the messages are read.
    creator: String,
    /// The same principal, or `administrators`.
    owner: String,
    created_at: Option<String>,
    /// The same as `name`.
    subscription: String,
    /// `starting`, `delivering`, `paused`, `breaker-open` or `failing`.
    state: &'static str,
    /// More about the state, such as the reason why the node cannot deliver. It can be empty.
    detail: String,
    /// Node that delivers the messages. This field and the following ones are null while no node delivers.
    node: Option<u64>,
    /// Number of messages that are neither delivered nor dead-lettered. null if unknown.
    lag_messages: Option<u64>,
    /// Age of the oldest of these messages.
    lag_seconds: Option<f64>,
    /// False if not all partitions were measured recently. The numbers of messages can then be too low.
    lag_is_complete: bool,
    /// Messages of a queue that wait for a worker, or were not read yet. This field and the next four are null for a
    /// subscription with an endpoint, and while they are unknown.
    due_messages: Option<u64>,
    /// Messages of a queue that wait for the time of their next attempt.
    delayed_messages: Option<u64>,
    /// Messages of a queue that wait for an earlier message, because of `ordering` or the limit of unfinished messages.
    blocked_messages: Option<u64>,
    /// Messages that the workers of a queue hold.
    leased_messages: Option<u64>,
    /// `leases-expire`, `no-workers` or `stalled`, if a queue has a problem. `detail` explains it.
    problem: Option<&'static str>,
    /// Time until there is no lag at the present speed. null if the lag does not fall.
    caught_up_in_seconds: Option<f64>,
    waiting_for_retry: Option<u64>,
    in_flight: Option<u32>,
    /// Number of delivered messages since the node took over the subscription. `refused` and `dead_lettered` count
    /// from then too.
    delivered: Option<u64>,
    refused: Option<u64>,
    dead_lettered: Option<u64>,
    /// Number of messages that redrives leave in the dead-letter topic, because they were redriven more than
    /// `max_redrives` times or are from another topic.
    held_dead_letters: Option<u64>,
    /// The latest attempt is the first.
    last_attempts: Vec<AttemptBody>,
    /// Of the latest rewinds and redrives.
    outcomes: Vec<RequestOutcomeBody>,
    /// Numbers of the rewinds and redrives that are not carried out yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required = true, value_type = Vec<u64>)]
    open_requests: Option<Vec<u64>>,
    /// null while no node reports them.
    totals: Option<MessageTotalsBody>,
    /// The latest failure of the present filter.
    filter_failure: Option<FilterFailureBody>,
    /// Number of keys that begin like encoded ones, but were passed on unchanged, since the node took over.
    undecoded_keys: Option<u64>,
    /// Only in the response to a call that sets the filter or `decode`.
    #[serde(skip_serializing_if = "Option::is_none")]
    filter_trial: Option<FilterTrialBody>,
}

/// One request to the endpoint.
#[derive(Debug, Serialize, ToSchema)]
struct AttemptBody {
    partition: u32,
    offset: u64,
    #[schema(minimum = 1)]
    attempt: u32,
    at: Option<String>,
    duration_ms: u64,
    /// HTTP status, or null if there was no response.
    status: Option<u16>,
    /// Why the attempt failed, or the beginning of the response.
    detail: String,
}

/// The fields of a subscription that `flotilla subscription lag` prints.
#[derive(Debug)]
pub struct SubscriptionLagBody(SubscriptionBody);

/// The response of an endpoint to a test message.
#[derive(Debug, Serialize, ToSchema)]
pub struct TestBody {
    subscription: String,
    /// Whether the endpoint has accepted the message, with a status 2xx.
    accepted: bool,
    /// HTTP status, or null if there was no response.
    status: Option<u16>,
    duration_ms: u64,
    /// The beginning of the response, or why there was none.
    detail: String,
}

impl SubscriptionBody {
    /// The command line prints no `open_requests`.
    pub fn for_cli(subscription: impl Into<Self>) -> Self {
        Self {
            open_requests: None,
            ..subscription.into()
        }
    }

    #[must_use]
    pub fn with_trial(self, trial: Option<&Trial>) -> Self {
        let filter_trial = trial.map(FilterTrialBody::from);
        Self {
            filter_trial,
            ..self
        }
    }
}

impl From<&DetailedSubscription> for SubscriptionBody {
    fn from(detailed: &DetailedSubscription) -> Self {
        let subscription = &detailed.work;
        let config = detailed.settings().effective_entries().into_iter();
        let requests = &detailed.details.requests;
        let mut open = requests.cancellations.clone();
        open.extend(subscription.requests.keys());
        let backlog = detailed.details.backlog;
        let selection = &detailed.details.selection;
        let state = subscription.state.as_ref();
        let attempts = state.map_or(&[][..], |state| &state.last_attempts);
        let seconds = |time: std::time::Duration| time.as_secs_f64();
        Self {
            name: subscription.name.to_string(),
            topic: subscription.topic.to_string(),
            config: config.map(|(key, value)| (key.to_owned(), value)).collect(),
            creator: subscription.creator.clone(),
            owner: WorkOwner::name_of(&subscription.creator).to_owned(),
            created_at: subscription.created_at.to_rfc_3339(),
            subscription: subscription.name.to_string(),
            state: subscription_phase(state),
            detail: state.map_or_else(String::new, |state| state.detail.clone()),
            node: state.map(|state| state.node.get()),
            lag_messages: backlog.lag_messages,
            lag_seconds: backlog.lag.map(seconds),
            lag_is_complete: backlog.is_complete,
            due_messages: backlog.queue.and_then(|queue| queue.due),
            delayed_messages: backlog.queue.map(|queue| queue.delayed),
            blocked_messages: backlog.queue.map(|queue| queue.blocked),
            leased_messages: backlog.queue.map(|queue| queue.leased),
            problem: backlog
                .queue
                .and_then(|queue| queue.problem)
                .map(QueueProblem::as_str),
            caught_up_in_seconds: state.and_then(|state| state.caught_up_in).map(seconds),
            waiting_for_retry: state.map(|state| state.waiting_for_retry),
            in_flight: state.map(|state| state.in_flight),
            delivered: state.map(|state| state.delivered),
            refused: state.map(|state| state.refused),
            dead_lettered: state.map(|state| state.dead_lettered),
            held_dead_letters: state.map(|state| state.held_dead_letters),
            last_attempts: attempts.iter().map(AttemptBody::from).collect(),
            outcomes: (requests.outcomes.iter())
                .map(|(request, outcome)| RequestOutcomeBody::new(*request, *outcome))
                .collect(),
            open_requests: Some(open.into_iter().collect()),
            totals: selection.totals.map(MessageTotalsBody::from),
            filter_failure: selection
                .filter_failure
                .as_ref()
                .map(FilterFailureBody::from),
            undecoded_keys: selection.totals.map(|_| selection.undecoded_keys),
            filter_trial: None,
        }
    }
}

impl From<&DeliveryAttempt> for AttemptBody {
    fn from(attempt: &DeliveryAttempt) -> Self {
        Self {
            partition: attempt.partition.get(),
            offset: attempt.offset.get(),
            attempt: attempt.attempt,
            at: attempt.at.to_rfc_3339(),
            duration_ms: u64::try_from(attempt.duration.as_millis()).unwrap_or(u64::MAX),
            status: attempt.status,
            detail: attempt.detail.clone(),
        }
    }
}

impl From<&DetailedSubscription> for SubscriptionLagBody {
    fn from(subscription: &DetailedSubscription) -> Self {
        Self(subscription.into())
    }
}

impl Serialize for SubscriptionLagBody {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self(body) = self;
        let mut fields = serializer.serialize_struct("SubscriptionLagBody", 19)?;
        fields.serialize_field("subscription", &body.subscription)?;
        fields.serialize_field("state", &body.state)?;
        fields.serialize_field("detail", &body.detail)?;
        fields.serialize_field("node", &body.node)?;
        fields.serialize_field("lag_messages", &body.lag_messages)?;
        fields.serialize_field("lag_seconds", &body.lag_seconds)?;
        fields.serialize_field("caught_up_in_seconds", &body.caught_up_in_seconds)?;
        fields.serialize_field("waiting_for_retry", &body.waiting_for_retry)?;
        fields.serialize_field("in_flight", &body.in_flight)?;
        fields.serialize_field("delivered", &body.delivered)?;
        fields.serialize_field("refused", &body.refused)?;
        fields.serialize_field("dead_lettered", &body.dead_lettered)?;
        fields.serialize_field("held_dead_letters", &body.held_dead_letters)?;
        fields.serialize_field("lag_is_complete", &body.lag_is_complete)?;
        fields.serialize_field("due_messages", &body.due_messages)?;
        fields.serialize_field("delayed_messages", &body.delayed_messages)?;
        fields.serialize_field("blocked_messages", &body.blocked_messages)?;
        fields.serialize_field("leased_messages", &body.leased_messages)?;
        fields.serialize_field("problem", &body.problem)?;
        fields.end()
    }
}

impl TestBody {
    pub fn new(subscription: &WorkName, result: &TestResult) -> Self {
        Self {
            subscription: subscription.to_string(),
            accepted: result.is_success(),
            status: result.status,
            duration_ms: u64::try_from(result.duration.as_millis()).unwrap_or(u64::MAX),
            detail: result.detail.clone(),
        }
    }
}

/// The value of `state`.
pub fn subscription_phase(state: Option<&SubscriptionState>) -> &'static str {
    state.map_or("starting", |state| state.phase.as_str())
}
