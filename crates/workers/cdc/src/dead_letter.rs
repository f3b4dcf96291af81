//! Changes that cannot be written to their topic.

use flotilla_cdc_config::OnError;
use flotilla_client::admin::NewTopic;
use flotilla_client::{Client, ErrorCode, Producer, ProducerConfig, ProducerRecord, TopicName};

use crate::access::TopicAccess;

/// Additional size of a dead letter, for the cause of the failure.
const REASON_BYTES_MAX: usize = 4 << 10;
/// The value of a record that is too large for a dead letter is cut.
const VALUE_BYTES_MAX: usize = 512 << 10;

pub(crate) struct DeadLetters {
    access: TopicAccess,
    producer: Producer,
    /// `None` if the connector stops at the first change that cannot be written.
    topic: Option<TopicName>,
}

impl DeadLetters {
    pub(crate) fn new(
        client: &Client,
        access: &TopicAccess,
        on_error: &OnError,
    ) -> Result<Self, String> {
        let topic = match on_error {
            OnError::Stop => None,
            OnError::DeadLetter { topic } => {
                Some(TopicName::parse(topic).map_err(|error| error.to_string())?)
            }
        };
        let producer = client.producer(ProducerConfig::default());
        Ok(Self {
            producer: producer.map_err(|error| error.to_string())?,
            access: access.for_dead_letters(),
            topic,
        })
    }

    /// Writes the records with the reason for the refusal. Returns why that is not possible.
    pub(crate) async fn store(
        &self,
        records: &[ProducerRecord],
        reason: &str,
    ) -> Result<(), String> {
        let Some(topic) = &self.topic else {
            return Err(format!(
                "a change cannot be written, and errors.tolerance is none: {reason}"
            ));
        };
        let allowed = self.access.require_publish(topic).await;
        allowed.map_err(|error| format!("cannot write a dead letter: {error}"))?;
        let mut reason = reason.to_owned();
        reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
        for record in records {
            let mut letter = record.clone();
            letter.topic = topic.clone();
            letter.partition = None;
            letter.value = record
                .value
                .as_ref()
                .map(|value| value.slice(..value.len().min(VALUE_BYTES_MAX)));
            let letter = letter
                .header("error", reason.clone())
                .header("topic", record.topic.to_string());
            self.send(letter).await?;
        }
        tracing::warn!(%topic, reason, "a change was written to the dead-letter topic");
        Ok(())
    }

    async fn send(&self, letter: ProducerRecord) -> Result<(), String> {
        let sent = async {
            self.producer.send(letter.clone()).await?.await?;
            Ok::<_, flotilla_client::ClientError>(())
        };
        let text =
            |error: flotilla_client::ClientError| format!("cannot write a dead letter: {error}");
        match sent.await {
            Err(error) if error.code() == ErrorCode::UnknownTopic => {
                let topic = NewTopic::new(letter.topic.clone()).partitions(1);
                match self.access.admin().create_topic(topic).await {
                    Err(error) if error.code() != ErrorCode::TopicExists => {
                        return Err(text(error));
                    }
                    _ => {}
                }
                let sent = self.producer.send(letter).await.map_err(text)?;
                sent.await.map(drop).map_err(text)
            }
            sent => sent.map_err(text),
        }
    }
}
