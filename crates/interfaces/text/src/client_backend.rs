//! Executes the commands of the text protocol through the client of the caller.

use flotilla_ingress::{
    Allowance, AuthenticationError, CallerClient, Callers, MaxDelay, OwnedCredentials, Rate, Seat,
};
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::{
    ApiError, ClientError, ErrorCode, FetchOptions, NewTopic, Publication, StaleReads, TopicName,
};
use flotilla_net::RemoteCertificate;
use futures::FutureExt;

use crate::backend::{Receipt, TextBackend, TextFetch, TextFetched};
use crate::error::{TextCode, TextError};
use crate::response::TextRecord;

/// Maximum time that a `FETCH` waits for the quota on reads, and a `PUB` for the payment of its own record.
const QUOTA_WAIT_MAX: Duration = Duration::from_secs(10);
/// Commands start one after another, so a delay also stops the reading of the connection, and keeps their order.
const PUBLISH_DELAY: MaxDelay = MaxDelay {
    payment: QUOTA_WAIT_MAX,
    ..MaxDelay::UNLIMITED
};

/// The caller of a connection.
#[derive(Clone)]
pub struct TextCaller {
    credentials: OwnedCredentials,
    seat: Seat,
}

/// Authenticates the caller again for each command, because a token can expire.
pub struct ClientBackend {
    callers: Callers,
    keeps_records: Box<dyn Fn() -> bool + Send + Sync>,
}

impl TextCaller {
    fn new(credentials: OwnedCredentials) -> Self {
        let seat = Seat::default();
        Self { credentials, seat }
    }
}

impl ClientBackend {
    /// `keeps_records` tells whether the topics that `PUB` creates keep their records forever.
    pub fn new(callers: Callers, keeps_records: Box<dyn Fn() -> bool + Send + Sync>) -> Self {
        Self {
            callers,
            keeps_records,
        }
    }

    async fn enter(
        &self,
        caller: &TextCaller,
    ) -> Result<(Arc<CallerClient>, Allowance<'_>), ClientError> {
        let entered = self
            .callers
            .enter(caller.credentials.borrowed())
            .await
            .map_err(|refusal| match refusal {
                AuthenticationError::Starting => {
                    let message = "the node is starting: try again in a moment";
                    ApiError::new(ErrorCode::LeaderNotAvailable, message).into()
                }
                AuthenticationError::Refused(error) => error,
            })?;
        let allowance = self.callers.allowance(&entered.principal);
        Ok((entered, allowance.seat(&caller.seat)?))
    }
}

impl TextBackend for ClientBackend {
    type Caller = TextCaller;

    fn initial_caller(&self, certificate: &RemoteCertificate) -> TextCaller {
        TextCaller::new(OwnedCredentials {
            token: None,
            certificate: certificate.clone(),
        })
    }

    async fn authenticate(
        &self,
        previous: &TextCaller,
        token: String,
    ) -> Result<TextCaller, TextError> {
        let caller = TextCaller::new(OwnedCredentials {
            token: Some(token.into()),
            certificate: previous.credentials.certificate.only_address(),
        });
        match self.enter(&caller).await {
            Ok(_) => Ok(caller),
            Err(error) => {
                let code = TextCode::Broker(error.code());
                Err(TextError::new(code, error.to_string()))
            }
        }
    }

    async fn needs_token(&self, caller: &TextCaller) -> Option<bool> {
        match self.callers.enter(caller.credentials.borrowed()).await {
            Ok(_) => Some(false),
            Err(AuthenticationError::Refused(error)) => {
                Some(error.code() == ErrorCode::Unauthenticated)
            }
            Err(AuthenticationError::Starting) => None,
        }
    }

    async fn partitions(
        &self,
        caller: &Self::Caller,
        topic: &TopicName,
    ) -> Result<u32, ClientError> {
        let (caller, allowance) = self.enter(caller).await?;
        let count = caller.client.partition_count(topic).await;
        if count.is_err() {
            // Such a command usually ends here, and has not been counted.
            allowance.pace(Rate::Requests, 1).await;
        }
        count
    }

    async fn create_topic(
        &self,
        caller: &Self::Caller,
        topic: &TopicName,
    ) -> Result<(), ClientError> {
        let (caller, _) = self.enter(caller).await?;
        let mut topic = NewTopic::new(topic.clone()).partitions(1);
        if (self.keeps_records)() {
            topic = topic.config("retention_ms", "-1");
        }
        caller.client.admin().create_topic(topic).await?;
        Ok(())
    }

    async fn publish(
        &self,
        caller: &Self::Caller,
        publication: Publication,
    ) -> Result<Receipt, ClientError> {
        let (caller, allowance) = self.enter(caller).await?;
        let record = &publication.record;
        let bytes = [&record.key, &record.value]
            .into_iter()
            .flatten()
            .map(|part| part.len())
            .sum();
        allowance.pace(Rate::Requests, 1).await;
        allowance.admit(Rate::Write, bytes, PUBLISH_DELAY).await?;
        let submitted = caller.publisher.submit(publication).await?;
        Ok(submitted.outcome().boxed())
    }

    async fn fetch(
        &self,
        caller: &Self::Caller,
        query: TextFetch,
    ) -> Result<TextFetched, ClientError> {
        let (caller, allowance) = self.enter(caller).await?;
        allowance.pace(Rate::Requests, 1).await;
        allowance.await_credit(Rate::Read, QUOTA_WAIT_MAX).await;
        let options = FetchOptions {
            records_max: query.records_max,
            bytes_max: query.bytes_max,
            wait: query.wait,
            ..FetchOptions::new(query.topic, query.partition, query.start)
        };
        let stale = StaleReads::default();
        let fetched = stale.observe(caller.client.fetch(options)).await?;
        // Responses have no place for a warning, so a reader learns of it when it would take the end of a copy for that of the log.
        if let Some(missing) = stale.get().filter(|_| fetched.records.is_empty()) {
            let claim = format!("there is no record from offset {} on", fetched.next);
            return Err(missing.doubt(claim).into());
        }
        let records = fetched.records.into_iter().map(|record| TextRecord {
            offset: record.offset,
            value: record.value,
        });
        Ok(TextFetched {
            records: records.collect(),
            next_offset: fetched.next,
            log_start: fetched.log_start,
            high_watermark: fetched.high_watermark,
        })
    }
}
