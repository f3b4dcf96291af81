//! The state of one connection: who the client is, and its access to the node.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::{ApiError, BatchWriter, Client, ClientError, ErrorCode};
use flotilla_frontend::{CallerClient, Callers, OwnedCredentials, Refusal};
use flotilla_net::{Connection, RemoteCertificate};
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::KafkaConfig;
use crate::member_ids::MemberIds;
use crate::topic_ids::TopicNames;

/// After this time, the credentials are checked again: a token may have expired.
const CHECKED_FOR: Duration = Duration::from_secs(1);

pub(crate) struct Session {
    pub(crate) config: Arc<KafkaConfig>,
    pub(crate) topic_names: TopicNames,
    pub(crate) member_ids: Arc<MemberIds>,
    /// The address of the client.
    pub(crate) address: SocketAddr,
    callers: Callers,
    known: Mutex<Known>,
}

struct Known {
    credentials: OwnedCredentials,
    caller: Option<(Instant, Arc<CallerClient>)>,
    writer: Option<Arc<BatchWriter>>,
}

impl Session {
    pub(crate) fn new(
        config: Arc<KafkaConfig>,
        callers: Callers,
        member_ids: Arc<MemberIds>,
        connection: &Connection,
    ) -> Self {
        let credentials = OwnedCredentials {
            token: None,
            certificate: connection.remote().clone(),
        };
        Self {
            config,
            topic_names: TopicNames::default(),
            member_ids,
            address: connection.address(),
            callers,
            known: Mutex::new(Known {
                credentials,
                caller: None,
                writer: None,
            }),
        }
    }

    /// Cancelled when requests must no longer wait, because the node stops.
    pub(crate) fn closing(&self) -> &CancellationToken {
        self.callers.closing()
    }

    /// The client that acts on behalf of the caller.
    pub(crate) async fn client(&self) -> Result<Client, ClientError> {
        let credentials = {
            let known = self.known.lock();
            if let Some((checked_at, caller)) = &known.caller
                && checked_at.elapsed() < CHECKED_FOR
            {
                return Ok(caller.client.clone());
            }
            known.credentials.clone()
        };
        self.enter(credentials).await
    }

    /// Uses these credentials from now on, if they are valid.
    pub(crate) async fn authenticate(&self, token: String) -> Result<(), ClientError> {
        let credentials = OwnedCredentials {
            token: Some(token.into()),
            certificate: RemoteCertificate::default(),
        };
        self.enter(credentials).await.map(drop)
    }

    async fn enter(&self, credentials: OwnedCredentials) -> Result<Client, ClientError> {
        let entered = self.callers.enter(credentials.borrowed()).await;
        let caller = entered.map_err(|refusal| match refusal {
            Refusal::Starting => {
                let message = "the node is starting: try again in a moment";
                ApiError::new(ErrorCode::LeaderNotAvailable, message).into()
            }
            Refusal::Refused(error) => error,
        })?;
        let client = caller.client.clone();
        let mut known = self.known.lock();
        let is_same = known
            .caller
            .as_ref()
            .is_some_and(|(_, known)| Arc::ptr_eq(known, &caller));
        if !is_same {
            known.writer = None;
        }
        known.credentials = credentials;
        known.caller = Some((Instant::now(), caller));
        Ok(client)
    }

    pub(crate) async fn writer(&self) -> Result<Arc<BatchWriter>, ClientError> {
        let client = self.client().await?;
        let mut known = self.known.lock();
        let writer = known
            .writer
            .get_or_insert_with(|| Arc::new(client.batch_writer()));
        Ok(Arc::clone(writer))
    }
}
