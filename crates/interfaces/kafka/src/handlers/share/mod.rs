//! Share groups (KIP-932), on top of queues. Every node serves every partition, and forwards to the node that delivers.

mod acknowledgements;
mod batches;
mod describe;
mod fetch;
mod heartbeat;
mod leasing;
mod offsets;
mod queues;
mod sessions;
mod topic_choice;

use flotilla_client::Client;
use flotilla_types::kafka_acl::AclPurpose;

pub(super) use self::describe::{PROTOCOL, list_groups};
pub(super) use self::offsets::delete_queues;
use self::sessions::Blame;
use super::{Call, Handled};
use crate::codec::apis::Api;
use crate::codec::reader::{ReadError, Reader};
use crate::codec::writer::Writer;
use crate::session::Session;

pub(super) async fn handle(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    match call.facts.api {
        Api::ShareGroupHeartbeat => heartbeat::handle(call, client, request, response).await,
        Api::ShareGroupDescribe => describe::handle(call, client, request, response).await,
        Api::ShareFetch => fetch::handle(call, client, request, response).await,
        Api::ShareAcknowledge => acknowledgements::handle(call, client, request, response).await,
        Api::DescribeShareGroupOffsets => offsets::describe(call, client, request, response).await,
        Api::AlterShareGroupOffsets => offsets::alter(call, client, request, response).await,
        Api::DeleteShareGroupOffsets => offsets::delete(call, client, request, response).await,
        _ => Err(ReadError::Malformed.into()),
    }
}

/// Releases the records that the client of a closed connection has held.
pub(crate) async fn on_closed(session: &Session) {
    let Some(share_session) = session.shares.session.lock().await.take() else {
        return;
    };
    let blame = if session.shares.drain.begun.is_cancelled() {
        Blame::Nobody
    } else {
        Blame::Records
    };
    match session.client(AclPurpose::Read).await {
        Ok(client) => Box::pin(sessions::release(&client, share_session, blame)).await,
        Err(error) => {
            tracing::debug!(%error, "the records of a share consumer stay leased until their leases expire")
        }
    }
}
