//! Calls for Kafka's share groups and their queues. Only the Kafka interface of a node can make them. It translates between
//! two wire formats, so it uses the generated messages.

use std::time::Duration;

pub use flotilla_protocol::internal::v1::{
    DeleteShareQueuesRequest, DescribeShareGroupRequest, ListShareGroupsRequest,
    MoveShareQueueRequest, NoteShareMemberRequest, OpenShareQueuesRequest, QueueMemberState,
    ShareGroup, ShareLeader, ShareMember, ShareQueue, ShareQueues, WatchQueueRequest,
    WatchQueueResponse,
};
pub use flotilla_protocol::limits::{
    QUEUE_LEASES_MAX, QUEUE_RECEIVE_BYTES_MAX, QUEUE_RECEIVE_MESSAGES_MAX, SUBSCRIPTION_TOPICS_MAX,
};
pub use flotilla_protocol::v1::settlement::Action;
pub use flotilla_protocol::v1::{
    DescribeQueueRequest, LeasedMessage, ReceiveRequest, ReceiveResponse, SettleRequest,
    Settlement, SettlementOutcome,
};
use flotilla_protocol::{Rpc, WireMessage};

use crate::core::Call;
use crate::{Client, ClientError};

/// Kafka's clients give up after 30 seconds.
const CALL_TIMEOUT: Duration = Duration::from_secs(25);

/// Sends a call once. Kafka's clients retry by themselves.
pub async fn call<R>(client: &Client, request: &R) -> Result<R::Response, ClientError>
where
    R: Rpc<Response: WireMessage> + WireMessage,
{
    Ok(client
        .core
        .attempt_nth(0, CALL_TIMEOUT, Call::new(request))
        .await?)
}
