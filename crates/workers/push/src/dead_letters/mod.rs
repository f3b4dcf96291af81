//! Writes messages to the dead-letter topic: those that the endpoint has rejected permanently, and those that are
//! about to expire.

pub(crate) mod dead_letter;

use std::sync::Arc;
use std::time::Duration;

use flotilla_client::admin::DeliveryStepKind;
use flotilla_client::{
    Client, ClientError, ErrorCode, ErrorReason, Publication, Published, TopicName,
};
use flotilla_types::ErrorChain;
use flotilla_types::limits::RECORD_BYTES_MAX;
use flotilla_worker::Tasks;
use tokio::time::sleep;

use crate::backlog::{Backlog, Message, Operation};
use crate::context::Context;
use crate::endpoint::Ended;
use crate::progress::OpenMessage;
use crate::report::Report;
use crate::trace::Recorder;

/// Expiring messages are not read while more dead letters than this are being written.
const LETTERS_MAX: usize = 100;
/// Delay before a dead letter is written again after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(1);

pub(crate) struct DeadLetters {
    context: Arc<Context>,
    recorder: Recorder,
    tasks: Tasks<Written>,
    /// Number of letters in `tasks`.
    pending_count: usize,
    /// Whether letters that keep their order are being written.
    is_writing_in_order: bool,
    /// Why the latest write has failed.
    failure: Option<String>,
}

/// The result of one write.
pub(crate) struct Written {
    results: Vec<(Letter, Result<Published, ClientError>)>,
    is_in_order: bool,
}

/// A dead letter that is being written.
pub(crate) struct Letter {
    operation: Operation,
    publication: Publication,
    message: Message,
    reason: String,
    /// How often the topic has refused it.
    refusals: u32,
}

impl DeadLetters {
    pub(crate) fn new(context: Arc<Context>, recorder: Recorder) -> Self {
        Self {
            context,
            recorder,
            tasks: Tasks::new(),
            pending_count: 0,
            is_writing_in_order: false,
            failure: None,
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.tasks.is_empty()
    }

    /// Why messages cannot be finished, while that is so.
    pub(crate) fn failure(&self) -> Option<&str> {
        self.failure.as_deref().filter(|_| !self.is_idle())
    }

    /// Whether so many dead letters are being written that expiring messages have to wait.
    pub(crate) fn is_behind(&self) -> bool {
        self.pending_count > LETTERS_MAX
    }

    /// Whether further letters for [`write_in_order`](Self::write_in_order) could overtake earlier ones.
    pub(crate) fn is_writing_in_order(&self) -> bool {
        self.is_writing_in_order
    }

    /// Writes a dead letter. The message is done only after the dead letter is stored.
    pub(crate) fn write(
        &mut self,
        operation: Operation,
        open: OpenMessage,
        message: &Message,
        ended: &Ended,
    ) {
        let letter = self.prepare(operation, open, message, ended);
        self.pending_count += 1;
        self.tasks
            .spawn(send(Arc::clone(&self.context), vec![letter]));
    }

    /// Writes several dead letters, so that a redrive finds those of a key in this order.
    pub(crate) fn write_in_order(&mut self, letters: Vec<Letter>) {
        if letters.is_empty() {
            return;
        }
        self.pending_count += letters.len();
        self.is_writing_in_order = true;
        let context = Arc::clone(&self.context);
        self.tasks.spawn(async move {
            Written {
                is_in_order: true,
                ..send(context, letters).await
            }
        });
    }

    pub(crate) fn prepare(
        &self,
        operation: Operation,
        open: OpenMessage,
        message: &Message,
        ended: &Ended,
    ) -> Letter {
        let (topic, now) = (&self.context.dead_letters, self.context.now());
        let (place, record) = (operation.place(), &message.record);
        let letter = dead_letter::write(topic, record, message.redrives, open, ended, now);
        let letter = dead_letter::with_id_suffix(letter, message.id_suffix);
        // The id prevents a duplicate dead letter if a successor repeats the last attempt.
        let id = format!(
            "{:?}/{}/{}/{}/{}",
            place.source.origin,
            place.source.partition,
            place.offset,
            record.timestamp.as_millis(),
            open.first_attempt_ms
        );
        Letter {
            operation,
            publication: Publication::new(letter).message_id(&id),
            message: message.clone(),
            reason: ended.reason(),
            refusals: 0,
        }
    }

    /// The next result, or `None` if nothing is being written. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<Written> {
        self.tasks.join_next().await
    }

