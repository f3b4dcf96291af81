//! Opens, continues and closes the share session of a connection.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_client::Client;
use flotilla_client::internal::share_groups::{
    self, Action, QUEUE_LEASES_MAX, SettleRequest, Settlement,
};
use flotilla_types::limits::NAME_BYTES_MAX;

use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::handlers::Call;
use crate::handlers::groups::group_of_member;
use crate::handlers::response_error::ResponseError;
use crate::session::share::{ShareMemberKey, ShareSession};

const OPENS: i32 = 0;
const CLOSES: i32 = -1;

/// The first fields of ShareFetch and ShareAcknowledge.
pub(super) struct SessionHead {
    key: ShareMemberKey,
    epoch: i32,
}

impl SessionHead {
    pub(super) fn read(request: &mut Reader) -> Read<Self> {
        let key = ShareMemberKey {
            group: group_of_member(&request.nullable_string()?.unwrap_or_default()),
            member: request.nullable_string()?.unwrap_or_default(),
        };
        let epoch = request.i32()?;
        Ok(Self { key, epoch })
    }

    pub(super) fn opens(&self) -> bool {
        self.epoch == OPENS
    }

    pub(super) fn closes(&self) -> bool {
        self.epoch == CLOSES
    }

    /// Starts a session without partitions. The same member keeps the records that it holds.
    pub(super) async fn open(
        &self,
        call: &Call,
        client: &Client,
        slot: &mut Option<ShareSession>,
    ) -> Result<(), ResponseError> {
        let key = &self.key;
        if key.group.is_empty() || !(1..=NAME_BYTES_MAX).contains(&key.member.len()) {
            let message = "a share session needs the ids of a group and of a member";
            return Err(ResponseError::new(KafkaError::INVALID_REQUEST, message));
        }
        if let Some(other) = slot.take_if(|session| session.key != *key) {
            release(client, other).await;
        }
        let mut worker = format!("{}/{}", call.client_id, key.member);
        worker.truncate(worker.floor_char_boundary(NAME_BYTES_MAX));
        let session = slot.get_or_insert_with(|| ShareSession::new(key.clone(), worker));
        session.epoch = OPENS;
        session.topics.clear();
        Ok(())
    }

    /// The session that this request continues.
    pub(super) fn advance<'a>(
        &self,
        slot: &'a mut Option<ShareSession>,
    ) -> Result<&'a mut ShareSession, ResponseError> {
        let Some(session) = slot.as_mut().filter(|session| session.key == self.key) else {
            let message = "this connection has no share session of the member";
            return Err(ResponseError::new(
                KafkaError::SHARE_SESSION_NOT_FOUND,
                message,
            ));
        };
        if self.epoch != session.epoch && !self.closes() {
            let message = format!("the share session expects epoch {}", session.epoch);
            return Err(ResponseError::new(
                KafkaError::INVALID_SHARE_SESSION_EPOCH,
                message,
            ));
        }
        session.epoch = session.epoch.checked_add(1).unwrap_or(1);
        Ok(session)
    }

    /// Ends the session if this request is its last.
    pub(super) async fn finish(&self, client: &Client, slot: &mut Option<ShareSession>) {
        if let Some(session) = slot.take_if(|session| self.closes() && session.key == self.key) {
            release(client, session).await;
        }
    }
}

/// That counts as an attempt, as in Kafka: a record that crashes its consumers must become a dead letter.
pub(super) async fn release(client: &Client, session: ShareSession) {
    let mut by_queue: BTreeMap<Arc<str>, Vec<Settlement>> = BTreeMap::new();
    for held in session.held.into_values() {
        by_queue.entry(held.queue).or_default().push(Settlement {
            receipt: held.receipt,
            action: Action::Release.into(),
            delay_ms: None,
            reason: "its share session has ended".to_owned(),
        });
    }
    for (queue, settlements) in by_queue {
        for settlements in settlements.chunks(QUEUE_LEASES_MAX) {
            let request = SettleRequest {
                queue: queue.to_string(),
                settlements: settlements.to_vec(),
            };
            if let Err(error) = share_groups::call(client, &request).await {
                tracing::debug!(%queue, %error, "the records of a share consumer stay leased until their leases expire");
            }
        }
    }
}
