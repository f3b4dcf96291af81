//! Handles one record of an inbox, and writes its reply or its dead letter.

use std::sync::Arc;
use std::time::Duration;

use flotilla_client::{ClientError, ConsumerRecord, Inbox, InboxMessage, ServiceReply};
use flotilla_types::ErrorChain;
use flotilla_types::limits::RECORD_BYTES_DEFAULT;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::attempts::{Outcome, try_message};
use crate::instance::Instance;
use crate::{Message, Recipient, ServiceError};

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// One record, and what its handling needs.
pub(super) struct Work {
    pub(super) instance: Arc<Instance>,
    pub(super) inbox: Arc<Inbox>,
    pub(super) record: ConsumerRecord,
    /// Cancelled when the partition is lost, or the instance becomes unhealthy.
    pub(super) lost: CancellationToken,
    /// Cancelled with `lost`, and when the service stops.
    pub(super) interrupt: CancellationToken,
    /// Cancelled when the instance becomes unhealthy.
    pub(super) healthy: CancellationToken,
}

impl Work {
    /// `None` if the record is left for the next owner of its partition.
    pub(super) async fn run(self, read: Result<InboxMessage, ClientError>) -> Option<()> {
        if self.lost.is_cancelled() {
            return None;
        }
        match read {
            Ok(InboxMessage {
                message,
                request: Some((correlation_id, deadline)),
                ..
            }) => {
                self.handle_request(message, &correlation_id, deadline)
                    .await
            }
            Ok(InboxMessage { message, .. }) => {
                match try_message(&self.instance, &message, &self.healthy, &self.interrupt).await {
                    Outcome::Handled => Some(()),
                    Outcome::Failed { reason, attempts } => {
                        self.dead_letter(Some(message), &reason, attempts).await
                    }
                    Outcome::Interrupted => None,
                }
            }
            Err(error) => {
                self.dead_letter(
                    None,
                    &format!("the record is not a message for a service: {error}"),
                    0,
                )
                .await
            }
        }
    }

    async fn handle_request(
        &self,
        request: Message,
        correlation_id: &str,
        deadline: Instant,
    ) -> Option<()> {
        let is_for_any = request.recipient == Recipient::AnyInstance;
        let result = self
            .instance
            .handle_request(request, deadline)
            .await
            .and_then(|payload| match payload.len() {
                ..=RECORD_BYTES_DEFAULT => Ok(payload),
                bytes => Err(ServiceError::new(
                    ServiceError::INTERNAL,
                    format!("the reply has {bytes} bytes, and 1 MiB is allowed"),
                )),
            });
        // A failure that comes after the instance has turned out unhealthy is not the result: another instance replies.
        if result.is_err() && is_for_any && self.healthy.is_cancelled() {
            return None;
        }
        let reply = ServiceReply {
            instance: self.instance.context.instance_id().clone(),
            result,
        };
        if deadline > Instant::now()
            && let Err(error) = self
                .inbox
                .reply((self.record.partition, correlation_id), reply, deadline)
                .await
        {
            warn!(error = %ErrorChain(&error), "cannot send a reply");
        }
        Some(())
    }

    /// Tries until the letter is stored, because the message would otherwise be lost.
    async fn dead_letter(
        &self,
        message: Option<Message>,
        reason: &str,
        attempts: u32,
    ) -> Option<()> {
        while let Err(error) = self.inbox.dead_letter(&self.record, reason, attempts).await {
            warn!(error = %ErrorChain(&error), "cannot store a dead letter: trying again");
            self.interrupt
                .run_until_cancelled(sleep(RETRY_DELAY))
                .await?;
        }
        let (from, message_id) = message.map_or((None, None), |message| (message.from, message.id));
        warn!(
            message_id,
            reason, attempts, "a message is now a dead letter"
        );
        let context = &self.instance.context;
        context
            .router
            .meters
            .on_dead_letter(from, context.service_type());
        Some(())
    }
}
