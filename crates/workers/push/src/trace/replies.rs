//! Replies to questions about single messages, on the node that delivers.

use std::sync::Arc;

use bytes::Bytes;
use flotilla_client::admin::{
    AttemptOutcome, DeliveryState, DeliveryStepKind, DeliveryTrace, MessagePosition,
};
use flotilla_client::internal::trace_reply;
use flotilla_client::{
    Client, ClientError, ConsumerRecord, FetchOptions, JobOwnership, OffsetSpec,
};
use flotilla_selection::{Decider, Decision, Rules};
use flotilla_worker::{Clock, receive_questions, spawn_child};
use tokio::sync::{mpsc, oneshot};

use super::entry::Block;
use super::log::{History, read};
use super::recorder::Recorder;
use super::state::StateQuestion;
use crate::progress::{MessagePlace, Origin, Source};

const QUESTIONS_MAX: usize = 16;

pub(crate) struct Replies {
    pub(crate) ownership: Arc<JobOwnership>,
    /// Client with the identity of the node.
    pub(crate) node_client: Client,
    /// Client with the identity of the subscription's owner.
    pub(crate) client: Client,
    pub(crate) decider: Decider,
    pub(crate) clock: Clock,
    pub(crate) recorder: Recorder,
    pub(crate) states: mpsc::Sender<StateQuestion>,
}

impl Replies {
    /// Replies until it is dropped.
    pub(crate) async fn run(self) {
        let (sender, mut questions) = mpsc::channel(QUESTIONS_MAX);
        let receiving = receive_questions(Arc::clone(&self.ownership), sender);
        let replying = async {
            while let Some(question) = questions.recv().await {
                let reply = match MessagePosition::from_question(&question.question) {
                    Some(message) => self.trace(message).await,
                    None => Ok(Bytes::new()),
                };
                let replied = match reply {
                    Ok(reply) => self.ownership.answer(&question, reply).await,
                    Err(error) => Err(error),
                };
                if let Err(error) = replied {
                    tracing::debug!(%error, "a question about a message was not answered");
                }
            }
        };
        tokio::join!(receiving, replying);
    }

    async fn trace(&self, message: MessagePosition) -> Result<Bytes, ClientError> {
        let subscription = self.recorder.subscription().clone();
        let reading = read(
            self.node_client.clone(),
            subscription,
            message.clone(),
            (self.clock)(),
        );
        // On another thread, because the deliveries must not wait for it.
        let reading = spawn_child(reading);
        let mut history = match reading.await {
            Ok(history) => history?,
            Err(_) => History::default(),
        };
        let block = Block::of(message.source.clone(), message.offset);
        for entry in self.recorder.recent(&block) {
            history.add(&message, entry);
        }
        history.sort();
        let (state, rules) = self.state(&message, &history).await;
        let filtered = if state == DeliveryState::Finished && history.expired_before.is_none() {
            self.unselected(&message, &rules).await
        } else {
            None
        };
        let trace = DeliveryTrace {
            state: if filtered.is_some() {
                DeliveryState::Filtered
            } else {
                state
            },
            steps: history.steps,
            expired_before: history.expired_before,
            unrecorded_steps: history.lost,
        };
        Ok(trace_reply(&trace, filtered.flatten()))
    }

    async fn state(&self, message: &MessagePosition, history: &History) -> (DeliveryState, Rules) {
        let mut steps = history.steps.iter().rev();
        let letter = steps.find_map(|step| match step.kind {
            DeliveryStepKind::DeadLetter {
                partition, offset, ..
            } => Some(MessagePlace {
                source: Source {
                    origin: Origin::DeadLetters,
                    partition,
                },
                offset,
            }),
            DeliveryStepKind::Attempt { .. } => None,
        });
        let (sender, receiver) = oneshot::channel();
        let question = StateQuestion {
            message: message.clone(),
            letter,
            sender,
        };
        // Fails only while the delivery ends.
        let _ = self.states.send(question).await;
        let (state, rules) = receiver
            .await
            .unwrap_or_else(|_| (DeliveryState::Finished, Rules::default()));
        (refined(state, history), rules)
    }

    /// Present if the filter does not select the message, with its error if that is the reason. Filtered messages are not
    /// recorded, because there can be many.
    async fn unselected(&self, message: &MessagePosition, rules: &Rules) -> Option<Option<String>> {
        rules.filter.as_ref()?;
        let record = Arc::new(self.fetch(message).await?);
        let decisions = self
            .decider
            .decide_first(rules, std::slice::from_ref(&record))
            .await;
        match decisions.ok()?.pop()? {
            Decision::Unselected => Some(None),
            Decision::Undecided(error) => Some(Some(error)),
            _ => None,
        }
    }

    async fn fetch(&self, message: &MessagePosition) -> Option<ConsumerRecord> {
        let (source, start) = (&message.source, OffsetSpec::Offset(message.offset));
        let options = FetchOptions {
            records_max: 1,
            ..FetchOptions::new(source.topic.clone(), source.partition, start)
        };
        let fetched = self.client.fetch(options).await.ok()?;
        let mut records = fetched.records.into_iter();
        records.find(|record| record.offset == message.offset)
    }
}

/// The ledger knows that a message is finished, and the last step how.
fn refined(state: DeliveryState, history: &History) -> DeliveryState {
    if !matches!(
        state,
        DeliveryState::Finished | DeliveryState::NotSubscribed
    ) {
        return state;
    }
    match history.steps.last().map(|step| &step.kind) {
        Some(DeliveryStepKind::DeadLetter { .. }) => DeliveryState::DeadLettered,
        Some(DeliveryStepKind::Attempt { outcome, .. }) => match outcome {
            AttemptOutcome::Acknowledged => DeliveryState::Delivered,
            AttemptOutcome::DeadLetter => DeliveryState::DeadLettered,
            // The next steps were not recorded.
            AttemptOutcome::Retry { .. } => state,
        },
        None => state,
    }
}