    /// Returns the operations whose dead letters are stored. Writes the others again, unless they were superseded.
    pub(crate) fn on_written(
        &mut self,
        written: Written,
        backlog: &Backlog,
        report: &mut Report,
    ) -> Vec<Operation> {
        self.pending_count -= written.results.len();
        self.is_writing_in_order &= !written.is_in_order;
        let mut operations = Vec::new();
        let mut failed = Vec::new();
        for (letter, stored) in written.results {
            match stored {
                Ok(stored) => {
                    self.failure = None;
                    report.note_dead_letter();
                    operations.push(letter.operation);
                    self.record(letter, &stored);
                }
                Err(_) if !backlog.is_current(letter.operation) => {}
                Err(error) => failed.push((letter, error)),
            }
        }
        if let Some((_, error)) = failed.first() {
            self.note_failure(error);
            self.write_again(failed, written.is_in_order);
        }
        operations
    }

    fn note_failure(&mut self, error: &ClientError) {
        let topic = &self.context.dead_letters;
        let failure = match error.code() {
            ErrorCode::UnknownTopic => format!(
                "the dead-letter topic is missing, so failed messages wait: flotilla topic create {topic}"
            ),
            _ => format!("cannot write to {topic}: {}", ErrorChain(error)),
        };
        if self.failure.as_ref() != Some(&failure) {
            tracing::warn!(subscription = %self.context.subscription, failure, "trying again");
        }
        self.failure = Some(failure);
    }

    fn write_again(&mut self, failed: Vec<(Letter, ClientError)>, was_in_order: bool) {
        // A record that is refused for good must not keep later messages from being saved.
        let is_in_order = was_in_order
            && failed
                .iter()
                .any(|(_, error)| !error.code().concerns_a_record());
        self.is_writing_in_order |= is_in_order;
        let mut letters = Vec::new();
        let mut raises_limit = false;
        for (mut letter, error) in failed {
            // A shorter record does not help if the schema of the topic refuses it.
            if error.code().concerns_a_record() && error.code() != ErrorCode::RecordInvalid {
                letter.refusals += 1;
                dead_letter::shorten(&mut letter.publication, letter.refusals);
                raises_limit |= letter.refusals == 1;
            }
            letters.push(letter);
        }
        self.pending_count += letters.len();
        let context = Arc::clone(&self.context);
        self.tasks.spawn(async move {
            if raises_limit {
                raise_limit(&context.node_client, &context.dead_letters).await;
            }
            sleep(RETRY_DELAY).await;
            Written {
                is_in_order,
                ..send(context, letters).await
            }
        });
    }

    /// Adds a dead letter to the trace of its message.
    fn record(&self, letter: Letter, stored: &Published) {
        let kind = DeliveryStepKind::DeadLetter {
            partition: stored.partition,
            offset: stored.offset,
            reason: letter.reason,
        };
        let (place, record) = (letter.operation.place(), &letter.message.record);
        self.recorder.note(place, record, self.context.now(), kind);
    }
}

/// The limit of the source may have been raised since the dead-letter topic was created.
async fn raise_limit(client: &Client, topic: &TopicName) {
    let set = [("max_record_bytes".to_owned(), RECORD_BYTES_MAX.to_string())];
    let admin = client.admin();
    if let Err(error) = admin.alter_topic(topic, set.into(), Vec::new()).await {
        tracing::warn!(%topic, %error, "cannot raise the size limit of a dead-letter topic");
    }
}

async fn send(context: Arc<Context>, letters: Vec<Letter>) -> Written {
    context.wait_for_access().await;
    // The write is repeated anyway, and the state names a full disk or quota meanwhile.
    let client = context.node_client.with_full_disk_limit(Duration::ZERO);
    let publications = letters.iter().map(|letter| letter.publication.clone());
    let publications: Vec<_> = publications.collect();
    let published = client.publish(publications).await;
    let mut results: Vec<_> = letters.into_iter().zip(published).collect();
    // The messages may expire before there is room for their ids, and a rare duplicate is better than a loss.
    let mut without_ids = Vec::new();
    let mut refused = Vec::new();
    for (letter, result) in &mut results {
        if matches!(&*result, Err(error) if error.reason() == Some(ErrorReason::MessageIdsFull)) {
            without_ids.push(Publication::new(letter.publication.record.clone()));
            refused.push(result);
        }
    }
    let repeated = client.publish(without_ids).await;
    for (result, repeated) in refused.into_iter().zip(repeated) {
        *result = repeated;
    }
    Written {
        results,
        is_in_order: false,
    }
}
