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
    /// Why the latest write has failed.
    failure: Option<String>,
}

/// The result of one write.
pub(crate) struct Written {
    letter: Letter,
    stored: Result<Option<Published>, ClientError>,
}

/// A dead letter that is being written.
struct Letter {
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
        self.tasks.len() > LETTERS_MAX
    }

    /// Writes a dead letter. The message is done only after the dead letter is stored.
    pub(crate) fn write(
        &mut self,
        operation: Operation,
        open: OpenMessage,
        message: &Message,
        ended: &Ended,
    ) {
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
        let letter = Letter {
            operation,
            publication: Publication::new(letter).message_id(&id),
            message: message.clone(),
            reason: ended.reason(),
            refusals: 0,
        };
        self.tasks.spawn(send(Arc::clone(&self.context), letter));
    }

    /// The next result, or `None` if nothing is being written. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<Written> {
        self.tasks.join_next().await
    }

    /// Returns the operation if its dead letter is stored. Otherwise writes it again, unless it was superseded.
    pub(crate) fn on_written(
        &mut self,
        written: Written,
        backlog: &Backlog,
        report: &mut Report,
    ) -> Option<Operation> {
        let Written { letter, stored } = written;
        let operation = letter.operation;
        match stored {
            Ok(stored) => {
                self.failure = None;
                report.note_dead_letter();
                if let Some(stored) = stored {
                    self.record(letter, &stored);
                }
                Some(operation)
            }
            Err(_) if !backlog.is_current(operation) => None,
            Err(error) => {
                self.note_failure(&error);
                self.write_again(letter, error.code());
                None
            }
        }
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

    fn write_again(&mut self, mut letter: Letter, code: ErrorCode) {
        // A shorter record does not help if the schema of the topic refuses it.
        let is_refused = code.concerns_a_record() && code != ErrorCode::RecordInvalid;
        if is_refused {
            letter.refusals += 1;
            dead_letter::shorten(&mut letter.publication, letter.refusals);
        }
        let raises_limit = is_refused && letter.refusals == 1;
        let context = Arc::clone(&self.context);
        self.tasks.spawn(async move {
            if raises_limit {
                raise_limit(&context.node_client, &context.dead_letters).await;
            }
            sleep(RETRY_DELAY).await;
            send(context, letter).await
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

async fn send(context: Arc<Context>, letter: Letter) -> Written {
    context.wait_for_access().await;
    // The write is repeated anyway, and the state names a full disk or quota meanwhile.
    let client = context.node_client.with_full_disk_limit(Duration::ZERO);
    let mut published = client.publish(vec![letter.publication.clone()]).await.pop();
    if matches!(&published, Some(Err(error)) if error.reason() == Some(ErrorReason::MessageIdsFull))
    {
        // The message may expire before there is room, and a rare duplicate is better than a loss.
        let without_id = Publication::new(letter.publication.record.clone());
        published = client.publish(vec![without_id]).await.pop();
    }
    let stored = published.transpose();
    Written { letter, stored }
}
