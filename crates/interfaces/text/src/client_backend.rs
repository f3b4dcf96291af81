//! Executes the commands of the text protocol through the client of the caller.

use flotilla_ingress::{AuthenticationError, CallerClient, Callers, OwnedCredentials};
use std::sync::Arc;

use flotilla_client::{
    ApiError, ClientError, ErrorCode, FetchOptions, NewTopic, Publication, StaleReads, TopicName,
};
use flotilla_net::RemoteCertificate;
use futures::FutureExt;

use crate::backend::{Receipt, TextBackend, TextFetch, TextFetched};
use crate::error::{TextCode, TextError};
use crate::response::TextRecord;

/// Authenticates the caller again for each command, because a token can expire.
pub struct ClientBackend {
    callers: Callers,
}

impl ClientBackend {
    pub fn new(callers: Callers) -> Self {
        Self { callers }
    }

    async fn enter(
        &self,
        credentials: &OwnedCredentials,
    ) -> Result<Arc<CallerClient>, ClientError> {
        self.callers
            .enter(credentials.borrowed())
            .await
            .map_err(|refusal| match refusal {
                AuthenticationError::Starting => {
                    let message = "the node is starting: try again in a moment";
                    ApiError::new(ErrorCode::LeaderNotAvailable, message).into()
                }
                AuthenticationError::Refused(error) => error,
            })
    }
}

impl TextBackend for ClientBackend {
    type Caller = OwnedCredentials;

    fn initial_caller(&self, certificate: &RemoteCertificate) -> OwnedCredentials {
        OwnedCredentials {
            token: None,
            certificate: certificate.clone(),
        }
    }

    async fn authenticate(&self, token: String) -> Result<OwnedCredentials, TextError> {
        let credentials = OwnedCredentials {
            token: Some(token.into()),
            certificate: RemoteCertificate::default(),
        };
        match self.enter(&credentials).await {
            Ok(_) => Ok(credentials),
            Err(error) => {
                let code = TextCode::Broker(error.code());
                Err(TextError::new(code, error.to_string()))
            }
        }
    }

    async fn needs_token(&self, caller: &OwnedCredentials) -> Option<bool> {
        match self.callers.enter(caller.borrowed()).await {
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
        let caller = self.enter(caller).await?;
        caller.client.partition_count(topic).await
    }

    async fn create_topic(
        &self,
        caller: &Self::Caller,
        topic: &TopicName,
    ) -> Result<(), ClientError> {
        let caller = self.enter(caller).await?;
        let topic = NewTopic::new(topic.clone()).partitions(1);
        caller.client.admin().create_topic(topic).await?;
        Ok(())
    }

    async fn publish(
        &self,
        caller: &Self::Caller,
        publication: Publication,
    ) -> Result<Receipt, ClientError> {
        let caller = self.enter(caller).await?;
        let submitted = caller.publisher.submit(publication).await?;
        Ok(submitted.outcome().boxed())
    }

    async fn fetch(
        &self,
        caller: &Self::Caller,
        query: TextFetch,
    ) -> Result<TextFetched, ClientError> {
        let caller = self.enter(caller).await?;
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
