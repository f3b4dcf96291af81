//! Opens, continues and closes the share session of a connection.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_client::internal::share_groups::{
    self, Action, QUEUE_LEASES_MAX, SettleRequest, Settlement,
};
use flotilla_client::{Client, ClientError};
use flotilla_local::AclTarget;
use flotilla_types::kafka_acl::AclOperation;
use flotilla_types::limits::NAME_BYTES_MAX;

use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::handlers::Call;
use crate::handlers::acl_checks;
use crate::handlers::groups::group_of_member;
use crate::handlers::response_error::ResponseError;
use crate::session::share::{ShareMemberKey, ShareSession};

const OPENS: i32 = 0;
const CLOSES: i32 = -1;
/// The next node that delivers a queue recognises a member by this much of its name.
const WORKER_NAME_BYTES_MAX: usize = 64;

/// Whether records that return without an acknowledgement use up an attempt.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Blame {
    /// They do: a record that crashes its consumers must become a dead letter.
    Records,
    Nobody,
}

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

    /// As in Kafka, this precedes the errors of the session.
    pub(super) fn check_acls(&self, call: &Call) -> Result<(), ResponseError> {
        acl_checks::require(call, AclOperation::Read, AclTarget::Group(&self.key.group))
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
            release(client, other, Blame::Records).await;
        }
        let worker = worker_name(&call.client_id, &key.member);
        let session = slot.get_or_insert_with(|| ShareSession::new(key.clone(), worker));
        session.epoch = OPENS;
        session.topics.clear();
        // Clients drop the acknowledgements of an earlier session.
        session.batch = None;
        let shares = &call.session.shares;
        shares.drain.register(&shares.session);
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
            // A consumer also closes after an exception. The record that causes it ends up in a batch without progress.
            let has_progress = session
                .batch
                .as_ref()
                .is_some_and(|batch| batch.has_progress);
            let blame = if has_progress {
                Blame::Nobody
            } else {
                Blame::Records
            };
            release(client, session, blame).await;
        }
    }
}

pub(super) async fn release(client: &Client, session: ShareSession, blame: Blame) {
    let mut by_queue: BTreeMap<Arc<str>, Vec<String>> = BTreeMap::new();
    for held in session.held.into_values() {
        by_queue.entry(held.queue).or_default().push(held.receipt);
    }
    for (queue, receipts) in by_queue {
        for receipts in receipts.chunks(QUEUE_LEASES_MAX) {
            give_back(client, &queue, receipts, blame).await;
        }
    }
}

/// Ends leases that the member will not acknowledge.
pub(super) async fn give_back(client: &Client, queue: &str, receipts: &[String], blame: Blame) {
    let deferral = Settlement {
        action: Action::Defer.into(),
        ..Settlement::default()
    };
    // A cluster below format level 4 refuses deferrals.
    if blame == Blame::Nobody && settle_all(client, queue, receipts, deferral).await.is_ok() {
        return;
    }
    let release = Settlement {
        action: Action::Release.into(),
        reason: "its share session has ended".to_owned(),
        abandoned: true,
        ..Settlement::default()
    };
    if let Err(error) = settle_all(client, queue, receipts, release).await {
        tracing::debug!(%queue, %error, "the records of a share consumer stay leased until their leases expire");
    }
}

async fn settle_all(
    client: &Client,
    queue: &str,
    receipts: &[String],
    template: Settlement,
) -> Result<(), ClientError> {
    let settlements = receipts.iter().map(|receipt| Settlement {
        receipt: receipt.clone(),
        ..template.clone()
    });
    let request = SettleRequest {
        queue: queue.to_owned(),
        settlements: settlements.collect(),
    };
    share_groups::call(client, &request).await.map(drop)
}

/// Only the id of the member is unique, so that of the client is shortened.
fn worker_name(client_id: &str, member: &str) -> String {
    match WORKER_NAME_BYTES_MAX.checked_sub(member.len() + 1) {
        Some(room) => format!(
            "{}/{member}",
            &client_id[..client_id.floor_char_boundary(room)]
        ),
        None => member.to_owned(),
    }
}
